# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the result of a campaign as SARIF 2.1.0, which code hosts show beside the code.

A panic is at its line of source code. Code hosts need a file for every result, so any other finding is at
the README of its folder.
"""

from __future__ import annotations

import re
from pathlib import Path
from urllib.parse import quote

import msgspec

from scapy_chitchat.fuzz.report import Report, ReportedFinding
from scapy_chitchat.fuzz.titles import with_subject
from scapy_chitchat.net.text import one_line, printable
from scapy_chitchat.records.base import JsonObject

SCHEMA = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json"
"""The JSON schema of the format."""

RULES = {
    "panic": "A message makes a node panic.",
    "exit": "A message ends a node.",
    "silence": "A message makes a node stop answering.",
    "poisoned": "A message changes what only its owner may change.",
    "immortal": "A message keeps a dead member alive.",
    "amnesia": "A message makes a node drop keys that their owner still has.",
    "stuck": "After a message a member can never be updated again.",
    "growth": "A message makes a node use much memory.",
    "slow": "A message makes a node use much CPU time.",
    "amplification": "A message is answered with many times its size.",
    "check": "After some messages, the application no longer works.",
}
"""A sentence for each kind of finding."""


def as_sarif(report: Report) -> bytes:
    """Return the report as SARIF. Known findings are suppressed, and those that the protocol allows are notes."""
    ids = list(RULES)
    driver = {
        "name": "scapy-chitchat",
        "semanticVersion": report.version,
        "rules": [
            {"id": name, "name": name.capitalize(), "shortDescription": {"text": text}} for name, text in RULES.items()
        ],
    }
    invocation: JsonObject = {"executionSuccessful": not report.trouble}
    if report.trouble:
        invocation["toolExecutionNotifications"] = [{"level": "error", "message": {"text": printable(report.trouble)}}]
    run = {
        "tool": {"driver": driver},
        "invocations": [invocation],
        "results": [_result(finding, ids.index(finding.kind), report.spawn) for finding in report.findings],
    }
    log = {"$schema": SCHEMA, "version": "2.1.0", "runs": [run]}
    return msgspec.json.format(msgspec.json.encode(log), indent=2) + b"\n"


def _result(finding: ReportedFinding, rule: int, spawn: str) -> JsonObject:
    what = one_line(": ".join(filter(None, (finding.title, finding.details))))
    how = f"Found by strategy {finding.strategy}; the case is in {one_line(finding.folder)}."
    if finding.unconfirmed:
        how += " It is unconfirmed: fuzz minimize tries it on a fresh node."
    result: JsonObject = {
        "ruleId": finding.kind,
        "ruleIndex": rule,
        "level": "note" if finding.by_design else "error",
        "message": {"text": f"{what}. {how}"},
        "locations": [{"physicalLocation": _location(finding, spawn)}],
        "partialFingerprints": {"group/v1": with_subject(finding.group, finding.subject)},
    }
    if finding.known:
        result["suppressions"] = [{"kind": "external", "justification": "known"}]
    return result


def _source_path(finding: ReportedFinding, spawn: str) -> str:
    """Return the source file of a panic, relative to the root of the user's repository if it is in there.

    Cargo logs such a file relative to its workspace. That is this folder, or one above a file in the command ``spawn``.
    """
    here = Path.cwd()
    root = next((folder for folder in (here, *here.parents) if (folder / ".git").exists()), here)
    named = [here / word.strip("'\"") for word in re.split(r"[\s=]+", spawn) if "/" in word]
    for workspace in (*(folder for path in named for folder in path.parents), here, *here.parents):
        source = (workspace / finding.path).resolve()
        if source.is_file() and source.is_relative_to(root) and not finding.crate_version:
            return source.relative_to(root).as_posix()
    is_relative = finding.path and not finding.path.startswith("/")
    return finding.path if is_relative else finding.group.rpartition(":")[0]


def _location(finding: ReportedFinding, spawn: str) -> JsonObject:
    """Return where SARIF shows a finding: at its line of source code, or else at the README of its folder."""
    if finding.file:
        uri, line = quote(_source_path(finding, spawn)), finding.line
    else:
        readme = Path(finding.folder, "README.txt").resolve()
        here = Path.cwd()
        uri = quote(readme.relative_to(here).as_posix()) if readme.is_relative_to(here) else readme.as_uri()
        line = 1
    return {"artifactLocation": {"uri": uri}, "region": {"startLine": line}}
