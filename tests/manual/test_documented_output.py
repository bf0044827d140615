# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``tools.examples``, with which ``.ci/run lint`` checks the command output shown in the README and the manual.

It finds the code blocks that start with ``$ scapy-chitchat``, and runs their commands in a shell.
"""

import pytest

from tools import examples

BLOCKS = [block for page in examples.PAGES for block in examples.blocks(page.read_text("utf-8"))]


def test_docs_contain_command_blocks_to_check():
    assert len(BLOCKS) > 3


@pytest.mark.long
def test_renewed_replaces_outdated_output():
    page = "```\n$ scapy-chitchat read -c 1 --fields type pcaps/v0-three-nodes.pcap\noutdated\n```\n"
    assert examples.renewed(page) == page.replace("outdated", "Syn")


def test_renewed_never_runs_a_command_that_could_send(monkeypatch):
    monkeypatch.setattr(examples, "run_example", lambda command: pytest.fail(f"tried to run {command}"))
    page = "```\n$ scapy-chitchat probe 127.0.0.1\nhandwritten\n```\n"
    assert examples.renewed(page) == page
