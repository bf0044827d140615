# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the quick tests of the core, and says what they skipped. This is the last step of ``.ci/run core``.

    python -m tools.core_tests

The ``core`` extra doesn't include pytest-xdist, so each package gets a pytest process of its own instead.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from tests.support import ROOT

PROTOCOL_TESTS = (
    *("tests/test_python_reference.py", "tests/test_reference.py", "tests/test_docs.py"),
    *("tests/test_findings_everywhere.py", "tests/test_scapy_internals.py", "tests/released/test_pickles.py"),
    *("tests/recipe", "tests/tools/test_codec.py", "tests/tools/test_verdicts.py"),
    *("tests/fuzz/strategies", "tests/fuzz/test_sweep.py", "tests/cli/commands/test_replay.py"),
)
"""The tests outside the core that a protocol change can break, because they depend on which fields and types exist."""

REMINDER_TESTS = ("tests/diagnosis/test_declared_versions.py", "tests/export/test_declared_columns.py")
"""The tests outside the core that are meant to fail after a protocol change, and say what is left to do by hand."""

PROTOCOL = "protocol tests outside the core"

PACKAGES = ("wire", "wireshark", "capture", PROTOCOL, "replay", "integration", "records", "util", "net")
"""The core packages, and the two that they build on. The slowest come first, so that no CPU is left idle at the end."""


@dataclass(frozen=True)
class Result:
    """How the tests of one package went."""

    package: str
    passed: bool
    output: str
    skip_reasons: list[str]

    @property
    def title(self) -> str:
        return PROTOCOL if self.package == PROTOCOL else f"tests/{self.package}"


def run_package(package: str, *, collect_only: bool) -> Result:
    """Run the quick tests of a package in a subprocess."""
    environment = dict(os.environ)
    # With CI set, a skipped test would count as a failure.
    environment.pop("CI", None)
    # tests/support/peers.py uses these to give each process its own share of the ports.
    environment["PYTEST_XDIST_WORKER"] = f"gw{PACKAGES.index(package)}"
    environment["PYTEST_XDIST_WORKER_COUNT"] = str(len(PACKAGES))

    with tempfile.TemporaryDirectory() as folder:
        report = Path(folder, "report.xml")
        paths = [*PROTOCOL_TESTS, *REMINDER_TESTS] if package == PROTOCOL else [f"tests/{package}"]
        command = [sys.executable, "-m", "pytest", "-q", "-rfE", f"--junitxml={report}", *paths]
        if collect_only:
            command.append("--collect-only")
        process = subprocess.run(
            command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
        )
        output = process.stdout.strip()
        if not report.exists():
            return Result(package, passed=False, output=f"{output}\npytest stopped early", skip_reasons=[])
        return Result(package, process.returncode == 0, output, read_skip_reasons(report))


def read_skip_reasons(report: Path) -> list[str]:
    """Return the reason for each skip in a JUnit report. If a whole file was skipped, the reason names it."""
    reasons = []
    for case in ElementTree.parse(report).iter("testcase"):
        skip = case.find("skipped")
        if skip is None:
            continue
        if skip.get("type") == "pytest.skip":
            reasons.append(skip.attrib["message"])
        elif skip.get("message") == "collection skipped":
            library = (skip.text or "").partition("could not import '")[2].partition("'")[0]
            why = f"the {library} library is not installed" if library else skip.text
            reasons.append(f"all of {case.attrib['name'].replace('.', '/')}.py: {why}")
    return reasons


def print_result(result: Result) -> None:
    """Print pytest's summary line, or all of its output if something failed."""
    if not result.passed:
        print(result.output)
    summary = result.output.rpartition("\n")[2]
    print(f"{result.title}: {summary}", flush=True)


def print_skips(results: list[Result]) -> None:
    skips = Counter(reason for result in results for reason in result.skip_reasons)
    if skips:
        print("\nSkipped on this machine:")
    for reason, count in skips.most_common():
        print(f"{count:5}  {reason}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--collect-only", action="store_true", help="load the tests without running them")
    collect_only = parser.parse_args().collect_only

    results = []
    pool = ThreadPoolExecutor(os.cpu_count())
    try:
        runs = [pool.submit(run_package, package, collect_only=collect_only) for package in PACKAGES]
        for run in as_completed(runs):
            results.append(run.result())
            print_result(results[-1])
    except KeyboardInterrupt:
        return 130
    finally:
        pool.shutdown(cancel_futures=True)

    print_skips(results)
    failed = [result.title for result in results if not result.passed]
    if failed:
        print(f"\nTests failed in {', '.join(failed)}.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
