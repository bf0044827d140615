# SPDX-License-Identifier: GPL-2.0-or-later
"""Refuses a change to the numbers in wire/protocol.py that would break old captures, or that no decoder would follow.

This doesn't import the layers, because they can't be loaded once a name that they use is gone.
"""

from collections.abc import Iterator
from enum import IntEnum

from scapy_chitchat.wire import protocol

RELEASED_MAGIC = 45139
RELEASED_NUMBERS: dict[type[IntEnum], dict[str, int]] = {
    protocol.ProtocolVersion: {"V0": 0, "V1": 1},
    protocol.MessageType: {"Syn": 0, "SynAck": 1, "Ack": 2, "BadCluster": 3},
    protocol.BlockType: {"NoMoreBlocks": 0, "Compressed": 1, "Uncompressed": 2},
    protocol.DeltaOpTag: {"Node": 0, "KeyValue": 1, "SetMaxVersion": 2},
    protocol.DeletionStatus: {"Set": 0, "Delete": 1, "DeleteAfterTtl": 2},
}

_HOW_TO_REUSE = "first teach tools/codec and wireshark/model to look numbers up by protocol version"


def refusals() -> Iterator[str]:
    """Yield one sentence for each number that can't be declared like this, saying what to do instead."""
    if protocol.MAGIC != RELEASED_MAGIC:
        yield (
            f"MAGIC: old captures still have {RELEASED_MAGIC}, so keep it; to accept a second magic number, extend "
            "wire/encoding/headers.py, MagicField in wire/fields.py, records/errors.py and wireshark/model"
        )
    for enum, released in RELEASED_NUMBERS.items():
        yield from _changed_numbers(enum, released)
        yield from _reused_numbers(enum)
    for member in protocol.BlockType:
        if member.name not in RELEASED_NUMBERS[protocol.BlockType]:
            yield (
                f"BlockType.{member.name}: blocks are read by hand, so extend read_blocks in "
                "wire/encoding/codec_helpers.py, _PACKINGS "
                "in wire/layers.py, records/errors.py, records/skimming.py, _zstd_type in wireshark/model/layers.py "
                "and both dissectors, and then add it to RELEASED_NUMBERS in tools/released_numbers.py"
            )


def _changed_numbers(enum: type[IntEnum], released: dict[str, int]) -> Iterator[str]:
    for name, number in released.items():
        if enum.__members__.get(name) != number:
            yield (
                f"{enum.__name__}.{name}: it is {number} in old captures, so keep it, and declare the new number under "
                f"another name; if that number is taken, {_HOW_TO_REUSE}"
            )
        elif protocol.first_version(enum[name]):
            yield f"{enum.__name__}.{name}: V0 has it, so remove it from FIRST_VERSIONS"


def _reused_numbers(enum: type[IntEnum]) -> Iterator[str]:
    for name, member in enum.__members__.items():
        if name != member.name:  # Python has made it an alias
            yield f"{enum.__name__}.{name}: {member.name} has the same number, so {_HOW_TO_REUSE}"
