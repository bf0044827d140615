# SPDX-License-Identifier: GPL-2.0-or-later
"""Write a dissector in Lua for any other layer: one of the user's, or one of Scapy's."""

from __future__ import annotations

import importlib
import os
import sys
from dataclasses import dataclass

from scapy.packet import Packet

from scapy_chitchat import __version__
from scapy_chitchat.wireshark.dissector import COMMAND, DissectedProtocol, lua
from scapy_chitchat.wireshark.stock.dissector import Ports, StockDissector, bound_ports, default_name
from scapy_chitchat.wireshark.stock.recording import UnreadableError


class NoDissectorError(Exception):
    """The layer does not exist or cannot be translated; the message says why."""


@dataclass(frozen=True)
class Written:
    """A generated dissector, and the ports for which it registers."""

    text: str
    ports: Ports
    not_expressed: list[str]
    """What it does not show as Scapy does, one line each."""


def find_layer(name: str) -> type[Packet]:
    """Return the layer named as ``package.module:Layer``. Raises NoDissectorError if there is none."""
    module, _, wanted = name.partition(":")
    if not (module and wanted):
        raise NoDissectorError(f"{name}: a layer is named as package.module:Layer")
    sys.path.insert(0, os.getcwd())  # as `python -m` does: a user's own module is mostly here
    try:
        found = getattr(importlib.import_module(module), wanted, None)
    except Exception as error:  # whatever the user's module raises
        raise NoDissectorError(f"{module} cannot be imported: {type(error).__name__}: {error}") from None
    finally:
        del sys.path[0]
    if not (isinstance(found, type) and issubclass(found, Packet)):
        raise NoDissectorError(f"{module} has no layer {wanted}")
    return found


def dissector_of(layer: type[Packet], name: str = "", ports: Ports | None = None) -> Written:
    """Return a dissector for a layer, the layers in its fields, and payloads from the same module or package.

    ``name``: the first word of every filter. ``ports``: by default those of the layer in Scapy. Raises NoDissectorError
    if nothing of the layer can be read.
    """
    name = name or default_name(layer)
    ports = ports or bound_ports(layer)
    whole_name = f"{layer.__module__}:{layer.__name__}"
    written_by = f"`{COMMAND} --layer {whole_name}` of scapy-chitchat {__version__}"
    try:
        if getattr(layer, "is_described", False):  # a WirePacket, as chitchat's layers are
            title, udp = f"{layer.__name__} of {layer.__module__}", ",".join(map(str, ports.udp))
            return Written(lua(DissectedProtocol(layer, name, title, name, udp, written_by)), ports, [])
        made = StockDissector(layer, name)
        made.write_layers()
        return Written(made.text(written_by, ports), ports, made.not_expressed())
    except (UnreadableError, TypeError) as error:
        raise NoDissectorError(f"{whole_name} {error}") from None
