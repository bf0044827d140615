# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads capture files with Wireshark's and tcpdump's own libraries, as references for our reader.

Calling a library is fast enough for thousands of small files, which starting tshark isn't. The structure offsets below
are those of Wireshark 4.0 (libwiretap 13), so no other version is loaded.
"""

import ctypes
import struct
from ctypes import POINTER, byref, c_char_p, c_int, c_int64, c_size_t, c_uint, c_void_p
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

LIBRARIES = ("libwsutil.so.14", "libwiretap.so.13")
_PACKET_RECORD = 0  # other types of record have a frame number too, but no packet
_LOG_LEVEL_CRITICAL = 6
_PCAP_NANOSECONDS = 1
_PCAP_END_OF_FILE = -2


class LibraryFrame(NamedTuple):
    """The parts of a frame that every reader reports."""

    number: int
    nanoseconds: int
    length: int
    data: bytes


class ReadResult(NamedTuple):
    """What a reader got out of a file."""

    frames: list[LibraryFrame]
    error: str
    """Why it stopped before the end of the file, or an empty string if it didn't."""
    kind: str = ""
    """The file format that Wireshark detected, such as "pcapng"."""


class _Buffer(ctypes.Structure):
    _fields_ = (("data", c_void_p), ("allocated", c_size_t), ("start", c_size_t), ("first_free", c_size_t))


@cache
def _libraries() -> tuple[ctypes.CDLL, ctypes.CDLL]:
    """Load and initialise both libraries. Doing that twice would abort the process."""
    util, lib = map(ctypes.CDLL, LIBRARIES)
    util.ws_log_set_level(_LOG_LEVEL_CRITICAL)
    lib.wtap_init(0)
    return util, lib


class Wiretap:
    """Wireshark's reader. Raises OSError if the library isn't installed."""

    def __init__(self) -> None:
        util, self._lib = _libraries()
        util.ws_buffer_init.argtypes = [c_void_p, c_size_t]
        lib = self._lib
        error_arguments: list[Any] = [POINTER(c_int), POINTER(c_char_p)]
        lib.wtap_open_offline.argtypes = [c_char_p, c_uint, *error_arguments, c_int]
        lib.wtap_open_offline.restype = c_void_p
        lib.wtap_read.argtypes = [c_void_p, c_void_p, c_void_p, *error_arguments, POINTER(c_int64)]
        lib.wtap_close.argtypes = lib.wtap_rec_init.argtypes = lib.wtap_file_type_subtype.argtypes = [c_void_p]
        lib.wtap_strerror.restype = lib.wtap_file_type_subtype_name.restype = c_char_p
        self._record = ctypes.create_string_buffer(8192)
        self._buffer = _Buffer()
        lib.wtap_rec_init(self._record)
        util.ws_buffer_init(byref(self._buffer), 1 << 16)

    def read(self, path: Path) -> ReadResult:
        """Return the packets of a file, up to the first error."""
        lib, error, info, offset = self._lib, c_int(), c_char_p(), c_int64()
        file = lib.wtap_open_offline(bytes(path), 0, byref(error), byref(info), 0)
        if not file:
            return ReadResult([], f"not opened: {self._describe_error(error, info)}")
        kind = lib.wtap_file_type_subtype_name(lib.wtap_file_type_subtype(file)).decode()
        frames, number = [], 0
        while lib.wtap_read(file, self._record, byref(self._buffer), byref(error), byref(info), byref(offset)):
            number += 1
            if struct.unpack_from("I", self._record)[0] == _PACKET_RECORD:
                frames.append(self._frame(number))
        lib.wtap_close(file)
        return ReadResult(frames, self._describe_error(error, info) if error.value else "", kind)

    def _frame(self, number: int) -> LibraryFrame:
        seconds, nanoseconds = struct.unpack_from("qi", self._record, 16)
        captured, length = struct.unpack_from("II", self._record, 40)
        data = ctypes.string_at(self._buffer.data + self._buffer.start, captured)
        return LibraryFrame(number, seconds * 10**9 + nanoseconds, length, data)

    def _describe_error(self, error: c_int, info: c_char_p) -> str:
        text: bytes = self._lib.wtap_strerror(error.value)
        return f"{text.decode()} ({(info.value or b'').decode('utf-8', 'replace')})"


class Libpcap:
    """tcpdump's reader. Unlike Wireshark's, it never mistakes a damaged pcap file for a vendor's variant."""

    def __init__(self) -> None:
        self._lib = lib = ctypes.CDLL("libpcap.so.0.8")
        lib.pcap_open_offline_with_tstamp_precision.argtypes = [c_char_p, c_uint, c_void_p]
        lib.pcap_open_offline_with_tstamp_precision.restype = c_void_p
        lib.pcap_next_ex.argtypes = [c_void_p, POINTER(c_void_p), POINTER(c_void_p)]
        lib.pcap_close.argtypes = lib.pcap_geterr.argtypes = [c_void_p]
        lib.pcap_geterr.restype = c_char_p

    def read(self, path: Path) -> ReadResult:
        """Return the packets of a file, up to the first error."""
        lib, error_buffer, header, data = self._lib, ctypes.create_string_buffer(256), c_void_p(), c_void_p()
        file = lib.pcap_open_offline_with_tstamp_precision(bytes(path), _PCAP_NANOSECONDS, error_buffer)
        if not file:
            return ReadResult([], f"not opened: {error_buffer.value.decode()}")
        frames: list[LibraryFrame] = []
        while (status := lib.pcap_next_ex(file, byref(header), byref(data))) == 1:
            seconds, nanoseconds, captured, length = struct.unpack("qqII", ctypes.string_at(header.value or 0, 24))
            packet = ctypes.string_at(data.value or 0, captured)
            frames.append(LibraryFrame(len(frames) + 1, seconds * 10**9 + nanoseconds, length, packet))
        error = "" if status == _PCAP_END_OF_FILE else lib.pcap_geterr(file).decode()
        lib.pcap_close(file)
        return ReadResult(frames, error)
