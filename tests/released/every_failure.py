# SPDX-License-Identifier: GPL-2.0-or-later
"""One finding for every kind of failure, and the names by which users' files and CI systems identify it.

Running this file writes the samples in ``failures/``, using whichever scapy_chitchat is on the path.
"""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

from scapy_chitchat.fuzz import CampaignFinding, Context, Known, Report
from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.failures.crate_bugs import TOO_LARGE
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.failures.titles import with_reason
from scapy_chitchat.fuzz.findings.finding import folder_name
from scapy_chitchat.fuzz.log import find_panic
from scapy_chitchat.fuzz.reports.junit import as_junit
from scapy_chitchat.fuzz.reports.report import ReportedFinding
from scapy_chitchat.fuzz.reports.sarif import as_sarif
from scapy_chitchat.fuzz.strategies.keys import Deviation
from scapy_chitchat.fuzz.targets.classifier import _exit, panic_failure

SAMPLES = Path(__file__).with_name("failures")
MATCHES = "# matches: "
"""In the sample ``--known`` file, this comment lists the findings that the entries below it match."""

LIVES = ("returns", "restarts", "twin", "node-name", "gossip-address")
"""The subjects of findings that are about a member's life cycle rather than one of its keys."""


def _panic_at(place: str, message: str) -> Failure:
    log = f"thread 'main' panicked at {place}:9:\n{message}\n"
    return panic_failure(find_panic(log), log, answered=False)


def _finding(failure: Failure, **fields: object) -> CampaignFinding:
    return CampaignFinding(
        group=failure.group,
        symptom=failure.symptom,
        strategy="order",
        seed=1,
        first_case=0,
        to="127.0.0.1:7280",
        spawn="",
        cluster_id="c",
        receiver=Context().receiver,
        kind=failure.kind,
        by_design=failure.by_design,
        path=failure.path,
        **fields,
    )


def findings() -> dict[str, CampaignFinding]:
    """Return a finding for each catalogue entry, each kind of panic and exit, and each subject, by a short name."""
    silence, spreads = catalogue.SILENCE, catalogue.SPREADS_PANIC
    failures = {name: failure for name, failure in vars(catalogue).items() if isinstance(failure, Failure)}
    failures |= {
        "too-large": replace(silence, symptom=with_reason(silence.symptom, TOO_LARGE)),
        "neighbour-panic": replace(spreads, symptom=with_reason(spreads.symptom, "src/b.rs:3")),
        "panic": _panic_at("src/main.rs:27", "invalid address: [x]"),
        "crate-panic": _panic_at("/cargo/registry/src/index/chitchat-0.13.0/src/state.rs:237", "assertion failed"),
        "exit": _exit(7, ""),
        "exit-error": _exit(1, "Error: shard 12 is missing: x"),
        "signal": _exit(-11, ""),
        "stack-overflow": _exit(-11, "thread 'main' has overflowed its stack"),
        "allocation": _exit(-11, "memory allocation of 99 bytes failed"),
    }
    by_name = {name: _finding(failure) for name, failure in failures.items()}
    by_name["cause-unknown"] = _finding(_panic_at("src/roles.rs:5", "no role"), deviations={"a": ""})
    subjects = {"key": Deviation("shard-12"), **{life: Deviation(life=life) for life in LIVES}}
    for code, (name, deviation) in enumerate(subjects.items(), 20):
        by_name[f"subject-{name}"] = _finding(_exit(code, ""), subject=deviation.subject)
    return by_name


def names_of(finding: CampaignFinding) -> dict[str, object]:
    """Return everything that identifies a finding outside scapy-chitchat."""
    report = Report("", "", "", 1, 0, 0, 0.0, 0.0, {}, 0, [ReportedFinding.of(finding)], {}, [], "")
    return {
        "group": finding.group,
        "title": finding.title,
        "folder": folder_name(1, finding),
        "junit": ElementTree.fromstring(as_junit(report)).find(".//testcase").attrib,
        "sarif": json.loads(as_sarif(report))["runs"][0]["results"][0]["partialFingerprints"],
    }


def matched_by(known: Known, by_name: dict[str, CampaignFinding]) -> list[str]:
    """Return the names of the findings that ``known`` accepts."""
    return [name for name, finding in by_name.items() if known.has(finding.group, finding.symptom, finding.release)]


def _entries(finding: CampaignFinding) -> Iterator[str]:
    """Yield the ways to list a finding: by group, by title, by the start or end of its title, and by panic message."""
    title = finding.title.removesuffix(f" ({finding.subject})")
    sentence = title.removesuffix(" (cause unknown)")
    first, *words = sentence.split()
    yield from (finding.group, title, f"{sentence[:-1]}*", f"{first} *{' '.join(words[-4:])}")
    if finding.symptom.startswith("panicked: "):
        yield from (finding.symptom, f"{finding.group} {finding.symptom[:-3]}*")


def write_samples() -> None:
    all_findings = findings()
    by_matches: dict[str, list[str]] = {}
    entries_of_findings = (entry for finding in all_findings.values() for entry in _entries(finding))
    for entry in dict.fromkeys(["crate", *entries_of_findings]):
        matches = " ".join(matched_by(Known([entry]), all_findings))
        by_matches.setdefault(matches, []).append(entry)
    blocks = ("\n".join([MATCHES + matches, *entries, ""]) for matches, entries in by_matches.items())
    names = {name: names_of(finding) for name, finding in all_findings.items()}
    SAMPLES.mkdir(exist_ok=True)
    (SAMPLES / "known.txt").write_text("\n".join(blocks), "utf-8")
    (SAMPLES / "names.json").write_text(json.dumps(names, indent=2) + "\n", "utf-8")


if __name__ == "__main__":
    write_samples()
