# SPDX-License-Identifier: GPL-2.0-or-later
"""The list of known findings, which do not fail a run."""

from __future__ import annotations

from collections.abc import Iterable
from fnmatch import fnmatchcase
from itertools import zip_longest

from scapy_chitchat.fuzz.failures.crate_bugs import is_of_crate
from scapy_chitchat.fuzz.failures.titles import CAUSE_UNKNOWN, title_of, without_reason
from scapy_chitchat.util.arguments import check_type
from scapy_chitchat.util.file_formats import Format

FORMAT = Format("scapy-chitchat.known", 1)
"""The format of a ``--known`` file. A comment can specify the version, which is 1 otherwise."""

CRATE = "crate"
"""The word that stands for the known failures of the published crate."""

_MESSAGE = "panicked: "


class Known:
    """Patterns for findings that shouldn't count as failures. They match a finding's title or group.

    You can use ``*`` and ``?`` as wildcards. For example, ``chitchat-*/src/state.rs:*`` matches every panic in that
    file, in any version of the crate. The word ``crate`` matches the known bugs in the published crate. To match a
    panic by its message, use ``panicked: TEXT``, optionally after a location: ``src/main.rs:* panicked: invalid
    address*``.
    """

    def __init__(self, patterns: Iterable[str] = ()) -> None:
        check_type("known", patterns, Iterable, "a string or a list of strings")
        self.patterns = (patterns,) if isinstance(patterns, str) else tuple(patterns)
        for pattern in self.patterns:
            check_type("each item in known", pattern, str, "a string")

    @classmethod
    def of(cls, text: str) -> Known:
        """Parse a string with one pattern per line. Empty lines and lines that start with # are ignored.

        A comment can specify the format version: ``# scapy-chitchat.known 1``. Raises NewerFormat for a later version.
        """
        lines = list(map(_strip, text.splitlines()))
        for line in lines:
            if line.startswith("#"):
                FORMAT.version_in(line.lstrip("# "))
        return cls(line for line in lines if line and not line.startswith("#"))

    def has(self, group: str, symptom: str = "", release: str = "") -> bool:
        """Return True if the list has this finding. ``group``: the place of the panic, otherwise the symptom.

        ``symptom``: for a panic, ``panicked:`` and its message. ``release``: that of a vendored chitchat.
        """
        if CRATE in self.patterns and is_of_crate(group, release):
            return True
        if symptom.startswith(_MESSAGE) and self._has_panic_message(group, symptom):
            return True
        return self._has_group(group) or self._has_group(without_reason(group))

    def _has_panic_message(self, group: str, symptom: str) -> bool:
        patterns = [pattern for pattern in self.patterns if _MESSAGE in pattern]
        return any(_matches(symptom, pattern) or _matches(f"{group} {symptom}", pattern) for pattern in patterns)

    def _has_group(self, group: str) -> bool:
        title = title_of(group)
        first_word = title.partition(" ")[0] + " "
        for pattern in self.patterns:
            if _matches(group, pattern):
                return True
            # A pattern that was meant for groups, such as *node*, must not match titles by accident.
            is_title_pattern = pattern.startswith(first_word)
            if is_title_pattern and fnmatchcase(title, pattern.removesuffix(f" ({CAUSE_UNKNOWN})")):
                return True
        return False

    def unmet(self, groups: Iterable[str], symptoms: Iterable[str] = ()) -> list[str]:
        """Return the patterns that match no finding. ``groups`` and ``symptoms`` have one item per finding."""
        findings = list(zip_longest(groups, symptoms, fillvalue=""))

        def is_met(pattern: str) -> bool:
            return any(Known([pattern]).has(group, symptom) for group, symptom in findings)

        return [pattern for pattern in self.patterns if pattern != CRATE and not is_met(pattern)]


def _matches(text: str, pattern: str) -> bool:
    """Match a wildcard pattern. Panic messages often contain brackets, so these are also tried literally."""
    return text == pattern or fnmatchcase(text, pattern) or fnmatchcase(text, pattern.replace("[", "[[]"))


def _strip(line: str) -> str:
    """Strip whitespace from a line, along with the quotes and separators that a spreadsheet adds."""
    text = line.strip().rstrip(",;").rstrip()
    if len(text) > 1 and text[0] == text[-1] == '"':
        text = text[1:-1].replace('""', '"').strip()
    return text
