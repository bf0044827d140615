# SPDX-License-Identifier: GPL-2.0-or-later
"""A title in a ``--known`` file matches its finding, whichever output it was copied from."""

from __future__ import annotations

import re
from contextlib import closing
from pathlib import Path
from unittest import mock

import msgspec
import pytest
from msgspec.structs import replace

from scapy_chitchat.fuzz import Campaign, CampaignFinding, Known, Plan, Report
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.findings.known import accepts, unmet_by
from scapy_chitchat.fuzz.reports.junit import as_junit
from scapy_chitchat.fuzz.reports.report import ReportedFinding
from scapy_chitchat.fuzz.reports.sarif import as_sarif
from scapy_chitchat.fuzz.search import key_search
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.life_kinds import LIFE_KINDS
from scapy_chitchat.util.text import harmless_json
from tests.support.fuzzing import sample_finding
from tests.support.model_applications import KEYS, MORE_KEYS, Application, Bug, ModelTarget, virtual_time

HANG = "no longer answers a Syn"
GROUPS = [HANG, "ended with exit code 1: no [shard] in C:\\data <{id}> & more,"]
KEY_NAMES = ["role", "shard-12", "tags[a]", "a\\b", 'say "hi"', "é\n\u202e", "{a}<&>", "a (key b)", "k" * 400]
LIVES = [life for life, kind in LIFE_KINDS.items() if kind.subject]
DEVIATIONS = [*map(Deviation, KEY_NAMES), *(Deviation(life=life) for life in LIVES)]


def caused_by(deviation: Deviation, group: str = HANG) -> CampaignFinding:
    cause = {"subject": deviation.subject, "deviations": {"member": "CAUSE"}, "reproduced": 1, "tries": 1}
    return replace(sample_finding((b"x",)), group=group, symptom=group, **cause)


def titles_in_outputs(finding: CampaignFinding, folder: Path) -> dict[str, str]:
    write_finding(finding, folder)
    report = Report("", "", "", 1, 0, 0, 0.0, 0.0, {}, 0, [ReportedFinding.of(finding)], {}, [], "")
    in_json = harmless_json(msgspec.json.encode(report)).decode()
    return {
        "README.txt": (folder / "README.txt").read_text("utf-8").splitlines()[0],
        "case.py": (folder / "case.py").read_text("utf-8").splitlines()[0].removeprefix("# "),
        "JSON": re.search(r'"title":(".*?",)"cause"', in_json)[1][1:-2],
        "JUnit": re.search(r'<testcase [^>]* name="([^"]*)"', as_junit(report).decode())[1],
        "SARIF": re.search(r'"text": "(The node .*): cause: CAUSE', as_sarif(report).decode())[1],
    }


@pytest.mark.parametrize("group", GROUPS)
def test_pasted_title_matches_its_own_finding_and_no_other(group: str, tmp_path: Path) -> None:
    findings = [caused_by(deviation, group) for deviation in DEVIATIONS]
    findings.append(replace(findings[0], subject=""))
    for finding in findings[:-1]:
        for output, title in titles_in_outputs(finding, tmp_path).items():
            known = Known.of(title)
            assert [other.subject for other in findings if accepts(known, other)] == [finding.subject], (output, title)
            assert unmet_by(known, [finding]) == []
            assert unmet_by(known, findings[-1:]) == [title]
    for output, title in titles_in_outputs(findings[-1], tmp_path).items():
        assert [other.title for other in findings if not accepts(Known.of(title), other)] == [], (output, title)


def test_title_with_a_key_matches_a_finding_whose_cause_is_unknown() -> None:
    explained = caused_by(Deviation("role"))
    assert accepts(Known([explained.title]), replace(explained, subject="", unfinished=True))


def test_title_matches_if_the_logged_reason_looks_like_a_key() -> None:
    finding = replace(sample_finding(()), group="ended with exit code 1: bad input (key too long)")
    assert accepts(Known([finding.title]), finding)


def run(known: list[str], folder: Path) -> Report:
    """Fuzz an application that hangs for either of two keys."""
    application = Application((Bug("no role", "hang"), Bug("long zone", "hang")), {**KEYS, **MORE_KEYS})
    with (
        virtual_time() as clock,
        closing(ModelTarget(application, clock, 1)) as target,
        mock.patch.object(key_search, "RANDOM_DEVIATIONS", 0),
    ):
        campaign = Campaign(target, Plan(1, ("keys",), seconds=300, known=Known(known)), folder)
        campaign.progress.started = clock.now
        campaign.run()
        return Report.of(campaign)


@pytest.mark.parametrize("listed", [["role"], ["zone"], ["role", "zone"], ["url"]])
def test_campaign_only_fails_for_keys_that_are_not_listed_as_known(listed: list[str], tmp_path: Path) -> None:
    titles = {key: caused_by(Deviation(key)).title for key in ("role", "zone", "url")}
    report = run([titles[key] for key in listed], tmp_path)
    outcomes = sorted((finding.title, finding.fails) for finding in report.findings)
    assert outcomes == [(titles[key], key not in listed) for key in ("role", "zone")]
    assert report.unmet == [titles[key] for key in listed if key == "url"]
    assert sorted(map(str, tmp_path.iterdir())) == sorted(finding.folder for finding in report.findings)


@pytest.mark.parametrize("pattern", ['* (key "role")', "no * (key *)", 'The node * (key "role")'])
def test_wildcard_before_a_key_does_not_match_the_subject_of_a_finding(pattern: str) -> None:
    known = Known.of(pattern)
    assert not known.has(HANG)
    assert known.unmet([HANG]) == [pattern]
    explained = caused_by(Deviation("role"))
    for finding in (explained, replace(explained, subject="", unfinished=True)):
        assert not accepts(known, finding), finding.title
        assert unmet_by(known, [finding]) == [pattern]
