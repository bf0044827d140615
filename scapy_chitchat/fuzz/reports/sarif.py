# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes a campaign's result as SARIF 2.1.0, which code hosts display next to the code.

A panic is reported at its source line. GitHub needs a path for every result, and opens a new alert whenever the path
changes, so all other findings get the constant path NO_FILE.
"""

import hashlib
import re
from pathlib import Path
from urllib.parse import quote

from scapy_chitchat.fuzz.failures.titles import with_subject
from scapy_chitchat.fuzz.reports.report import Report, ReportedFinding, describe_finding
from scapy_chitchat.records.base import JsonObject
from scapy_chitchat.util.file_formats import indented_json
from scapy_chitchat.util.text import printable

SCHEMA = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json"
"""The JSON schema of the format."""

RULES = {
    "panic": "A message makes a node panic.",
    "exit": "A message makes a node exit.",
    "silence": "A message makes a node stop answering.",
    "poisoned": "A message changes state that only its owner should be able to change.",
    "immortal": "A message keeps a dead member alive.",
    "amnesia": "A message makes a node drop keys that their owner still has.",
    "stuck": "A message permanently blocks updates from a member.",
    "growth": "A message makes a node use a lot of memory.",
    "slow": "A message makes a node use a lot of CPU time.",
    "amplification": "A message triggers a response many times its own size.",
    "check": "The application stops working after it receives certain messages.",
}
"""A sentence for each kind of finding."""

HELP = (
    "Each result points to a folder with the messages that trigger it. See README.txt there to reproduce it. "
    "To accept a finding, add its title to the file that you pass to scapy-chitchat fuzz run --known."
)
"""The advice that GitHub shows below each alert."""

NO_FILE = "no-source-file"
"""The path of the findings that have no line of source code."""


def as_sarif(report: Report) -> bytes:
    """Return the report as SARIF. Findings that do not fail the run are notes, and known ones are also suppressed."""
    ids = list(RULES)
    driver = {"name": "scapy-chitchat", "semanticVersion": report.version, "rules": [_rule(name) for name in ids]}
    invocation: JsonObject = {"executionSuccessful": not report.trouble}
    if report.trouble:
        invocation["toolExecutionNotifications"] = [{"level": "error", "message": _message(printable(report.trouble))}]
    run = {
        "tool": {"driver": driver},
        "invocations": [invocation],
        "results": [_result(finding, ids.index(finding.kind), report.spawn) for finding in report.findings],
    }
    log = {"$schema": SCHEMA, "version": "2.1.0", "runs": [run]}
    return indented_json(log)


def _message(text: str) -> JsonObject:
    """Return a string as a SARIF message. Braces are doubled, because single ones are placeholders (SARIF 3.11.5)."""
    return {"text": text.replace("{", "{{").replace("}", "}}")}


def _rule(kind: str) -> JsonObject:
    return {
        "id": kind,
        "name": kind.capitalize(),
        "shortDescription": _message(RULES[kind]),
        "fullDescription": _message(f"{RULES[kind]} The fuzzer saw this in a running chitchat node."),
        "help": _message(HELP),
    }


def _result(finding: ReportedFinding, rule: int, spawn: str) -> JsonObject:
    identity = with_subject(finding.group, finding.subject)
    fingerprints = {"group/v1": identity}
    path = _path_in_repository(finding, spawn)
    if not path:
        path = _other_path(finding)
        # GitHub identifies an alert by this hash. For a file of the repository, its upload action computes a better
        # one, which stays the same if the line moves.
        fingerprints["primaryLocationLineHash"] = hashlib.sha256(identity.encode()).hexdigest()[:16]
    location = {"artifactLocation": {"uri": quote(path)}, "region": {"startLine": finding.line or 1}}
    return {
        "ruleId": finding.kind,
        "ruleIndex": rule,
        "level": "error" if finding.fails else "note",  # GitHub ignores suppressions
        "message": _message(describe_finding(finding, has_command=bool(spawn))),
        "locations": [{"physicalLocation": location}],
        "partialFingerprints": fingerprints,
        "suppressions": [{"kind": "external", "justification": "known"}] if finding.known else [],
    }


def _path_in_repository(finding: ReportedFinding, spawn: str) -> str:
    """Return a panic's source file relative to the root of the user's repository, or "" if it isn't in there.

    Cargo logs paths relative to the workspace, which we don't know. So we try every folder above the paths in the
    ``spawn`` command, and then the current folder and its parents.
    """
    if not finding.file or finding.crate_version:
        return ""
    here = Path.cwd()
    root = next((folder for folder in (here, *here.parents) if (folder / ".git").exists()), here)
    command_paths = [here / word.strip("'\"") for word in re.split(r"[\s=]+", spawn) if "/" in word]
    above_command = [*path.parents for path in command_paths]
    for workspace in (*above_command, here, *here.parents):
        source = (workspace / finding.path).resolve()
        if source.is_file() and source.is_relative_to(root):
            return source.relative_to(root).as_posix()
    return ""


def _other_path(finding: ReportedFinding) -> str:
    """Return the path of a finding outside the repository. It is the same in every run, and on every machine."""
    if not finding.file:
        return NO_FILE
    if finding.path and not finding.path.startswith("/"):
        return finding.path
    crate = "-".join(filter(None, (finding.crate, finding.crate_version)))
    return "/".join(filter(None, (crate, finding.file)))
