# SPDX-License-Identifier: GPL-2.0-or-later
"""What a test suite gets of a campaign: exit codes, known findings, JSON, JUnit's XML and SARIF."""

from __future__ import annotations

import json
import sys
from contextlib import closing
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from scapy_chitchat.cli.commands.fuzz.options import RetryOptions
from scapy_chitchat.cli.commands.fuzz.summary import _about_finding
from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, write_finding
from scapy_chitchat.fuzz.findings.known import Known
from scapy_chitchat.fuzz.reports.junit import as_junit
from scapy_chitchat.fuzz.reports.report import Report, ReportedFinding, SourceLine, source_of
from scapy_chitchat.fuzz.reports.sarif import NO_FILE, as_sarif
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.fuzz.strategies.keys import PLAIN, MadeUpMember, joining_of
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.workflows.campaign import Campaign, Plan
from tests.support.commands import run
from tests.support.fuzzing import CONTEXT, FAKE_NODE_SCRIPT
from tests.support.peers import free_port

PANIC = "chitchat-0.13.0/src/state.rs:237"


def a_finding(group: str, **more: Any) -> CampaignFinding:
    plain = dict.fromkeys(("symptom", "to", "spawn", "cluster_id"), "127.0.0.1:1")
    fields: dict[str, Any] = {**plain, "strategy": "order", "seed": 1, "first_case": 0, "receiver": CONTEXT.receiver}
    return CampaignFinding(group=group, **{**fields, "folder": "findings/01-x", **more})


@pytest.fixture
def report(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Report:
    """A finding of each sort, and a strategy without any."""
    monkeypatch.chdir(tmp_path)
    target = Target(("127.0.0.1", 9))
    campaign = Campaign(target, Plan(known=Known(["chitchat-*/src/delta.rs:*", "mended"])), tmp_path)
    target.close()
    campaign.progress.by_strategy = {"order": 5, "limit": 6}
    campaign.progress.findings = [
        a_finding(PANIC, kind="panic", symptom="panicked: \x1b\0 <&>", stderr="one\x1b\ntwo"),
        a_finding("chitchat-0.13.0/src/delta.rs:1", kind="panic", known=True),
        a_finding("anybody does it", kind="poisoned", by_design=True),
        a_finding("no longer answers a Syn", kind="silence"),
    ]
    return Report.of(campaign, "nothing answers")


def test_source_of_splits_a_group_into_crate_version_file_and_line() -> None:
    assert source_of(PANIC) == SourceLine("chitchat", "0.13.0", "src/state.rs", 237)
    assert source_of("tokio-1.2.3-rc.1/src/a/b.rs:1") == SourceLine("tokio", "1.2.3-rc.1", "src/a/b.rs", 1)
    assert source_of("my-node/src/main.rs:2") == SourceLine("my-node", "", "src/main.rs", 2)
    assert source_of("no longer answers a Syn") is None


def test_known_file_allows_comments_blank_lines_and_wildcards() -> None:
    known = Known.of(f"# mended in 0.14\n\n  {PANIC}  \nchitchat-*/src/delta.rs:*\nsays [so]\n")
    assert [known.has(group) for group in (PANIC, "chitchat-0.9.0/src/delta.rs:3", "says [so]")] == [True] * 3
    assert not known.has(f"{PANIC}8")
    assert known.unmet([PANIC]) == ["chitchat-*/src/delta.rs:*", "says [so]"]


def test_known_file_may_have_spreadsheet_quotes_and_separators() -> None:
    text = f'"# mended, in our fork";\r\n{PANIC};;\r\n;;\r\n"says ""so"", there too",\r\n'
    assert Known.of(text).patterns == (PANIC, 'says "so", there too')


def test_report_marks_only_new_findings_as_failing(report: Report) -> None:
    assert [finding.fails for finding in report.findings] == [True, False, False, True]
    first = report.findings[0]
    assert (first.crate, first.crate_version, first.file, first.line) == ("chitchat", "0.13.0", "src/state.rs", 237)
    assert report.unmet == ["mended"]


def test_junit_has_a_test_per_finding_and_per_strategy_without_findings(report: Report) -> None:
    suites = ElementTree.fromstring(as_junit(report))
    assert "skipped" not in suites.attrib, "Jenkins' xUnit plugin refuses it"
    suite = suites[0]
    outcomes = {case.attrib["name"]: [part.tag for part in case] for case in suite}
    assert outcomes == {
        "no finding": [],
        f"The node panics at {PANIC}": ["failure", "system-err"],
        "The node panics at chitchat-0.13.0/src/delta.rs:1": ["skipped"],
        "anybody does it": ["skipped"],
        "The node no longer answers a Syn": ["failure"],
        "answers": ["error"],
    }
    counts = {name: suite.attrib[name] for name in ("tests", "failures", "errors", "skipped")}
    assert counts == {"tests": "6", "failures": "2", "errors": "1", "skipped": "2"}


@pytest.mark.parametrize(
    ("spawn", "why", "option"), [("node", "ran out of time", "--trust"), ("", "needs --spawn", "--spawn")]
)
def test_untried_finding_is_marked_unconfirmed_in_every_report(
    report: Report, tmp_path: Path, spawn: str, why: str, option: str
):
    finding = a_finding("x", spawn=spawn)
    finding.tries = finding.reproduced = 0
    write_finding(finding, tmp_path)
    report.findings, report.spawn = [ReportedFinding.of(finding)], spawn
    assert (report.findings[0].unconfirmed, report.findings[0].fails) == (True, True)
    assert b"unconfirmed" in as_sarif(report)
    for text in (
        (tmp_path / "README.txt").read_text("utf-8"),
        as_junit(report).decode(),
        " ".join(_about_finding(1, finding)),
    ):
        assert f"unconfirmed: not tried on a fresh node ({why})" in text
        assert f"scapy-chitchat fuzz minimize {option}" in text
        assert "0 of 0" not in text


def test_sarif_has_a_file_and_a_line_for_each_finding(report: Report) -> None:
    (sarif_run,) = json.loads(as_sarif(report))["runs"]
    rules = [rule["id"] for rule in sarif_run["tool"]["driver"]["rules"]]
    places = []
    for result in sarif_run["results"]:
        assert rules[result["ruleIndex"]] == result["ruleId"]
        (location,) = result["locations"]
        where = location["physicalLocation"]
        places.append((where["artifactLocation"]["uri"], where["region"]["startLine"], result["level"]))
    assert places == [
        ("chitchat-0.13.0/src/state.rs", 237, "error"),
        ("chitchat-0.13.0/src/delta.rs", 1, "note"),
        (NO_FILE, 1, "note"),
        (NO_FILE, 1, "error"),
    ]
    assert [len(result["suppressions"]) for result in sarif_run["results"]] == [0, 1, 0, 0]
    for rule in sarif_run["tool"]["driver"]["rules"]:
        assert all(rule[name]["text"] for name in ("shortDescription", "fullDescription", "help"))


def sarif_results(report: Report, *findings: CampaignFinding) -> list[dict[str, Any]]:
    report.findings = [ReportedFinding.of(finding) for finding in findings]
    return json.loads(as_sarif(report))["runs"][0]["results"]


def test_sarif_fingerprint_is_stable_across_runs_and_differs_by_subject(report: Report) -> None:
    first, again, other = sarif_results(
        report,
        a_finding("fails its check", folder="findings/1/01-x", subject="key a"),
        a_finding("fails its check", folder="findings/2/03-x", subject="key a", seed=2),
        a_finding("fails its check", subject="key b"),
    )
    assert first["locations"] == again["locations"]
    hashes = [result["partialFingerprints"]["primaryLocationLineHash"] for result in (first, again, other)]
    assert hashes[0] == hashes[1] != hashes[2]


def test_sarif_leaves_the_line_hash_to_github_for_a_repository_file(report: Report, tmp_path: Path) -> None:
    (tmp_path / "main.rs").touch()
    (result,) = sarif_results(report, a_finding("main.rs:2", kind="panic", path="main.rs"))
    assert result["partialFingerprints"] == {"group/v1": "main.rs:2"}


def test_sarif_locates_a_standard_library_panic_at_its_caller(report: Report) -> None:
    log = "panicked at library/std/src/time.rs:7:1:\noverflow\n   at /cargo/timer-1.0.0/src/lib.rs:3:1\n"
    (result,) = sarif_results(report, a_finding("std/src/time.rs:7", kind="panic", stderr=log))
    assert result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"] == "timer-1.0.0/src/lib.rs"
    assert "called at /cargo/timer-1.0.0/src/lib.rs:3" in result["message"]["text"]


def test_junit_and_sarif_texts_include_the_panic_and_its_cause(report: Report) -> None:
    more = {"symptom": "panicked: Error { kind: Empty }", "deviations": {"m": 'the key "port" = ""'}}
    (joining,) = joining_of([MadeUpMember(FAKE_NODES[0], {"port": ""}, PLAIN)])
    finding = a_finding("src/main.rs:2", kind="panic", messages=(joining,), reproduced=5, tries=5, **more)
    (result,) = sarif_results(report, finding)
    text = ElementTree.fromstring(as_junit(report)).findtext(".//failure", "")
    assert text.splitlines() == [
        'The node panics at src/main.rs:2: panicked: Error { kind: Empty }; cause: the key "port" = ""',
        f"1 message, {len(joining)} bytes; reproduced 5 of 5; seen 1 time",
        "found by the order strategy; the case is in findings/01-x",
        "reproduce it with: scapy-chitchat fuzz reproduce --trust findings/01-x",
    ]
    assert result["message"]["text"] == text.replace("{ kind: Empty }", "{{ kind: Empty }}")


def test_junit_says_why_a_test_was_skipped_or_had_an_error(report: Report) -> None:
    suites = ElementTree.fromstring(as_junit(report))
    assert [(skipped.text or "").splitlines()[1] for skipped in suites.iter("skipped")] == [
        "known, so it does not fail the run",
        "allowed by the protocol, so it does not fail the run",
    ]
    assert suites.findtext(".//error") == "nothing answers"
    assert "--known crate" in suites.findtext(".//failure", "")


def test_retry_against_a_running_node_needs_no_trust(tmp_path: Path) -> None:
    write_finding(a_finding("x", spawn="node"), tmp_path)
    options = RetryOptions(to="127.0.0.1:7280")
    with closing(options.target(options.read(tmp_path))) as target:
        assert not target.command
    write_finding(a_finding("x", spawn="node", check="curl"), tmp_path)
    with pytest.raises(WrongUsage, match=r"--check \S\S to skip it"):
        options.read(tmp_path)
    options = RetryOptions(to="127.0.0.1:7280", check="")
    with closing(options.target(options.read(tmp_path))) as target:
        assert not target.check


@pytest.mark.parametrize("known", ["", "ended with exit code *\n", "something else\n"])
@pytest.mark.long
def test_run_exits_1_for_a_new_finding_and_0_for_a_known_one(tmp_path: Path, known: str) -> None:
    fake, listed, port = tmp_path / "fake.py", tmp_path / "known.txt", free_port()
    fake.write_text(FAKE_NODE_SCRIPT)
    listed.write_text(known)
    spawn = f"{sys.executable} {fake} {port} exit"
    to = ("--to", f"127.0.0.1:{port}", "--spawn", spawn, "--cluster-id", "c", "-o", tmp_path / "found")
    options = ("--strategy", "order", "--time", "8", "--stop-on-first", "--json", "--known", listed)
    done = run("fuzz", "run", *to, *options, "--junit", tmp_path / "a.xml", "--sarif", tmp_path / "a.sarif")
    is_known = known.startswith("ended")
    assert done.returncode == (0 if is_known else 1), done.stderr
    (finding,) = json.loads(done.stdout)["findings"]
    assert finding["group"] == "ended with exit code 7"
    assert bool(finding["tries"]) is not is_known, "what is known is not narrowed"
    assert ElementTree.parse(tmp_path / "a.xml")
    assert json.loads((tmp_path / "a.sarif").read_bytes())["version"] == "2.1.0"


@pytest.mark.long
def test_stored_spawn_command_only_runs_with_trust(tmp_path: Path) -> None:
    met = tmp_path / "met"
    write_finding(a_finding("x", to="127.0.0.1:9", spawn=f"touch {met}"), tmp_path / "sent")
    for command in ("reproduce", "minimize"):
        done = run("fuzz", command, tmp_path / "sent")
        assert (done.returncode, done.stderr.count("\n")) == (2, 1)
        assert f"would run the command: touch {met}" in done.stderr
    assert not met.exists()
    run("fuzz", "reproduce", tmp_path / "sent", "--trust", "--patience", "0.1")
    assert met.exists()


@pytest.mark.long
def test_run_exits_3_for_a_missing_target_and_2_for_a_missing_file(tmp_path: Path) -> None:
    to = ("run", "--to", f"127.0.0.1:{free_port()}", "-o", tmp_path / "found", "--time", "1", "--patience", "0.2")
    assert run("fuzz", *to).returncode == 3
    assert run("fuzz", *to, "--spawn", "false").returncode == 3
    for wrong in ("--known", "--capture", "--junit"):
        done = run("fuzz", *to, wrong, tmp_path / "no" / "file")
        assert (done.returncode, done.stderr.count("\n")) == (2, 1), done.stderr
    assert run("fuzz", "reproduce", tmp_path).returncode == 2
    assert not list((tmp_path / "found").iterdir()), "a run without findings leaves no folder"


@pytest.mark.parametrize(("deviations", "messages", "heartbeats"), [({}, 3, 0), ({"a": "a member joins"}, 1, 2)])
def test_junit_and_sarif_count_heartbeats_separately_from_messages(
    report: Report, deviations: dict[str, str], messages: int, heartbeats: int
) -> None:
    joining = joining_of([MadeUpMember(FAKE_NODES[0], {"key": "value"}, PLAIN)])
    heartbeat = heartbeat_message(FAKE_NODES[:1], 2)
    case = (*joining, heartbeat, Pause(300), heartbeat, Pause(300))
    finding = a_finding(PANIC, kind="panic", messages=case, deviations=deviations)
    reported = ReportedFinding.of(finding)
    report.findings = [reported]
    assert (reported.messages, reported.heartbeats) == (messages, heartbeats)
    assert reported.extent == finding.extent
    assert finding.extent in as_junit(report).decode()
    assert finding.extent in as_sarif(report).decode()
