# SPDX-License-Identifier: GPL-2.0-or-later
"""Derives wrong values from a real one, based on what it looks like: JSON, a list, an address, a number or a word.

If a value has parts, each part is made wrong in turn, recursively. For example, ``4,north`` yields ``4`` (a part is
absent), ``0,north`` (part ``/0`` is small) and ``4,NORTH`` (part ``/1`` is something else), among many others.

A host is only replaced with a loopback address or an invalid name, so the application can't connect to another machine.
The order of the values determines the cases for a seed, so new ones must be marked ``is_extra``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Any, Literal, NamedTuple

from scapy_chitchat.fuzz.strategies.encodings import with_other_lengths
from scapy_chitchat.fuzz.strategies.field_order import with_sorted_fields
from scapy_chitchat.net.hosts import has_host

Fault = Literal["absent", "malformed", "small", "large", "other"]
"""What is wrong with a value. Values with the same fault in the same part mostly meet the same bug."""

MAX_PARTS, DEEPEST = 8, 3
"""How many parts of a value ``fuzz generate`` makes wrong, and how many levels of parts within parts."""

DEEPEST_JSON = 30
"""How many levels of JSON a campaign makes wrong."""

LARGE_NUMBERS = (2**64 - 1, 100, 101, 255, 256, 65535, 65536, 2**31 - 1, 2**31, 2**32 - 1, 2**32, 2**63 - 1, 2**63)
"""Boundaries of integer types and of percentages."""

GARBAGE = "?"
"""A string that isn't valid for any type, or as a host name."""

_NUMBER = re.compile(r"-?\d{1,20}(\.\d+)?", re.ASCII)
_ADDRESS = re.compile(r"(?P<scheme>\w+://)?(?P<host>\[[^]]*\]|[\w.-]+)(?::(?P<port>\d+))?(?P<path>/.*)?", re.ASCII)


class Wrong(NamedTuple):
    """A wrong value."""

    text: str
    fault: Fault
    part: str = ""
    """Where the value is wrong, such as ``/1`` for the second part; empty for the whole."""
    is_extra: bool = False
    """True if only a campaign sends it, because the cases of ``fuzz generate`` must stay the same."""


def _with_fault(fault: Fault, *texts: object) -> Iterator[Wrong]:
    return (Wrong(str(text), fault) for text in texts)


def _extra(wrong: Iterable[Wrong], is_extra: bool = True) -> Iterator[Wrong]:
    return (each._replace(is_extra=each.is_extra or is_extra) for each in wrong)


def _within(name: object, before: str, wrong: Iterable[Wrong], after: str = "") -> Iterator[Wrong]:
    """Yield wrong values of a part as values of the whole, which has the texts ``before`` and ``after`` the part."""
    return (each._replace(text=before + each.text + after, part=f"/{name}{each.part}") for each in wrong)


def wrong_values(value: str, depth: int = 0) -> Iterator[Wrong]:
    """Yield wrong values for a real one. For each fault of a part, the most telling value comes first."""
    yield from _with_fault("malformed", GARBAGE, "")
    separator = next((each for each in ",;| \n" if each in value.strip()), "")
    if (parsed := _json_container(value)) is not None:
        yield from _with_fault("malformed", value[:-1], "[" * 10_000)
        yield from _json(parsed, depth)
    elif separator and depth < DEEPEST:
        yield from parts(value, separator, depth)
    elif has_host(value) and (address := _ADDRESS.fullmatch(value)):
        yield from _address(address)
    elif _NUMBER.fullmatch(value):
        yield from _number(value)
    elif has_host(value) and not re.search("[=@]", value):
        yield from _extra(_with_fault("other", *_not_ascii(value)))
    elif (separator := next((each for each in "=@:/.-_" if each in value), "")) and depth < DEEPEST:
        yield from _word(value)
        yield from parts(value, separator, depth)
    else:
        yield from _word(value)
        if number := re.fullmatch(r"(\D*)(\d{1,20})(\D*)", value, re.ASCII):  # such as v2 or 512MB
            before, digits, after = number.groups()
            yield from _with_fault("malformed", digits, before + after)
            yield from _within("unit", digits, _with_fault("malformed", GARBAGE))
            yield from _within("number", before, wrong_values(digits), after)


def _number(value: str) -> Iterator[Wrong]:
    number = float(value) if "." in value else int(value)
    yield from _with_fault("small", 0, 1, -1, -(2**63))
    yield from _with_fault("large", *LARGE_NUMBERS, 1e308)
    yield from _with_fault("other", number - 1, number + 1, number * 2)
    yield from _with_fault("malformed", "NaN", "inf", 0.5, 2**64, f" {value}")


def _not_ascii(value: str) -> tuple[str, ...]:
    """Return invalid host names. Slicing at almost any byte offset splits a character in one of them."""
    wide = "é" * max(len(value), 20)
    return f"{GARBAGE}{wide}", f"{GARBAGE * 2}{wide}", f"é{GARBAGE}"


def _word(value: str) -> Iterator[Wrong]:
    yield from _with_fault("other", *_not_ascii(value), value.swapcase(), f"{value} ")
    yield from _with_fault("small", value[:-1], GARBAGE * len(value), "0" * len(value))
    yield from _with_fault("large", value + GARBAGE * 300, value + GARBAGE * 10_000)
    for resized in with_other_lengths(value):
        yield Wrong(resized, "small" if len(resized) < len(value) else "large", "/length", is_extra=True)


def _address(address: re.Match[str]) -> Iterator[Wrong]:
    scheme, host, port, path = (address[name] or "" for name in ("scheme", "host", "port", "path"))
    ending = f":{port}{path}" if port else path
    yield from _with_fault("malformed", host + ending if scheme else f"http://{host}{ending}")
    hosts = (*_with_fault("malformed", GARBAGE, ""), *_with_fault("other", "[::1]", "::1", "localhost", "127.66.0.1"))
    yield from _within("host", scheme, (*hosts, *_extra(_with_fault("large", *_not_ascii(host)))), ending)
    ports = (*_with_fault("absent", "", ":"), *_with_fault("malformed", ":65536", ":-1", f":{GARBAGE}", ":9:9"))
    ports += (*_with_fault("small", ":0"), *_with_fault("large", ":65535"))
    yield from _within("port", scheme + host, ports, path)


def parts(value: str, separator: str, depth: int = 0, first: int = 0) -> Iterator[Wrong]:
    """Yield a value with too few, too many or wrong parts. ``first``: how many parts at its start stay as they are."""
    items = value.split(separator)
    kept, rest = items[:first], items[first:]

    def joined(*texts: str) -> str:
        return separator.join((*kept, *texts))

    yield from _with_fault(
        "absent", *(joined(*rest[:count]) for count in range(1, min(len(rest), MAX_PARTS))), joined("", "")
    )
    yield from _with_fault("other", joined(*rest, *rest), joined(*reversed(rest)), joined(*rest, ""))
    yield from _with_fault("large", joined(*rest[:1] * 300))
    shapes = set()
    for index, item in enumerate(rest):
        shape = re.sub(r"\d+", "0", item) if separator in ",;|" else index  # the items of a list are read alike
        if shape not in shapes:
            shapes.add(shape)
            wrong = _extra(wrong_values(item, depth + 1), index >= MAX_PARTS)
            yield from _within(index, joined(*rest[:index], ""), wrong, separator.join(("", *rest[index + 1 :])))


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
    yield from _with_fault("malformed", *(_dumps(other) for other in others if type(other) is not type(value)))
    if isinstance(value, bool):
        yield from _with_fault("other", _dumps(not value))
    elif isinstance(value, int | float):
        # "NaN" and "inf" aren't valid JSON
        yield from (wrong for wrong in _number(str(value)) if wrong.text[-1].isdigit())
    elif isinstance(value, str):
        yield from (wrong._replace(text=_dumps(wrong.text)) for wrong in wrong_values(value, depth + 1))
    elif isinstance(value, list):
        yield from _with_fault("small", "[]", _dumps(value[:1]))
        yield from _with_fault("other", _dumps(value * 2), _dumps(value[::-1]))
        yield from _with_fault("large", _dumps(value[:1] * 300))
        yield from _json_parts(value, _distinct_shapes(value), depth)
    elif isinstance(value, dict):
        yield from _with_fault("small", "{}")
        yield from _with_fault("other", _dumps({**value, GARBAGE: 0}))
        yield from _json_parts(value, list(value), depth)


def _distinct_shapes(items: list[Any]) -> list[int]:
    """Return the places of the items that differ from those before them in more than numbers and field order."""
    places: dict[str, int] = {}
    for place, item in enumerate(items):
        shape = with_sorted_fields(re.sub(r"\d+", "0", _dumps(item)))
        places.setdefault(shape, place)
    return list(places.values())


def _json_parts(whole: Any, names: Sequence[Any], depth: int) -> Iterator[Wrong]:
    """Yield the JSON texts of an array or object in which one part is wrong. An empty one gets a part for that."""
    is_array = isinstance(whole, list)
    if depth >= DEEPEST_JSON:
        return
    for sample in () if whole else ("a", 1):
        filled = [sample] if is_array else {"a": sample}
        yield from _extra([Wrong(_dumps(filled), "other"), *_json_parts(filled, [0 if is_array else "a"], depth)])
    for place, name in enumerate(names):
        changed = whole.copy()
        changed[name] = "\0"
        before, _, after = _dumps(changed).partition(_dumps("\0"))
        del changed[name]
        absent = [] if is_array else [Wrong(_dumps(changed), "absent", f"/{name}")]
        wrong = chain(absent, _within(name, before, _json(whole[name], depth + 1), after))
        yield from _extra(wrong, depth >= DEEPEST or place >= (1 if is_array else MAX_PARTS))
