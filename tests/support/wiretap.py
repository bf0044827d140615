# SPDX-License-Identifier: GPL-2.0-or-later
"""The frames of a capture as Wireshark reads them, by its own library: what tshark does, without starting one.

A tshark takes a third of a second to start; the library reads thousands of small files in that time. Its structures are
those of Wireshark 4.0 (libwiretap 13); another one is not loaded.
"""

from __future__ import annotations

import ctypes
import struct
from ctypes import POINTER, byref, c_char_p, c_int, c_int64, c_size_t, c_uint, c_void_p
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

LIBRARIES = ("libwsutil.so.14", "libwiretap.so.13")
_PACKET = 0  # a record that is a packet; others count as frames, too
_CRITICAL = 6  # what the library logs below that level is of no interest


class LibraryFrame(NamedTuple):
    """A frame, as any reader sees it."""

    number: int
    nanoseconds: int
    length: int
    data: bytes


class ReadResult(NamedTuple):
    """What a reader makes of a file."""

    frames: list[LibraryFrame]
    error: str
    """Why it did not come to the end; nothing where it did."""
    kind: str = ""
    """What the file was taken for."""


class _Buffer(ctypes.Structure):
    _fields_ = (("data", c_void_p), ("allocated", c_size_t), ("start", c_size_t), ("first_free", c_size_t))


@cache
def _libraries() -> tuple[ctypes.CDLL, ctypes.CDLL]:
    """Both, made ready: a second time in one process that would end it."""
    util, lib = map(ctypes.CDLL, LIBRARIES)
    util.ws_log_set_level(_CRITICAL)
    lib.wtap_init(0)
    return util, lib


class Wiretap:
    """The library. Raises OSError where it is not there."""

    def __init__(self) -> None:
        util, self._lib = _libraries()
        util.ws_buffer_init.argtypes = [c_void_p, c_size_t]
        lib = self._lib
        trouble: list[Any] = [POINTER(c_int), POINTER(c_char_p)]
        lib.wtap_open_offline.argtypes = [c_char_p, c_uint, *trouble, c_int]
        lib.wtap_open_offline.restype = c_void_p
        lib.wtap_read.argtypes = [c_void_p, c_void_p, c_void_p, *trouble, POINTER(c_int64)]
        lib.wtap_close.argtypes = lib.wtap_rec_init.argtypes = lib.wtap_file_type_subtype.argtypes = [c_void_p]
        lib.wtap_strerror.restype = lib.wtap_file_type_subtype_name.restype = c_char_p
        self._record = ctypes.create_string_buffer(8192)
        self._buffer = _Buffer()
        lib.wtap_rec_init(self._record)
        util.ws_buffer_init(byref(self._buffer), 1 << 16)

    def read(self, path: Path) -> ReadResult:
        """The packets of a file, and what ended it early."""
        lib, error, info, place = self._lib, c_int(), c_char_p(), c_int64()
        file = lib.wtap_open_offline(bytes(path), 0, byref(error), byref(info), 0)
        if not file:
            return ReadResult([], f"not opened: {self._said(error, info)}")
        kind = lib.wtap_file_type_subtype_name(lib.wtap_file_type_subtype(file)).decode()
        frames, number = [], 0
        while lib.wtap_read(file, self._record, byref(self._buffer), byref(error), byref(info), byref(place)):
            number += 1
            if struct.unpack_from("I", self._record)[0] == _PACKET:
                frames.append(self._frame(number))
        lib.wtap_close(file)
        return ReadResult(frames, self._said(error, info) if error.value else "", kind)

    def _frame(self, number: int) -> LibraryFrame:
        seconds, nanoseconds = struct.unpack_from("qi", self._record, 16)
        captured, length = struct.unpack_from("II", self._record, 40)
        data = ctypes.string_at(self._buffer.data + self._buffer.start, captured)
        return LibraryFrame(number, seconds * 10**9 + nanoseconds, length, data)

    def _said(self, error: c_int, info: c_char_p) -> str:
        text: bytes = self._lib.wtap_strerror(error.value)
        return f"{text.decode()} ({(info.value or b'').decode('utf-8', 'replace')})"


class Libpcap:
    """tcpdump's library: another judge of pcap files, which never takes one for a variant of the format."""

    def __init__(self) -> None:
        self._lib = lib = ctypes.CDLL("libpcap.so.0.8")
        lib.pcap_open_offline_with_tstamp_precision.argtypes = [c_char_p, c_uint, c_void_p]
        lib.pcap_open_offline_with_tstamp_precision.restype = c_void_p
        lib.pcap_next_ex.argtypes = [c_void_p, POINTER(c_void_p), POINTER(c_void_p)]
        lib.pcap_close.argtypes = lib.pcap_geterr.argtypes = [c_void_p]
        lib.pcap_geterr.restype = c_char_p

    def read(self, path: Path) -> ReadResult:
        """The packets of a file, and what ended it early."""
        lib, said, header, data = self._lib, ctypes.create_string_buffer(256), c_void_p(), c_void_p()
        file = lib.pcap_open_offline_with_tstamp_precision(bytes(path), 1, said)
        if not file:
            return ReadResult([], f"not opened: {said.value.decode()}")
        frames: list[LibraryFrame] = []
        while (found := lib.pcap_next_ex(file, byref(header), byref(data))) == 1:
            seconds, nanoseconds, captured, length = struct.unpack("qqII", ctypes.string_at(header.value or 0, 24))
            packet = ctypes.string_at(data.value or 0, captured)
            frames.append(LibraryFrame(len(frames) + 1, seconds * 10**9 + nanoseconds, length, packet))
        trouble = "" if found == -2 else lib.pcap_geterr(file).decode()
        lib.pcap_close(file)
        return ReadResult(frames, trouble)
