# SPDX-License-Identifier: GPL-2.0-or-later
"""The examples of the manual work as printed, against real nodes."""

import os
import re
import shlex
import subprocess
import sys

import pytest

from tests.manual.reader import blocks, commands, lacking
from tests.support import ROOT
from tests.support.captures import STORY_PCAP
from tests.support.commands import COMMAND
from tests.support.namespaces import namespace
from tests.support.programs import needs_programs

GUIDE = ROOT / "docs" / "guide.md"
WIRESHARK_REFERENCE = ROOT / "docs" / "reference" / "wireshark-analysis.md"
PAGES = [
    page
    for page in (ROOT / "README.md", *sorted(ROOT.glob("docs/*.md")), WIRESHARK_REFERENCE)
    if page.name not in ("guide.md", "contributing.md") and any(blocks(page.read_text("utf-8")))
]
"""contributing.md has the commands that run the tests, and says which of its others they leave out."""


def follow(page, folder, *options):
    folder.chmod(0o777)  # tcpdump writes as another user
    with namespace("reader") as inside:
        command = [*inside, sys.executable, "-m", "tests.manual.reader", page, *options]
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        return subprocess.run(
            command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
        )


@pytest.mark.long
@needs_programs("tshark")
@pytest.mark.usefixtures("namespaces", "peer")
def test_the_guide_works_as_printed(tmp_path):
    done = follow(GUIDE, tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "$ examples/cluster.sh stop\n" in done.stdout


@pytest.mark.long
@needs_programs("tshark")
@pytest.mark.usefixtures("namespaces")
def test_the_guide_works_without_rust(tmp_path):
    done = follow(GUIDE, tmp_path, "--without-nodes")
    assert done.returncode == 0, done.stdout + done.stderr
    for step in ("scapy-chitchat read", "$ tshark", "findings(forged)", "scapy-chitchat diagnose", "sniff -i lo"):
        assert step in done.stdout


@pytest.mark.long
@needs_programs("tshark", "tcpdump", "jq")
@pytest.mark.usefixtures("namespaces", "peer")
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_examples_on_a_page_work_as_printed(page, tmp_path):
    done = follow(page, tmp_path, "--quick")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
@pytest.mark.parametrize(
    "example",
    [
        "```sh\nfalse\n```",
        "```\n$ echo one\ntwo\n```",
        "```\n$ scapy-chitchat read -c 1 --fields frame,type pcaps/quickwit-healthy.pcap.gz\n2 Syn\n```",
        "```python\n>>> 1\n2\n```",
        "```sh\nsudo scapy-chitchat -h\n```",
    ],
)
def test_reader_exits_1_on_a_wrong_example(example, tmp_path):
    (tmp_path / "page.md").write_text(example)
    assert follow(tmp_path / "page.md", tmp_path).returncode == 1


@pytest.mark.long
def test_commands_in_the_troubleshooting_questions_table_succeed():
    page = (ROOT / "docs" / "troubleshooting.md").read_text("utf-8")
    found = re.findall(r"(?m)^\| [^|]+\? \| `([^`]+)` \|", page)
    assert len(found) == 7
    for words in found:
        command = [*COMMAND, *shlex.split(words), STORY_PCAP]
        done = subprocess.run(command, capture_output=True, text=True)
        assert done.returncode == 0, (words, done.stderr)


def test_expected_output_is_matched_ignoring_numbers_unless_exact():
    block = '$ one \\\n  two\n7 keys of bob, …\n…\n$ three "a\nb"\n'
    (first, shown), second = commands(block)
    assert (first, second) == ("one \\\n  two", ('three "a\nb"', []))
    assert lacking(shown, "else\n  1,200   keys of bob, and more") == []
    assert lacking(shown, "8 keys of bob, and more", exact=True) == ["7 keys of bob, …"]
    assert lacking(shown, "7 keys of carol, and more") == ["7 keys of bob, …"]
