# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the result of a campaign as JUnit XML, which continuous integration shows as tests.

Each strategy that found nothing is a passed test. Each finding is a failed test, or a skipped one if the run does not
fail because of it.
"""

from __future__ import annotations

from xml.etree import ElementTree

from scapy_chitchat.fuzz.finding import minimize_command, repetitions
from scapy_chitchat.fuzz.report import Report, ReportedFinding
from scapy_chitchat.net import shell
from scapy_chitchat.net.text import one_line, printable


def as_junit(report: Report) -> bytes:
    """Return the report of a campaign as JUnit XML."""
    strategies_with_findings = {finding.strategy for finding in report.findings}
    passed = [name for name in report.by_strategy if name not in strategies_with_findings]
    failures = sum(finding.fails for finding in report.findings)
    counts = {
        "tests": len(passed) + len(report.findings) + bool(report.trouble),
        "failures": failures,
        "errors": int(bool(report.trouble)),
        "skipped": len(report.findings) - failures,
    }
    attributes = {name: str(count) for name, count in counts.items()}
    # the schema of Jenkins' xUnit plugin allows no "skipped" here
    suites = ElementTree.Element("testsuites", {name: count for name, count in attributes.items() if name != "skipped"})
    suite = ElementTree.SubElement(
        suites, "testsuite", {"name": "scapy-chitchat fuzz", "time": f"{report.seconds:.3f}", **attributes}
    )
    for name in passed:
        _case(suite, name, "no finding")
    for finding in report.findings:
        _add_finding(suite, finding, has_command=bool(report.spawn))
    if report.trouble:
        case = _case(suite, "target", "answers")
        ElementTree.SubElement(case, "error", {"message": printable(report.trouble)})
    ElementTree.indent(suites)
    xml: bytes = ElementTree.tostring(suites, encoding="utf-8", xml_declaration=True)
    return xml + b"\n"


def _case(suite: ElementTree.Element, strategy: str, name: str) -> ElementTree.Element:
    return ElementTree.SubElement(suite, "testcase", {"classname": f"fuzz.{strategy}", "name": name})


def _add_finding(suite: ElementTree.Element, finding: ReportedFinding, *, has_command: bool) -> None:
    case = _case(suite, finding.strategy, printable(finding.title))
    symptom = one_line(finding.details or finding.title)
    if not finding.fails:
        why = "known" if finding.known else "allowed by the protocol"
        ElementTree.SubElement(case, "skipped", {"message": f"{why}: {symptom}"})
        return
    failure = ElementTree.SubElement(case, "failure", {"type": finding.kind, "message": symptom})
    tried = repetitions(finding.reproduced, finding.tries, has_command=has_command)
    command = f"scapy-chitchat fuzz reproduce --trust {one_line(shell.quote(finding.folder))}"
    if finding.unconfirmed:
        command = one_line(minimize_command(finding.folder, has_command=has_command))
    failure.text = f"{tried}, {finding.messages} messages of {finding.bytes} bytes\n{command}"
    if finding.stderr:
        ElementTree.SubElement(case, "system-err").text = "\n".join(map(printable, finding.stderr.splitlines()))
