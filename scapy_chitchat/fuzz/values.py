# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes wrong values from a real one, by what it looks like: JSON, a list, an address, a number or a word.

A value that has parts is also made wrong in each part. What replaces a host is never a valid host name, so that an
application cannot connect to it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Literal, NamedTuple

from scapy_chitchat.net.hosts import has_host

Fault = Literal["absent", "malformed", "small", "large", "other"]
"""What is wrong with a value. Values with the same fault in the same part mostly meet the same bug."""

MOST_PARTS, DEEPEST = 8, 3
"""How many parts of a value are made wrong, and how many levels of parts within parts."""

LARGE_NUMBERS = (2**64 - 1, 100, 101, 255, 256, 65535, 65536, 2**31 - 1, 2**31, 2**32 - 1, 2**32, 2**63 - 1, 2**63)
"""Boundaries of integer types and of percentages."""

GARBAGE = "?"
"""A text that is valid for no type, and no host name."""

_NUMBER = re.compile(r"-?\d{1,20}(\.\d+)?", re.ASCII)
_ADDRESS = re.compile(r"(?P<scheme>\w+://)?(?P<host>\[[^]]*\]|[\w.-]+)(?::(?P<port>\d+))?(?P<path>/.*)?", re.ASCII)


class Wrong(NamedTuple):
    """A wrong value."""

    text: str
    fault: Fault
    part: str = ""
    """Where the value is wrong, such as ``/1`` for the second part; empty for the whole."""


def _all(fault: Fault, *texts: object) -> Iterator[Wrong]:
    return (Wrong(str(text), fault) for text in texts)


def _within(name: object, wrong: Iterable[Wrong], whole: Callable[[str], str]) -> Iterator[Wrong]:
    """Yield wrong values of a part as values of the whole. ``whole``: puts the text of the part into its place."""
    return (Wrong(whole(text), fault, f"/{name}{part}") for text, fault, part in wrong)


def wrong_values(value: str, depth: int = 0) -> Iterator[Wrong]:
    """Yield wrong values for a real one. For each fault of a part, the most telling value comes first."""
    yield from _all("malformed", GARBAGE, "")
    separator = next((each for each in ",;| \n" if each in value.strip()), "")
    if (parsed := _json_container(value)) is not None:
        yield from _all("malformed", value[:-1], "[" * 10_000)
        yield from _json(parsed, depth)
    elif separator and depth < DEEPEST:
        yield from parts(value, separator, depth)
    elif has_host(value) and (address := _ADDRESS.fullmatch(value)):
        yield from _address(address)
    elif _NUMBER.fullmatch(value):
        yield from _number(value)
    elif has_host(value) and not re.search("[=@]", value):
        return
    elif (separator := next((each for each in "=@:/.-_" if each in value), "")) and depth < DEEPEST:
        yield from _word(value)
        yield from parts(value, separator, depth)
    else:
        yield from _word(value)
        if number := re.fullmatch(r"(\D*)(\d{1,20})(\D*)", value, re.ASCII):  # such as v2 or 512MB
            before, digits, after = number.groups()
            yield from _all("malformed", digits, before + after)
            yield from _within("unit", _all("malformed", GARBAGE), lambda text: digits + text)
            yield from _within("number", wrong_values(digits), lambda text: before + text + after)


def _number(value: str) -> Iterator[Wrong]:
    number = float(value) if "." in value else int(value)
    yield from _all("small", 0, 1, -1, -(2**63))
    yield from _all("large", *LARGE_NUMBERS, 1e308)
    yield from _all("other", number - 1, number + 1, number * 2)
    yield from _all("malformed", "NaN", "inf", 0.5, 2**64, f" {value}")


def _word(value: str) -> Iterator[Wrong]:
    # cutting after any number of bytes splits a character of one of these three
    wide = "é" * max(len(value), 20)
    yield from _all("other", f"{GARBAGE}{wide}", f"{GARBAGE * 2}{wide}", f"é{GARBAGE}", value.swapcase(), f"{value} ")
    yield from _all("small", value[:-1], GARBAGE * len(value), "0" * len(value))
    yield from _all("large", value + GARBAGE * 300, value + GARBAGE * 10_000)


def _address(address: re.Match[str]) -> Iterator[Wrong]:
    scheme, host, port, path = (address[name] or "" for name in ("scheme", "host", "port", "path"))
    ending = f":{port}{path}" if port else path
    yield from _all("malformed", host + ending if scheme else f"http://{host}{ending}")
    hosts = (*_all("malformed", GARBAGE, ""), *_all("other", "[::1]", "::1", "localhost", "127.66.0.1"))
    yield from _within("host", hosts, lambda text: scheme + text + ending)
    ports = (*_all("absent", "", ":"), *_all("malformed", ":65536", ":-1", f":{GARBAGE}", ":9:9"))
    ports += (*_all("small", ":0"), *_all("large", ":65535"))
    yield from _within("port", ports, lambda text: scheme + host + text + path)


def parts(value: str, separator: str, depth: int = 0, first: int = 0) -> Iterator[Wrong]:
    """Yield a value with too few, too many or wrong parts. ``first``: how many parts at its start stay as they are."""
    items = value.split(separator)
    kept, rest = items[:first], items[first:]

    def joined(*texts: str) -> str:
        return separator.join((*kept, *texts))

    yield from _all(
        "absent", *(joined(*rest[:count]) for count in range(1, min(len(rest), MOST_PARTS))), joined("", "")
    )
    yield from _all("other", joined(*rest, *rest), joined(*reversed(rest)), joined(*rest, ""))
    yield from _all("large", joined(*rest[:1] * 300))
    shapes = set()
    for index, item in enumerate(rest[:MOST_PARTS]):
        shape = re.sub(r"\d+", "0", item) if separator in ",;|" else index  # the items of a list are read alike
        if shape not in shapes:
            shapes.add(shape)
            before, after = rest[:index], rest[index + 1 :]
            wrong = wrong_values(item, depth + 1)
            yield from _within(index, wrong, lambda text, before=before, after=after: joined(*before, text, *after))  # type: ignore[misc]


def _json_container(value: str) -> Any:
    """Return the JSON object or array in a value, or None if it is neither."""
    try:
        return json.loads(value) if value.lstrip().startswith(("{", "[")) else None
    except (ValueError, RecursionError):
        return None


def _dumps(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def _json(value: Any, depth: int) -> Iterator[Wrong]:
    """Yield wrong JSON texts for a parsed value."""
    others: tuple[object, ...] = (None, GARBAGE, 0, [], {})
    yield from _all("malformed", *(_dumps(other) for other in others if type(other) is not type(value)))
    if isinstance(value, bool):
        yield from _all("other", _dumps(not value))
    elif isinstance(value, int | float):
        yield from (wrong for wrong in _number(str(value)) if wrong.text[-1].isdigit())
    elif isinstance(value, str):
        yield from (wrong._replace(text=_dumps(wrong.text)) for wrong in wrong_values(value, depth + 1))
    elif isinstance(value, list):
        yield from _all("small", "[]", _dumps(value[:1]))
        yield from _all("other", _dumps(value * 2), _dumps(value[::-1]))
        yield from _all("large", _dumps(value[:1] * 300))
        for index, item in enumerate(value[:1] if depth < DEEPEST else ()):
            rest = "".join(f",{_dumps(other)}" for other in value[1:])
            yield from _within(index, _json(item, depth + 1), lambda text, rest=rest: f"[{text}{rest}]")  # type: ignore[misc]
    elif isinstance(value, dict):
        yield from _all("small", "{}")
        yield from _all("other", _dumps({**value, GARBAGE: 0}))
        for name in list(value)[: MOST_PARTS if depth < DEEPEST else 0]:
            yield from _json_member(value, name, depth)


def _json_member(value: dict[str, Any], name: str, depth: int) -> Iterator[Wrong]:
    """Yield the JSON texts of an object that lacks the member ``name``, or has a wrong value for it."""
    yield Wrong(_dumps({key: item for key, item in value.items() if key != name}), "absent", f"/{name}")
    before, _, after = _dumps({**value, name: "\0"}).partition(_dumps("\0"))
    yield from _within(name, _json(value[name], depth + 1), lambda text: before + text + after)
