# SPDX-License-Identifier: GPL-2.0-or-later
"""The commands that ``diagnose`` suggests show the messages of a node behind NAT."""

from __future__ import annotations

import json
import shlex
from pathlib import Path

from scapy_chitchat.diagnosis.commands import with_source_addresses
from tests.support.commands import run

BEHIND_NAT = Path(__file__).parent / "captures" / "stall-behind-nat.pcap.gz"
"""Captured in the container of node c, which sends from 172.17.0.2 but advertises 10.0.0.3. It stalls for 8 s."""


def test_command_for_a_stall_behind_nat_prints_only_that_nodes_messages() -> None:
    (stall,) = map(json.loads, run("diagnose", "--json", BEHIND_NAT).stdout.splitlines())
    options = stall["next"].partition(" --since")[0]
    assert options == "scapy-chitchat read --from c --from 172.17.0.2:7280"
    lines = run(*shlex.split(options)[1:], BEHIND_NAT).stdout.splitlines()
    assert {line.split()[2] for line in lines} == {"172.17.0.2:7280"}


def test_with_source_addresses_matches_whole_node_ids_only() -> None:
    command = with_source_addresses("read --from node-10 --to node-1", [("node-1", "172.17.0.2:7280")])
    assert command == "read --from node-10 --to node-1 --to 172.17.0.2:7280"
