# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes text from messages safe and short enough for a terminal, matches patterns, and reads durations."""

import codecs
import json
import re
from collections.abc import Callable, Iterable, Sequence
from fnmatch import fnmatchcase

_escape = codecs.lookup("unicode_escape").encode


_MAX_NAME_LENGTH = 96

EARLIER = " (earlier)"
"""The suffix for a generation that a newer one has replaced."""


def printable(value: object) -> str:
    """Return a value as a string that can't control a terminal, by escaping all unprintable characters.

    The backslash is escaped, too, to keep the result unambiguous.
    """
    text = str(value)
    if text.isprintable() and "\\" not in text:
        return text
    return one_line(text.replace("\\", "\\\\"))


def one_line(text: str) -> str:
    """Return a sentence as one line that is safe for a terminal. Backslashes stay: its parts may be escaped already."""
    if text.isprintable():
        return text
    return _with_escapes(text, lambda char: _escape(char, "surrogatepass")[0].decode())


def _with_escapes(text: str, escaped: Callable[[str], str]) -> str:
    return text.translate({ord(char): char if char.isprintable() else escaped(char) for char in set(text)})


_DELETE = b"\x7f"
_PIECE = re.compile(rb".{1,65536}[\x80-\xbf]*", re.DOTALL)
"""Some UTF-8 that ends between two characters. Decoding everything at once could take four times its memory."""


def harmless_json(encoded: bytes) -> bytes:
    """Return JSON with all unprintable characters escaped."""
    if encoded.isascii() and _DELETE not in encoded:
        return encoded
    return _PIECE.sub(_harmless_piece, encoded)


def _harmless_piece(piece: re.Match[bytes]) -> bytes:
    text = piece[0].decode()
    return piece[0] if text.isprintable() else _with_escapes(text, lambda char: json.dumps(char).strip('"')).encode()


def counted(number: int, word: str, plural: str = "") -> str:
    """Return a number and what it counts: ``1 member``, ``1,200 keys``. ``plural``: by default, ``word`` with an s."""
    if number == 1:
        return f"{number:,} {word}"
    return f"{number:,} {plural or word + 's'}"


_UNITS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0}
"""The seconds in each unit of a duration."""


def parse_duration(text: str) -> float:
    """Return the seconds in a duration such as ``1.5``, ``500ms``, ``40s``, ``10m`` or ``1h``. Raises ValueError."""
    unit = next((unit for unit in _UNITS if text.endswith(unit)), "")
    try:
        return float(text.removesuffix(unit)) * _UNITS.get(unit, 1.0)
    except ValueError:
        raise ValueError(
            f"{text!r} is not a duration: use a number of seconds, or a value like 500ms, 40s, 10m or 1h"
        ) from None


def without_middle(text: str, max_length: int) -> str:
    """Shorten a string to at most ``max_length`` characters, by replacing its middle with "…"."""
    if len(text) <= max_length:
        return text
    end = max_length * 2 // 3
    return f"{text[: max_length - end - 1]}…{text[len(text) - end :]}"


_MAX_NAME_IN_TABLES = 1000


def name_in_table(name: str) -> str:
    """Return a name or key for a table, where rows repeat it or are padded to its width. Real ones stay whole."""
    return printable(without_middle(name, _MAX_NAME_IN_TABLES))


_MAX_HOST_NAME = 255
"""Dropping words one at a time takes quadratic time, so a longer name loses its middle first."""
_DOMAIN = re.compile(r"\.\S*")
_HASH = re.compile(r"(?<=-)([0-9b-df-hj-np-tv-xz]{6,10}-|[0-9a-f-]{8,40})(?=[0-9a-z]{5}…?$)")
"""The generated part of a name, except for its last five characters: a Kubernetes hash, or a hexadecimal ID."""
_FIRST_WORD = re.compile(r"[^-]+-(?=[A-Za-z])")


def short_names(names: Iterable[str], max_length: int) -> dict[str, str]:
    """Shorten each name to at most ``max_length`` characters, keeping the names distinct if possible.

    The parts that say least about a node's role go first: a domain such as ``.quickwit-headless.default``, then the
    hash in ``metastore-5d8f7c9b6-x2k4p``, and then leading words that most names share, such as ``quickwit-``.
    """
    short = {name: without_middle(name, max(max_length, _MAX_HOST_NAME)) for name in names}
    for pattern in (_DOMAIN, _HASH):
        short |= {name: pattern.sub("…", text, count=1) for name, text in short.items() if len(text) > max_length}
    while word := _word_to_drop(list(short.values()), max_length):
        short = {name: text.removeprefix(word) for name, text in short.items()}
    short = {name: _truncated_name(text, max_length) for name, text in short.items()}
    if len(set(short.values())) < len(short):  # we have removed what told them apart, so start from the full names
        return {name: without_middle(name, max_length) for name in short}
    return short


def _word_to_drop(names: list[str], max_length: int) -> str:
    """Return the first word that most names share, if one of those is too long. Otherwise return "".

    If any name starts with a different word, that word tells the nodes apart, as a role or a zone does, so it stays.
    """
    first_words = {name: match[0] for name in names if (match := _FIRST_WORD.match(name))}
    majority = max(len(names) // 2 + 1, 2)
    if len(first_words) < majority or len(set(first_words.values())) > 1:
        return ""
    return next((word for name, word in first_words.items() if len(name) > max_length), "")


def _truncated_name(name: str, max_length: int) -> str:
    """Shorten a name to ``max_length`` characters. If its hash was dropped, widen that gap instead of adding one."""
    role, gap, suffix = name.partition("-…")
    room_for_role = max_length - len(suffix) - 1
    if len(name) > max_length and gap and room_for_role > 0:
        return f"{role[:room_for_role]}…{suffix}"
    return without_middle(name, max_length)


_DIGITS = re.compile(r"([0-9]{1,30})")
_MAX_SORTED_NUMBERS = 64
"""The rest of a string is compared as text, because each number takes far more memory than its digits."""


def natural_order(text: str) -> tuple[str | int, ...]:
    """Return a sort key that compares the numbers in a string by value, so that node-2 comes before node-10."""
    parts = _DIGITS.split(text, maxsplit=_MAX_SORTED_NUMBERS)  # the numbers end up at the odd positions
    return tuple(int(part) if position % 2 else part for position, part in enumerate(parts))


def literal(pattern: str) -> str:
    """Return a pattern for fnmatch in which only ``*`` and ``?`` are wildcards. Brackets match only brackets."""
    return pattern.replace("[", "[[]")


type Patterns = str | Sequence[str]
"""One pattern, or several of which any may match."""


def as_patterns(patterns: Patterns) -> Sequence[str]:
    """Return patterns as a sequence. An empty string means that there are none."""
    if not isinstance(patterns, str):
        return patterns
    return (patterns,) if patterns else ()


def matches(patterns: Patterns, value: str | None) -> bool:
    """Return True if a value is not None and matches a pattern, in which only ``*`` and ``?`` are wildcards."""
    if value is None:
        return False
    if isinstance(patterns, str):
        patterns = (patterns,)
    for pattern in patterns:  # noqa: SIM110 (filters call this for every message, and any() is slower)
        if fnmatchcase(value, literal(pattern)):
            return True
    return False


def either(values: Iterable[str]) -> str:
    """Return the values of an option that was given once or more, as in ``'a' or 'b'``."""
    return " or ".join(map(repr, values))


def short(name: object) -> str:
    """Return a name as printable text, truncated to 96 characters."""
    text = printable(name)
    return text if len(text) <= _MAX_NAME_LENGTH else f"{text[:_MAX_NAME_LENGTH]}…"


def listed(items: Iterable[str]) -> str:
    """Join one or more strings: ``a, b and c``."""
    *others, last = items
    return f"{', '.join(others)} and {last}" if others else last


def names(node_ids: Sequence[str], limit: int = 5) -> str:
    """List up to ``limit`` node_ids, and count the rest: ``a and b``, ``a, b and 3 more``."""
    shown = [short(node_id) for node_id in node_ids[:limit]]
    more = len(node_ids) - len(shown)
    if more:
        return f"{', '.join(shown)} and {more:,} more"
    return listed(shown) if shown else ""
