# SPDX-License-Identifier: GPL-2.0-or-later
"""Names of layers and fields as display filters and labels spell them."""

import re

from scapy.packet import Packet


def snake_case(name: str) -> str:
    """Return ``ShortWord`` as ``short_word``."""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).lower()


_AS_WRITTEN = {"id": "ID", "ip": "IP", "gc": "GC", "ipv6": "IPv6", "udp": "UDP"}


def label(name: str) -> str:
    """Return ``node_id_len`` as ``Node ID Length``, in the style of Wireshark's own labels."""
    return " ".join({**_AS_WRITTEN, "len": "Length"}.get(word, word.capitalize()) for word in name.split("_"))


def title(name: str, *, inside: bool = False) -> str:
    """Return ``last_gc_version`` as ``Last GC version`` or, for use ``inside`` a text, ``last GC version``."""
    words = " ".join(_AS_WRITTEN.get(word, word) for word in name.split("_"))
    return words if inside else words[:1].upper() + words[1:]


def layer_name(layer: type[Packet]) -> str:
    """Return the ``name`` that a Scapy layer declares, or else the name of its class."""
    name = getattr(layer, "_name", None)
    return " ".join(name.split()) if isinstance(name, str) and name.strip() else layer.__name__


def protocol_title(layer: type[Packet], prefix: str) -> str:
    """Return the title of a layer's dissector. It has the ``prefix`` of the filters, because titles must be unique."""
    return f"{layer_name(layer)} ({prefix})"
