# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the result of a campaign as JUnit XML, which continuous integration shows as tests.

Each strategy that found nothing is a passed test. Each finding is a failed test, or a skipped one if the run does not
fail because of it. GitLab shows only an element's text, so the text repeats the attribute ``message``.
"""

from xml.etree import ElementTree

from scapy_chitchat.fuzz.reports.report import Report, ReportedFinding, describe_finding, why_accepted
from scapy_chitchat.util.text import one_line, printable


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
        trouble = printable(report.trouble)
        ElementTree.SubElement(case, "error", {"message": trouble}).text = trouble
    ElementTree.indent(suites)
    xml: bytes = ElementTree.tostring(suites, encoding="utf-8", xml_declaration=True)
    return xml + b"\n"


def _case(suite: ElementTree.Element, strategy: str, name: str) -> ElementTree.Element:
    return ElementTree.SubElement(suite, "testcase", {"classname": f"fuzz.{strategy}", "name": name})


def _add_finding(suite: ElementTree.Element, finding: ReportedFinding, *, has_command: bool) -> None:
    case = _case(suite, finding.strategy, printable(finding.title))
    symptom = one_line(finding.details or finding.title)
    text = describe_finding(finding, has_command=has_command)
    if not finding.fails:
        ElementTree.SubElement(case, "skipped", {"message": f"{why_accepted(finding)}: {symptom}"}).text = text
        return
    ElementTree.SubElement(case, "failure", {"type": finding.kind, "message": symptom}).text = text
    if finding.stderr:
        ElementTree.SubElement(case, "system-err").text = "\n".join(map(printable, finding.stderr.splitlines()))
