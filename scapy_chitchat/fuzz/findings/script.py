# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes a case as the Python program ``case.py``, which builds its messages from Scapy layers."""

import math
import re
from collections.abc import Iterator

from scapy.packet import Packet

from scapy_chitchat.fuzz.findings.reducer import is_bomb
from scapy_chitchat.fuzz.strategies.heartbeats import PULSE, Heartbeats, with_grouped_heartbeats
from scapy_chitchat.fuzz.strategies.pause import Pause, steps_of
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.net.addresses import split_address
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.text import one_line
from scapy_chitchat.wire import layers
from scapy_chitchat.wire.conditions import ABSENT
from scapy_chitchat.wire.packet.wire_packet import Malformed, NotDissected

_PROGRAM = """\
{comments}

from scapy_chitchat import *

CASE = [
{items}
]

if __name__ == "__main__":
    for message in CASE:
        print(bytes(message).hex())
"""

_PROGRAM_WITH_PAUSES = """\
{comments}

import time

from scapy_chitchat import *

# A number is a pause in seconds.
CASE = [
{items}
]
"""

_PROGRAM_WITH_MEMBERS = '''\
{comments}

import itertools
import time

from scapy_chitchat import *

HEARTBEATS = itertools.count(2)


def heartbeats(members, times, pause=0.0):
    """Yield messages that increase the members' heartbeats, each followed by a pause."""
    for heartbeat in itertools.islice(HEARTBEATS, times):
        digest = [NodeDigest(**member, heartbeat=heartbeat, max_version=2**64 - 1) for member in members]
        yield Chitchat() / ChitchatSynAck(digest=digest)
        yield pause


{groups}

# A number is a pause in seconds.
CASE = [
{items}
]
'''

_PRINT_WITH_PAUSES = """
if __name__ == "__main__":
    for item in [item if isinstance(item, float) else bytes(item) for item in CASE]:
        if isinstance(item, float):
            time.sleep(item)
        else:
            print(item.hex(), flush=True)
"""


def as_python(messages: CaseMessages, *comments: str) -> str:
    """Return a Python program that builds messages and prints them in hex. It begins with the comments."""
    as_layers = len(messages) <= MAX_READABLE
    items = (f"    {_python_item(message, as_layers=as_layers)}" for message in messages)
    has_pauses = any(isinstance(message, Pause) for message in messages)
    program = _PROGRAM_WITH_PAUSES + _PRINT_WITH_PAUSES if has_pauses else _PROGRAM
    return program.format(comments=_comment(comments), items="\n".join(items))


def members_as_python(messages: CaseMessages, waits: float, *comments: str) -> str:
    """Like ``as_python``, but for simulated members and their heartbeats. ``waits``: the seconds after the case."""
    names: dict[tuple[ChitchatId, ...], str] = {}
    final_pause = Pause(round(1000 * waits))
    items = [f"    {item}" for item in _items_of_members((*messages, final_pause), names)]
    groups = []
    for members, name in names.items():
        lines = "".join(map(_member_line, members))
        groups.append(f"{name} = [\n{lines}]")
    program = _PROGRAM_WITH_MEMBERS + _PRINT_WITH_PAUSES
    return program.format(comments=_comment(comments), groups="\n".join(groups), items="\n".join(items))


def _items_of_members(messages: CaseMessages, names: dict[tuple[ChitchatId, ...], str]) -> Iterator[str]:
    """Yield the items of the list ``CASE``, and add a variable name to ``names`` for each group of members."""

    def name_of(members: tuple[ChitchatId, ...]) -> str:
        return names.setdefault(members, f"MEMBERS_{len(names) + 1}")

    live: tuple[ChitchatId, ...] = ()
    for step, seconds in steps_of(messages):
        for item in with_grouped_heartbeats(step):
            if isinstance(item, Heartbeats):
                live = item.live_after(live)
                effect = "this burst makes the node consider them dead soon" if item.are_last else "they become live"
                yield f"*heartbeats({name_of(item.members)}, {item.times}),  # {effect}"
            else:
                yield _python_item(item, as_layers=True)
        if live and seconds:
            yield f"*heartbeats({name_of(live)}, {math.ceil(seconds / PULSE)}, pause={PULSE}),  # they stay live"
        elif seconds:
            yield f"{seconds:.3f},"


def _member_line(member: ChitchatId) -> str:
    ip, port = split_address(member.gossip_advertise_addr)
    return f"    dict(node_id={member.node_id!a}, generation_id={member.generation_id}, ip={ip!r}, port={port}),\n"


def _comment(lines: tuple[str, ...]) -> str:
    """Return the comment at the top of a program. The lines may contain anything that the node has logged."""
    comment = "\n".join(f"# {one_line(line)}" for line in lines)
    if re.search("coding[:=]", comment):
        # Python would take "error decoding: utf-7" for the file's encoding (PEP 263), in which the rest of the comment
        # could turn into code. Only the first declaration counts.
        return f"# coding: utf-8\n{comment}"
    return comment


def _python_item(message: bytes, *, as_layers: bool) -> str:
    """Return a message or pause as an item of a Python list.

    A message is written as layers only if those rebuild exactly the same bytes, and as hex otherwise.
    """
    if isinstance(message, Pause):
        return f"{message.seconds},  # {message.seconds} s later:"
    if as_layers and not is_bomb(message, LARGEST_READABLE):
        text = layers_as_text(layers.Chitchat(message))
        if evaluate(text) == message:
            return f"{text},"
    return f"bytes.fromhex({message.hex()!r}),"


MAX_READABLE = 12
"""Cases with more messages than this are written as hex, because converting them to layers would take seconds."""

LARGEST_READABLE = 32 * 1024
"""So are messages that decompress to more bytes than this."""

_NAMES = {
    "ABSENT": ABSENT,
    "Malformed": Malformed,
    "NotDissected": NotDissected,
    **{name: getattr(layers, name) for name in layers.__all__},
}
"""The names that an expression may use."""


def evaluate(text: str) -> bytes:
    """Return the message that a Python expression of Scapy layers builds, or no bytes for an invalid expression."""
    try:
        return bytes(eval(text, {"__builtins__": {}}, _NAMES))
    except Exception:
        return b""


def layers_as_text(packet: Packet) -> str:
    """Return a Python expression that builds the packet. Each item of a list is on a line of its own."""
    text: str = packet.command()
    for item in ("NodeDigest(", "NodeOp(", "KeyValueOp(", "SetMaxVersionOp(", "Block("):
        text = re.sub(rf"(?<=[\[,]) ?{re.escape(item)}", f"\n            {item}", text)
    return re.sub(r" +\n", "\n", text)
