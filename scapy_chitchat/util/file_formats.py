# SPDX-License-Identifier: GPL-2.0-or-later
"""Encodes and decodes the files that users keep between runs, and checks which format version they declare."""

import re
from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from itertools import chain
from typing import Any, NamedTuple

import msgspec

from scapy_chitchat.util.text import harmless_json

MAX_JSON_DEPTH = 100
"""How deeply JSON may be nested. Parsers accept more, but printing or saving the result could exhaust the stack."""
_MAX_VERSION_DIGITS = 9


def text_of(data: bytes) -> str:
    """Decode UTF-8, or UTF-16 with a BOM, and remove escape codes of colours. Raises ValueError for other encodings."""
    has_utf16_mark = data.startswith((BOM_UTF16_LE, BOM_UTF16_BE))
    try:
        text = data.decode("utf-16" if has_utf16_mark else "utf-8-sig")
    except UnicodeDecodeError:
        text = "\0"
    if "\0" in text:  # also what UTF-16 without a mark, and UTF-32, look like
        raise ValueError("not UTF-8; save it as UTF-8")
    return re.sub(r"\x1b\[[\d;]*m", "", text)


class NewerFormat(ValueError):
    """A file has a newer format than this version of the package can read. The message says what to do."""


class Format(NamedTuple):
    """A format of files that users keep, with the newest version that this package can read.

    Files name it, as in ``scapy-chitchat.cluster 1``: in JSON as the value of ``format``, elsewhere in a line.
    """

    name: str
    version: int

    def __str__(self) -> str:
        return f"{self.name} {self.version}"

    def version_in(self, text: object) -> int | None:
        """Return the version in a string such as ``scapy-chitchat.cluster 1``, or None if it is another format.

        Raises NewerFormat if this package cannot read the version.
        """
        name, _, number = str(text).partition(" ")
        if name != self.name or not number.isdecimal():
            return None
        number = number[:_MAX_VERSION_DIGITS]  # int() refuses thousands of digits
        if int(number) > self.version:
            raise NewerFormat(
                f"{name} {number} is a newer format than this version of scapy-chitchat reads ({self}): "
                "update scapy-chitchat"
            )
        return int(number)

    def read_json(self, data: str | bytes) -> Any:
        """Parse a JSON file. Raises ValueError if it isn't valid JSON, and NewerFormat if it is too new."""
        text = text_of(data) if isinstance(data, bytes) else data.removeprefix("\ufeff")
        if not text.strip():
            raise msgspec.DecodeError("empty")
        too_deep = msgspec.DecodeError(f"JSON is nested more than {MAX_JSON_DEPTH} levels deep")
        try:
            plain = msgspec.json.decode(text)
        except msgspec.DecodeError as error:
            raise msgspec.DecodeError(_with_line(str(error), text)) from None
        except RecursionError:
            raise too_deep from None
        if is_too_deep(plain):
            raise too_deep
        if isinstance(plain, dict):
            self.version_in(plain.get("format"))
        return plain


def indented_json(value: object) -> bytes:
    """Return the contents of a JSON file that people may read, with all unprintable characters escaped."""
    return msgspec.json.format(harmless_json(msgspec.json.encode(value)), indent=2) + b"\n"


def is_too_deep(parsed: object) -> bool:
    """Return True if parsed JSON has more than MAX_JSON_DEPTH levels of arrays and objects."""
    level = [parsed]
    for _ in range(MAX_JSON_DEPTH):
        arrays = [value for value in level if isinstance(value, list)]
        objects = [value.values() for value in level if isinstance(value, dict)]
        level = list(chain(*arrays, *objects))
    return any(isinstance(value, list | dict) for value in level)


def _with_line(why: str, text: str) -> str:
    """Replace the byte offset in msgspec's error message ``why`` with a line number in the JSON ``text``."""

    def line(found: re.Match[str]) -> str:
        offset = int(found[1])
        number = text.encode()[:offset].count(b"\n") + 1
        return f"(line {number})"

    return re.sub(r"\(byte (\d+)\)$", line, why)
