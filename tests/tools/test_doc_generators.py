# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the tools that generate docs/reference and refresh the output of examples in the manual."""

from typing import NamedTuple

import pytest

from tools import examples
from tools.reference import json_keys, python
from tools.reference.markdown import OutOfStepError, table
from tools.reference.public_names import Name


@pytest.mark.parametrize(
    ("names", "error"),
    [
        pytest.param([Name("Answer")], "Answer cannot be imported", id="not importable"),
        pytest.param([Name("fuzz.case"), Name("fuzz.Case")], "share the anchors", id="only differ in case"),
        pytest.param([Name("fuzz.Target", "ask_about")], "'View'", id="undocumented type of a member"),
        pytest.param([Name("fuzz.targets.port.free_addresses")], "'Address'", id="undocumented return type"),
        pytest.param([Name("net.targets.split_target")], "'TargetError'", id="undocumented exception"),
    ],
)
def test_python_reference_refuses_a_name_that_a_reader_could_not_look_up(names, error, monkeypatch):
    monkeypatch.setattr(python, "ADVANCED", {"A section": names})
    with pytest.raises(OutOfStepError, match=error):
        list(python.advanced_page())


def test_described_reports_missing_and_obsolete_descriptions():
    class Result(NamedTuple):
        documented: int
        forgotten: int

    with pytest.raises(OutOfStepError, match=r"add texts for \['forgotten'\], remove \['obsolete'\]"):
        json_keys.described(Result, documented="A number.", obsolete="This field no longer exists.")


def test_table_escapes_markdown_characters_in_cells():
    *_header, row = table(["heading"], [["`0|1*` <b> *"]]).splitlines()
    assert row == r"| `0\|1*` \<b> \* |"


def runnable_blocks(commands):
    return examples.blocks(f"```console\n$ {commands}\noutput\n```\n")


@pytest.mark.parametrize(
    "commands",
    [
        "scapy-chitchat read pcaps/a.pcap | head -3",
        "scapy-chitchat read \\\n  pcaps/a.pcap\n$ scapy-chitchat state pcaps/b.pcap.gz",
    ],
)
def test_example_that_only_reads_sample_captures_is_run(commands):
    assert len(runnable_blocks(commands)) == 1


@pytest.mark.parametrize(
    "commands",
    [
        "scapy-chitchat read capture.pcap",
        "scapy-chitchat replay --to NODE pcaps/a.pcap",
        "scapy-chitchat read -w - pcaps/a.pcap | scapy-chitchat replay --to NODE -",
        "scapy-chitchat read pcaps/a.pcap\n$ curl URL",
    ],
)
def test_example_that_sends_or_needs_another_file_is_not_run(commands):
    assert len(runnable_blocks(commands)) == 0
