# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the options at the end of a pcapng block, and prepares them for being copied to another file.

Each option has a 16-bit code, a 16-bit length, and a value that is padded to a multiple of four bytes. What a code
means depends on the type of the block. We always write little-endian files, so we have to know which bytes of a value
are numbers. Following draft-ietf-opsawg-pcapng, these options aren't copied:

- Those with an invalid length, and repeats of one that may only appear once. Wireshark rejects some of them.
- Custom options whose code says "do not copy".
- Options for local use, which may refer to blocks that we don't copy. Apple's are the exception, since Wireshark
  shows them.
- Unknown options in a big-endian file, because we can't convert them.
"""

import struct
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from scapy_chitchat.capture.files.frame import Frame, RemarkedFrame

TIME_RESOLUTION = 9
"""The code of if_tsresol, the unit of an interface's timestamps."""
FCS_LENGTH = 13
"""The code of if_fcslen, the size of the checksum at the end of an interface's frames."""
TIME_OFFSET = 14
"""The code of if_tsoffset, the seconds to add to an interface's timestamps."""
DROP_COUNT = 4
"""The code of epb_dropcount, the number of packets that were lost before this one."""
APPLE_PROCESS_REFERENCES = (0x8001, 0x8003)
"""The packet options in which macOS names a process, by the index of its block within the section."""

_END = 0
_COMMENT = 1
_FIRST_LOCAL_CODE = 0x8000
_MAX_SIZE = 0xFFFF


def _swap_number(value: bytes) -> bytes:
    return value[::-1]


def _swap_first_word(value: bytes) -> bytes:
    return value[:4][::-1] + value[4:]


def _swap_two_words(value: bytes) -> bytes:
    return value[:4][::-1] + value[4:][::-1]


_BPF_PROGRAM = 1
_BPF_INSTRUCTION_SIZE = 8


def _swap_filter(value: bytes) -> bytes:
    """Convert if_filter. Its first byte says whether a string or a compiled BPF program follows."""
    if value[0] != _BPF_PROGRAM:
        return value
    end = len(value) - (len(value) - 1) % _BPF_INSTRUCTION_SIZE
    instructions = struct.iter_unpack(">HBBI", value[1:end])
    return value[:1] + b"".join(struct.pack("<HBBI", *instruction) for instruction in instructions)


_EBPF_VERDICTS = (1, 2)


def _swap_verdict(value: bytes) -> bytes:
    """Convert epb_verdict. Its first byte says whether a number from eBPF follows, or bytes from the hardware."""
    return value[:1] + value[1:][::-1] if value[0] in _EBPF_VERDICTS else value


class OptionRule(NamedTuple):
    """What the value of an option looks like."""

    min_size: int = 0
    max_size: int = _MAX_SIZE
    swap: Callable[[bytes], bytes] | None = None
    """Converts the value from big-endian to little-endian. None if it's the same in both."""
    may_repeat: bool = False


def _number(size: int) -> OptionRule:
    return OptionRule(size, size, _swap_number)


OptionRules = Mapping[int, OptionRule | None]
"""The options of one type of block, by code. None means that the option isn't copied."""

_STRING = OptionRule()
_CUSTOM = OptionRule(min_size=4, swap=_swap_first_word, may_repeat=True)  # starts with its owner's number
_UNKNOWN = OptionRule(may_repeat=True)

_COMMON_OPTIONS: OptionRules = {
    _COMMENT: OptionRule(may_repeat=True),
    2988: _CUSTOM,
    2989: _CUSTOM,
    19372: None,
    19373: None,
}
SECTION_OPTIONS: OptionRules = {
    **_COMMON_OPTIONS,
    2: _STRING,  # shb_hardware
    3: _STRING,  # shb_os
    4: _STRING,  # shb_userappl
}
"""The options of a section header block."""
INTERFACE_OPTIONS: OptionRules = {
    **_COMMON_OPTIONS,
    2: _STRING,  # if_name
    3: _STRING,  # if_description
    4: OptionRule(8, 8, may_repeat=True),  # if_IPv4addr
    5: OptionRule(17, 17, may_repeat=True),  # if_IPv6addr
    6: OptionRule(6, 6),  # if_MACaddr
    7: OptionRule(8, 8),  # if_EUIaddr
    8: _number(8),  # if_speed
    TIME_RESOLUTION: None,  # the writer adds its own
    10: _number(4),  # if_tzone
    11: OptionRule(min_size=1, swap=_swap_filter),  # if_filter
    12: _STRING,  # if_os
    FCS_LENGTH: _number(1),
    TIME_OFFSET: None,  # the writer adds its own
    15: _STRING,  # if_hardware
    16: _number(8),  # if_txspeed
    17: _number(8),  # if_rxspeed
    18: _STRING,  # if_iana_tzname
}
"""The options of an interface block."""
PACKET_OPTIONS: OptionRules = {
    **_COMMON_OPTIONS,
    2: _number(4),  # epb_flags
    3: OptionRule(min_size=1, may_repeat=True),  # epb_hash
    DROP_COUNT: _number(8),
    5: _number(8),  # epb_packetid
    6: _number(4),  # epb_queue
    7: OptionRule(min_size=1, swap=_swap_verdict, may_repeat=True),  # epb_verdict
    8: OptionRule(8, 8, _swap_two_words),  # epb_processid_threadid
    # Apple's: processes, service class, flags, flow, and why and where the kernel dropped the packet
    **dict.fromkeys((0x8001, 0x8002, 0x8003, 0x8004, 0x8005, 0x8007, 0x800A), _number(4)),
    **dict.fromkeys((0x8006, 0x8008), _number(2)),
    0x8009: _STRING,
}
"""The options of a packet block. The obsolete kind of packet block uses the same codes."""
APPLE_PROCESS_OPTIONS: OptionRules = {
    **_COMMON_OPTIONS,
    2: _STRING,  # its name
    3: _STRING,  # its path
    4: OptionRule(16, 16),  # its UUID
}
"""The options of the blocks in which macOS describes a process."""


def padded(size: int) -> int:
    """Round a size up to a multiple of four bytes."""
    return (size + 3) // 4 * 4


def encode_option(code: int, value: bytes) -> bytes:
    """Return an option as it is written in a little-endian file."""
    return struct.pack("<HH", code, len(value)) + value + bytes(-len(value) % 4)


def comment_option(comment: bytes) -> bytes:
    """Return the option for a comment, which is truncated if it's too long for that."""
    return encode_option(_COMMENT, comment[:_MAX_SIZE])


def comment_of(frames: Iterable[Frame]) -> str:
    """Return the distinct comments on the frames, one per line. In pcapng, a zero byte ends a string."""
    options = [*read_options(frame.remarks.packet, "<") for frame in frames if isinstance(frame, RemarkedFrame)]
    comments = dict.fromkeys(value.partition(b"\0")[0] for code, value in options if code == _COMMENT)
    return b"\n".join(filter(None, comments)).decode(errors="replace")


def copyable_options(data: bytes, order: str, rules: OptionRules) -> bytes:
    """Return the options that may be copied, as little-endian and without the end marker.

    ``order``: their byte order, ``<`` or ``>``.
    """
    copied = []
    seen = set()
    for code, value in read_options(data, order):
        can_copy_unknown = order == "<" and code < _FIRST_LOCAL_CODE
        rule = rules.get(code, _UNKNOWN if can_copy_unknown else None)
        if rule is None or not rule.min_size <= len(value) <= rule.max_size:
            continue
        if code in seen and not rule.may_repeat:
            continue
        seen.add(code)
        copied.append(encode_option(code, rule.swap(value) if order == ">" and rule.swap else value))
    return b"".join(copied)


def read_options(data: bytes, order: str) -> Iterator[tuple[int, bytes]]:
    """Yield the code and the value of each option of a block. ``order``: the byte order, ``<`` or ``>``."""
    at = 0
    while at + 4 <= len(data):
        code, size = struct.unpack_from(order + "HH", data, at)
        if code == _END or at + 4 + size > len(data):
            return
        yield code, data[at + 4 : at + 4 + size]
        at += 4 + padded(size)
