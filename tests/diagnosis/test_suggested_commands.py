# SPDX-License-Identifier: GPL-2.0-or-later
"""Each problem comes with a command that shows more about it. In the JSON output, that is the key ``next``."""

import shlex

import pytest

from scapy_chitchat.diagnosis.commands import with_source_addresses
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.commands import run
from tests.support.diagnosing import diagnose_json

BEHIND_NAT = DIAGNOSIS_CAPTURES / "stall-behind-nat.pcap.gz"
"""Captured in the container of node c, which sends from 172.17.0.2 but advertises 10.0.0.3. It stalls for 8 s."""


@pytest.mark.long
def test_each_suggested_command_succeeds_and_starts_with_the_affected_node():
    problems = diagnose_json(STORY_PCAP)
    assert len(problems) > 3
    for problem in problems:
        program, subcommand, *arguments = shlex.split(problem["next"])
        assert program == "scapy-chitchat"
        result = run(subcommand, *arguments)
        assert result.returncode == 0, (problem["next"], result.stderr)
        first_line, _, _ = result.stdout.partition("\n")
        assert first_line, problem["next"]
        if subcommand != "read":  # which prints addresses instead of names
            assert [node for node in problem["nodes"] if node in first_line], (problem["next"], first_line)


def test_command_for_a_stall_behind_nat_prints_only_that_nodes_messages():
    (stall,) = diagnose_json(BEHIND_NAT)
    command, _, _ = stall["next"].partition(" --since")
    assert command == "scapy-chitchat read --from c --from 172.17.0.2:7280"

    _, *arguments = shlex.split(command)
    source_addresses = {line.split()[2] for line in run(*arguments, BEHIND_NAT).stdout.splitlines()}
    assert source_addresses == {"172.17.0.2:7280"}


def test_with_source_addresses_matches_whole_node_ids_only():
    command = with_source_addresses("read --from node-10 --to node-1", [("node-1", "172.17.0.2:7280")])
    assert command == "read --from node-10 --to node-1 --to 172.17.0.2:7280"
