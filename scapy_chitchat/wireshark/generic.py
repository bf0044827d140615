# SPDX-License-Identifier: GPL-2.0-or-later
"""Write a dissector in Lua for any other layer: one of the user's, or one of Scapy's."""

import importlib
import os
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from scapy.packet import Packet

from scapy_chitchat import __version__
from scapy_chitchat.util.programs import find_program
from scapy_chitchat.wireshark.dissector import COMMAND, DissectedProtocol, lua
from scapy_chitchat.wireshark.model.names import protocol_title
from scapy_chitchat.wireshark.translator.dissector import Ports, StockDissector, bound_ports, default_name
from scapy_chitchat.wireshark.translator.tracing import UnreadableError

FILTER_KEYWORDS = {
    "all", "all_eq", "all_ne", "and", "any", "any_eq", "any_ne", "bitwise_and", "contains", "eq", "ge", "gt", "in",
    "le", "lt", "matches", "ne", "not", "or",
    "bitand", "false", "inf", "infinity", "nan", "true", "xor",  # reserved in Wireshark 4.6, but not in 4.0
}  # fmt: skip
"""The words of the display filter language. Wireshark doesn't start if a protocol has one as its name."""


class NoDissectorError(Exception):
    """The layer does not exist or cannot be translated; the message says why."""


@dataclass(frozen=True)
class Written:
    """A generated dissector, and the ports for which it registers."""

    text: str
    ports: Ports
    not_expressed: list[str]
    """One line for each thing that the dissector shows differently from Scapy."""
    name: str = ""
    """The first word of every filter."""
    title: str = ""


def find_layer(name: str) -> type[Packet]:
    """Return the layer named as ``package.module:Layer``. Raises NoDissectorError if there is none."""
    module, _, wanted = name.partition(":")
    if not (module and wanted):
        raise NoDissectorError(f"{name}: specify the layer as package.module:Layer")
    sys.path.insert(0, os.getcwd())  # as `python -m` does: a user's own module is mostly here
    try:
        found = getattr(importlib.import_module(module), wanted, None)
    except Exception as error:  # whatever the user's module raises
        raise NoDissectorError(f"{module} cannot be imported: {type(error).__name__}: {error}") from None
    finally:
        del sys.path[0]
    if not (isinstance(found, type) and issubclass(found, Packet)):
        raise NoDissectorError(f"{module} has no layer named {wanted}")
    return found


def dissector_of(layer: type[Packet], name: str = "", ports: Ports | None = None) -> Written:
    """Return a dissector for a layer, the layers in its fields, and payloads from the same module or package.

    ``name``: the first word of every filter. ``ports``: by default those of the layer in Scapy. Raises NoDissectorError
    if nothing of the layer can be read, or if Wireshark would refuse the name.
    """
    name = name or default_name(layer)
    if problem := _problem_with_name(name):
        raise NoDissectorError(f"Wireshark does not accept the name {name!r}, which {problem}; choose one with --name")
    ports = ports or bound_ports(layer)
    title = protocol_title(layer, name)
    whole_name = f"{layer.__module__}:{layer.__name__}"
    written_by = f"`{COMMAND} --layer {whole_name}` of scapy-chitchat {__version__}"
    try:
        if getattr(layer, "is_wire_layer", False):  # a WirePacket, as chitchat's layers are
            udp = ",".join(map(str, ports.udp))
            protocol = DissectedProtocol(layer, name, title, name, udp, written_by, one_way_ports=ports.one_way_udp)
            return Written(lua(protocol), ports, [], name, title)
        made = StockDissector(layer, name)
        made.write_layers()
        return Written(made.text(written_by, ports), ports, made.not_expressed(), name, title)
    except (UnreadableError, TypeError) as error:
        raise NoDissectorError(f"{whole_name} {error}") from None


def _problem_with_name(name: str) -> str:
    """Return why Wireshark refuses a protocol name, or an empty string if it doesn't."""
    if not re.fullmatch(r"\w[\w-]*(\.[\w-]+)*", name, re.ASCII):
        return "is not made of ASCII letters, digits and underscores, with optional hyphens or dots between them"
    if len(name) < 2:
        return "has only one character"
    if name.isdigit():
        return "is a number"
    if name.lower() in FILTER_KEYWORDS:
        return "is a keyword in display filters"
    return ""


def _list_protocols(tshark: str, lua_text: str) -> subprocess.CompletedProcess[str]:
    """Run ``tshark -G protocols`` with a Lua script."""
    with tempfile.TemporaryDirectory() as home:  # the user's own plugins may have an earlier copy
        script = Path(home, "dissector.lua")
        script.write_text(lua_text, encoding="utf-8")
        homes = dict.fromkeys(("HOME", "APPDATA", "XDG_CONFIG_HOME", "WIRESHARK_CONFIG_DIR"), home)
        command = [tshark, "-G", "protocols", "-X", f"lua_script:{script}"]
        return subprocess.run(command, capture_output=True, env=os.environ | homes, timeout=60, errors="replace")


def _failure(ran: subprocess.CompletedProcess[str]) -> str:
    """Return the last thing that a failed tshark said, or else its exit code."""
    lines = [line.strip() for line in ran.stderr.splitlines() if line.strip() and "could be dangerous" not in line]
    return lines[-1].removeprefix("tshark: ") if lines else f"exit code {ran.returncode}"


def try_in_tshark(dissector: Written) -> str:
    """Load a dissector in tshark, and return a line that describes the result. Raises NoDissectorError if it fails."""
    tshark = find_program("tshark")
    if tshark is None:
        return "not tested: tshark is not installed"
    try:
        ran = _list_protocols(tshark, dissector.text)
        if ran.returncode != 0:
            if _list_protocols(tshark, "").returncode != 0:  # so it isn't the dissector's fault
                return f"not tested: tshark failed: {_failure(ran)}"
            raise NoDissectorError(f"tshark does not start with this dissector: {_failure(ran)}")
    except (OSError, subprocess.SubprocessError) as error:
        return f"not tested: tshark failed: {error}"
    rows = [line.split("\t") for line in ran.stdout.splitlines()]  # title, short name, filter
    others = [
        row[0] for row in rows if dissector.name.lower() in map(str.lower, row[1:3]) and row[0] != dissector.title
    ]
    if others:
        raise NoDissectorError(
            f"Wireshark already uses the name {dissector.name} for {others[0]}; choose another with --name"
        )
    errors = [line.partition("dissector.lua:")[2] for line in ran.stderr.splitlines() if "dissector.lua:" in line]
    if errors and "two protocols" not in errors[0]:  # that would be a copy among the global plugins
        raise NoDissectorError(f"tshark cannot load the dissector: line {errors[0]}")
    if errors or not any(row[0] == dissector.title for row in rows):
        return "not tested: tshark skipped the file (it already has a copy, has no Lua support, or is running as root)"
    return "tshark loaded it successfully"
