# SPDX-License-Identifier: GPL-2.0-or-later
"""The list of known findings, which do not fail a run."""

import json
import re
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from xml.sax.saxutils import escape

from scapy_chitchat.fuzz.failures.crate_bugs import is_of_crate
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.failures.titles import CAUSE_UNKNOWN, title_of, without_reason
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, is_unexplained
from scapy_chitchat.fuzz.strategies.life_kinds import LIFE_KINDS
from scapy_chitchat.util.arguments import check_type
from scapy_chitchat.util.file_formats import Format
from scapy_chitchat.util.text import harmless_json, one_line, printable

FORMAT = Format("scapy-chitchat.known", 1)
"""The format of a ``--known`` file. A comment can specify the version, which is 1 otherwise."""

CRATE = "crate"
"""The word that stands for the known failures of the published crate."""

_MESSAGE = "panicked: "

_LIFE_SUBJECTS = "|".join(re.escape(kind.subject) for kind in LIFE_KINDS.values() if kind.subject)
_WITH_SUBJECT = re.compile(rf"(?P<title>.+?) \((?P<subject>key .+|{_LIFE_SUBJECTS})\)", re.DOTALL)
"""A title that ends with the key or the kind of member that causes the failure. See ``Deviation.subject``."""


class Known:
    """Findings that shouldn't count as failures. ``patterns`` is a string or a list of strings, each of which is
    matched against a finding's ``title`` and ``group``.

    You can use ``*`` and ``?`` as wildcards. For example, ``chitchat-*/src/state.rs:*`` matches every panic in that
    file, in any version of the crate. The word ``crate`` matches the known bugs in the published crate. The other
    forms are the same as in a ``--known`` file (see docs/reference/fuzzing.md).
    """

    def __init__(self, patterns: Iterable[str] = ()) -> None:
        check_type("known", patterns, Iterable, "a string or a list of strings")
        self.patterns = (patterns,) if isinstance(patterns, str) else tuple(patterns)
        for pattern in self.patterns:
            check_type("each item in known", pattern, str, "a string")

    @classmethod
    def of(cls, text: str) -> Known:
        """Parse ``text``, which has one pattern per line. Empty lines and lines that start with # are ignored.

        A comment can specify the format version, as in ``# scapy-chitchat.known 1``. A later version raises ValueError.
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
        # The cause isn't given, so it could be the one that a pattern ends with. ``accepts`` tells causes apart.
        return any(_matches_group(group, pattern) or _pasted_subject(group, pattern) for pattern in self.patterns)

    def _has_panic_message(self, group: str, symptom: str) -> bool:
        patterns = [pattern for pattern in self.patterns if _MESSAGE in pattern]
        return any(_matches(symptom, pattern) or _matches(f"{group} {symptom}", pattern) for pattern in patterns)


def accepts(known: Known, finding: CampaignFinding) -> bool:
    """Return True if the list has a finding, taking into account the key or the kind of member that causes it."""
    return accepts_failure(known, finding, subject_of(finding))


def accepts_failure(known: Known, failure: Failure | CampaignFinding, subject: str | None) -> bool:
    """Return True if the list has a failure with this ``subject``, as ``subject_of`` returns it."""
    return _for_subject(known, failure.group, subject).has(failure.group, failure.symptom, failure.release)


def subject_of(finding: CampaignFinding) -> str | None:
    """Return the key or kind of member that causes a finding: "" if there is none, or None if we don't know yet."""
    return None if is_unexplained(finding) else finding.subject


def unmet_by(known: Known, findings: Sequence[CampaignFinding]) -> list[str]:
    """Return the patterns that match none of the findings, taking their causes into account."""

    def is_met(pattern: str) -> bool:
        return any(accepts(Known([pattern]), finding) for finding in findings)

    return [pattern for pattern in known.patterns if pattern != CRATE and not is_met(pattern)]


def _for_subject(known: Known, group: str, subject: str | None) -> Known:
    """Return the list without the patterns that only match ``group`` if it has some other subject."""
    if subject is None:
        return known  # otherwise, a listed bug would fail every run that ends before its cause is found

    def is_about_another_cause(pattern: str) -> bool:
        listed_subject = _pasted_subject(group, pattern)
        if listed_subject is None:
            return False
        if _matches_group(group, pattern):
            return False  # the parentheses are part of the reason that the node logged
        return listed_subject not in _spellings(subject)

    return Known(pattern for pattern in known.patterns if not is_about_another_cause(pattern))


def _pasted_subject(group: str, pattern: str) -> str | None:
    """Return the subject at the end of a pattern, if the rest of it is exactly the title of ``group``.

    Wildcards don't apply here. A pattern such as ``* (key "role")`` is meant for a reason that the node logs, and would
    otherwise accept every finding whose cause is unknown.
    """
    match = _WITH_SUBJECT.fullmatch(pattern)
    if not match:
        return None
    titles = _spellings(title_of(group)) | _spellings(title_of(without_reason(group)))
    return match["subject"] if match["title"] in titles else None


def _matches_group(group: str, pattern: str) -> bool:
    """Return True if a pattern matches a group or its title, with or without the reason."""
    return any(_matches(name, pattern) or _matches_title(name, pattern) for name in (group, without_reason(group)))


def _matches_title(group: str, pattern: str) -> bool:
    title = title_of(group)
    # A pattern that was meant for groups, such as *node*, must not match titles by accident.
    first_word = title.partition(" ")[0] + " "
    if not pattern.startswith(first_word):
        return False
    pattern = pattern.removesuffix(f" ({CAUSE_UNKNOWN})")
    return fnmatchcase(title, pattern) or pattern in _spellings(title)


def _spellings(text: str) -> set[str]:
    """Return every form in which a user may have copied a title, or a part of one, from the fuzzer's output."""
    in_sarif = one_line(text).replace("{", "{{").replace("}", "}}")
    spellings = set()
    for shown in (text, printable(text), one_line(text), in_sarif):
        in_json = json.dumps(shown, ensure_ascii=False)[1:-1]
        in_json_report = harmless_json(in_json.encode(errors="replace")).decode()
        in_xml = escape(shown, {'"': "&quot;"})
        spellings |= {shown, in_json, in_json_report, in_xml}
    return spellings | set(map(_strip, spellings))  # a reason may end in a comma, which ``Known.of`` removes


def _matches(text: str, pattern: str) -> bool:
    """Match a wildcard pattern. Panic messages often contain brackets, so these are also tried literally."""
    return text == pattern or fnmatchcase(text, pattern) or fnmatchcase(text, pattern.replace("[", "[[]"))


def _strip(line: str) -> str:
    """Strip whitespace from a line, along with the quotes and separators that a spreadsheet adds."""
    text = line.strip().rstrip(",;").rstrip()
    if len(text) > 1 and text[0] == text[-1] == '"':
        text = text[1:-1].replace('""', '"').strip()
    return text
