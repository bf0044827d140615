# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the examples in the manual against real nodes, and checks their output. reader.py explains how."""

import os
import re
import shlex
import subprocess
import sys

import pytest

from tests.manual.reader import missing_lines, runnable_blocks, shell_commands
from tests.support import ROOT
from tests.support.captures import STORY_PCAP
from tests.support.commands import run
from tests.support.namespaces import namespace
from tests.support.programs import needs_peer, needs_programs
from tools import examples

DOCS = ROOT / "docs"
GUIDE = DOCS / "guide.md"
CONTRIBUTING = DOCS / "contributing.md"  # left out, because its commands run the tests


def without_generated_examples(page):
    """Return a page's text without the blocks that ``.ci/run lint`` already runs and compares exactly."""
    text = page.read_text("utf-8")
    if page in examples.PAGES:
        for block in examples.blocks(text):
            if not re.search(r" -[ow] ", block):  # later examples may need the files that it writes
                text = text.replace(block, "")
    return text


OTHER_PAGES_WITH_EXAMPLES = [
    page
    for page in (ROOT / "README.md", *sorted(DOCS.glob("*.md")), DOCS / "reference" / "wireshark-analysis.md")
    if page not in (GUIDE, CONTRIBUTING) and any(runnable_blocks(without_generated_examples(page)))
]


@pytest.fixture
def follow_page(tmp_path, namespaces):
    """A function that runs reader.py on a page, in a fresh folder and network namespace."""

    def follow(page, *options):
        tmp_path.chmod(0o777)  # tcpdump writes as another user
        with namespace("reader") as in_namespace:
            return subprocess.run(
                [*in_namespace, sys.executable, "-m", "tests.manual.reader", page, *options],
                cwd=tmp_path,
                env={**os.environ, "PYTHONPATH": str(ROOT)},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )

    return follow


@pytest.mark.long
@needs_peer
@needs_programs("tshark")
def test_the_guide_works_as_printed(follow_page):
    result = follow_page(GUIDE)
    assert result.returncode == 0, result.stdout
    assert "$ examples/cluster.sh stop\n" in result.stdout


@pytest.mark.long
@needs_programs("tshark")
def test_the_guide_works_without_rust(follow_page):
    result = follow_page(GUIDE, "--without-nodes")
    assert result.returncode == 0, result.stdout
    for step in ("scapy-chitchat read", "$ tshark", "findings(forged)", "scapy-chitchat diagnose", "sniff -i lo"):
        assert step in result.stdout


@pytest.mark.long
@needs_peer
@needs_programs("tshark", "tcpdump", "jq")
@pytest.mark.parametrize("page", OTHER_PAGES_WITH_EXAMPLES, ids=lambda page: page.name)
def test_examples_on_a_page_work_as_printed(follow_page, page, tmp_path):
    (tmp_path / page.name).write_text(without_generated_examples(page), "utf-8")
    result = follow_page(tmp_path / page.name, "--quick")
    assert result.returncode == 0, result.stdout


@pytest.mark.long
def test_commands_in_the_troubleshooting_questions_table_succeed():
    page = (DOCS / "troubleshooting.md").read_text("utf-8")
    commands = re.findall(r"(?m)^\| [^|]+\? \| `([^`]+)` \|", page)
    assert len(commands) == 7
    for command in commands:
        result = run(*shlex.split(command), STORY_PCAP)
        assert result.returncode == 0, f"{command}: {result.stderr}"


# --- reader.py itself ---


@pytest.mark.long
@pytest.mark.parametrize(
    "example",
    [
        pytest.param("```sh\nfalse\n```", id="command fails"),
        pytest.param("```\n$ echo one\ntwo\n```", id="wrong text"),
        pytest.param(
            "```\n$ scapy-chitchat read -c 1 --fields frame,type pcaps/quickwit-healthy.pcap.gz\n2 Syn\n```",
            id="wrong number from a sample capture",
        ),
        pytest.param("```python\n>>> 1\n2\n```", id="wrong result in Python"),
        pytest.param("```sh\nsudo scapy-chitchat -h\n```", id="sudo without the full path"),
    ],
)
def test_reader_exits_1_on_a_wrong_example(follow_page, example, tmp_path):
    (tmp_path / "page.md").write_text(example)
    assert follow_page(tmp_path / "page.md").returncode == 1


def test_shell_commands_joins_continued_lines_and_collects_the_output():
    block = '$ one \\\n  two\noutput\n…\n$ three "a\nb"\n'
    assert list(shell_commands(block)) == [("one \\\n  two", ["output", "…"]), ('three "a\nb"', [])]


def test_missing_lines_ignores_spacing_numbers_and_text_in_place_of_an_ellipsis():
    assert missing_lines(["7 keys of bob, …", "…"], "another line\n  1,200   keys of bob, and more") == []


def test_missing_lines_reports_a_different_word():
    assert missing_lines(["7 keys of bob"], "7 keys of carol") == ["7 keys of bob"]


def test_missing_lines_reports_a_different_number_if_exact():
    assert missing_lines(["7 keys of bob"], "8 keys of bob", exact=True) == ["7 keys of bob"]
