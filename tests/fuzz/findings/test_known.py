# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``--known`` files, which list the findings that shouldn't fail a run.

A finding has a *group*, such as the location of a panic, and a *title*, which is the sentence that reports show. If the
fuzzer has found the key that causes it, that is its *subject*, and the title ends with it: ``(key "role")``.
"""

import re
from contextlib import closing
from unittest import mock

import msgspec
import pytest
from msgspec.structs import replace

from scapy_chitchat.fuzz import Campaign, Known, Plan, Report
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.findings.known import accepts, unmet_by
from scapy_chitchat.fuzz.reports.junit import as_junit
from scapy_chitchat.fuzz.reports.sarif import as_sarif
from scapy_chitchat.fuzz.search import key_search
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.life_kinds import LIFE_KINDS
from scapy_chitchat.util.text import harmless_json
from tests.support.fuzzing import report_with, sample_finding
from tests.support.model_applications import Application, Bug, ModelTarget

PANIC = "chitchat-0.13.0/src/state.rs:237"
HANG = "no longer answers a Syn"


# --- the file and its patterns ---


def test_known_file_allows_comments_blank_lines_and_indentation():
    assert Known.of(f"# fixed in 0.14\n\n  {PANIC}  \n{HANG}\n").patterns == (PANIC, HANG)


def test_known_file_may_have_spreadsheet_quotes_and_separators():
    text = f'"# fixed, in our fork";\r\n{PANIC};;\r\n;;\r\n"says ""so"", there too",\r\n'
    assert Known.of(text).patterns == (PANIC, 'says "so", there too')


@pytest.mark.parametrize(
    ("pattern", "group"),
    [
        pytest.param(PANIC, PANIC, id="exact"),
        pytest.param("chitchat-*/src/state.rs:*", PANIC, id="wildcards"),
        pytest.param("The node panics at chitchat-*", PANIC, id="title"),
        pytest.param("says [so]", "says [so]", id="literal brackets"),
        pytest.param("ended with signal SIGABRT", "ended with signal SIGABRT: stack overflow", id="any reason"),
        pytest.param("The node ends with signal SIGABRT: st*", "ended with signal SIGABRT: stack", id="one reason"),
    ],
)
def test_pattern_matches_the_group_or_title_of_a_finding(pattern, group):
    assert Known([pattern]).has(group)


@pytest.mark.parametrize(
    ("pattern", "group"),
    [
        pytest.param(PANIC, f"{PANIC}8", id="prefix"),
        pytest.param("*node*", PANIC, id="word that only occurs in the title"),
        pytest.param("The node ends with signal SIGABRT: st*", "ended with signal SIGABRT: memory", id="other reason"),
    ],
)
def test_pattern_does_not_match_a_merely_similar_finding(pattern, group):
    assert not Known([pattern]).has(group)


def finding_in(group, symptom=""):
    return replace(sample_finding(), group=group, symptom=symptom)


def test_unmet_lists_the_patterns_that_match_no_finding():
    known = Known([PANIC, "chitchat-*/src/delta.rs:*", HANG])
    assert unmet_by(known, [finding_in(PANIC)]) == ["chitchat-*/src/delta.rs:*", HANG]


@pytest.mark.parametrize(
    ("pattern", "matches"),
    [
        ("panicked: invalid [address]*", True),
        ("src/a.rs:* panicked: invalid*", True),
        ("src/b.rs:* panicked: invalid*", False),
        ("panicked: invalid port*", False),
    ],
)
def test_pattern_can_match_a_panic_by_its_message(pattern, matches):
    group, symptom = "src/a.rs:7", "panicked: invalid [address]: x"
    assert Known([pattern]).has(group, symptom) is matches
    assert unmet_by(Known([pattern]), [finding_in(group, symptom)]) == ([] if matches else [pattern])


# --- titles that users paste from a report ---

AWKWARD_GROUP = "ended with exit code 1: no [shard] in C:\\data <{id}> & more,"
AWKWARD_KEYS = ["role", "shard-12", "tags[a]", "a\\b", 'say "hi"', "é\n\u202e", "{a}<&>", "a (key b)", "k" * 400]
"""These have characters that some report escapes, or that mean something in a pattern."""


def finding_caused_by(deviation, group=HANG):
    cause = {"subject": deviation.subject, "deviations": {"member": "CAUSE"}, "reproduced": 1, "tries": 1}
    return sample_finding(group=group, symptom=group, **cause)


def with_unknown_cause(finding):
    return replace(finding, subject="", unfinished=True)


def pasted_titles(finding, folder):
    """Return the finding's title as each output spells it, escapes included."""
    write_finding(finding, folder)
    report = report_with(finding)
    json_text = harmless_json(msgspec.json.encode(report)).decode()
    return {
        "README.txt": (folder / "README.txt").read_text("utf-8").splitlines()[0],
        "case.py": (folder / "case.py").read_text("utf-8").splitlines()[0].removeprefix("# "),
        "JSON": re.search(r'"title":"(.*?)","cause"', json_text)[1],
        "JUnit": re.search(r'<testcase [^>]* name="([^"]*)"', as_junit(report).decode())[1],
        "SARIF": re.search(r'"text": "(The node .*): cause: CAUSE', as_sarif(report).decode())[1],
    }


def findings_with_every_subject(group):
    deviations = [Deviation(key) for key in AWKWARD_KEYS]
    deviations += [Deviation(life=life) for life, kind in LIFE_KINDS.items() if kind.subject]
    return [finding_caused_by(deviation, group) for deviation in deviations]


@pytest.mark.parametrize("group", [HANG, AWKWARD_GROUP], ids=["plain", "awkward"])
def test_pasted_title_matches_its_own_finding_and_no_other(group, tmp_path):
    findings = findings_with_every_subject(group)
    without_subject = replace(findings[0], subject="")
    for finding in findings:
        for title in set(pasted_titles(finding, tmp_path).values()):
            known = Known.of(title)
            matched = [other.subject for other in (*findings, without_subject) if accepts(known, other)]
            assert matched == [finding.subject], title
            assert unmet_by(known, [finding]) == []
            assert unmet_by(known, [without_subject]) == [title]


@pytest.mark.parametrize("group", [HANG, AWKWARD_GROUP], ids=["plain", "awkward"])
def test_pasted_title_without_a_subject_matches_every_finding_in_its_group(group, tmp_path):
    findings = findings_with_every_subject(group)
    without_subject = replace(findings[0], subject="")
    for output, title in pasted_titles(without_subject, tmp_path).items():
        known = Known.of(title)
        assert [other.title for other in (*findings, without_subject) if not accepts(known, other)] == [], output


def test_title_with_a_key_matches_a_finding_whose_cause_is_unknown():
    finding = finding_caused_by(Deviation("role"))
    assert accepts(Known([finding.title]), with_unknown_cause(finding))


def test_title_matches_if_the_logged_reason_looks_like_a_key():
    finding = sample_finding(group="ended with exit code 1: bad input (key too long)")
    assert accepts(Known([finding.title]), finding)


@pytest.mark.parametrize("pattern", ['* (key "role")', "no * (key *)", 'The node * (key "role")'])
def test_wildcard_before_a_key_does_not_match_the_subject_of_a_finding(pattern):
    """If it did, it would also have to accept every finding whose cause is still unknown."""
    known = Known.of(pattern)
    assert not known.has(HANG)
    assert unmet_by(known, [finding_in(HANG)]) == [pattern]
    explained = finding_caused_by(Deviation("role"))
    for finding in (explained, with_unknown_cause(explained)):
        assert not accepts(known, finding), finding.title
        assert unmet_by(known, [finding]) == [pattern]


# --- in a campaign ---


def title_for(key):
    return finding_caused_by(Deviation(key)).title


@pytest.mark.parametrize(
    ("listed", "failing", "unmet"),
    [
        pytest.param(["role"], ["zone"], [], id="role"),
        pytest.param(["zone"], ["role"], [], id="zone"),
        pytest.param(["role", "zone"], [], [], id="both"),
        pytest.param(["url"], ["role", "zone"], ["url"], id="neither"),
    ],
)
def test_campaign_only_fails_for_keys_that_are_not_listed_as_known(clock, tmp_path, listed, failing, unmet):
    two_hangs = Application((Bug("no role", "hang"), Bug("long zone", "hang")), {"role": "worker", "zone": "north"})
    plan = Plan(strategies=("keys",), seconds=300, known=Known([title_for(key) for key in listed]))
    with (
        closing(ModelTarget(two_hangs, clock, seed=1)) as target,
        mock.patch.object(key_search, "RANDOM_DEVIATIONS", 0),
    ):
        campaign = Campaign(target, plan, tmp_path)
        campaign.progress.started = clock.now
        campaign.run()
        report = Report.of(campaign)

    assert sorted(finding.title for finding in report.findings) == [title_for("role"), title_for("zone")]
    assert sorted(finding.title for finding in report.findings if finding.fails) == [title_for(key) for key in failing]
    assert report.unmet == [title_for(key) for key in unmet]
    assert sorted(map(str, tmp_path.iterdir())) == sorted(finding.folder for finding in report.findings)
