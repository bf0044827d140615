# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the runbook in docs/troubleshooting.md, which is a table of symptoms and the command to run for each.

People only start investigating after something has gone wrong, so each command must find a fault that began earlier.
"""

import re
import shlex
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest

from scapy_chitchat.records.classes import NodeDigest, Syn
from scapy_chitchat.records.codec import encode
from tests.support import PCAPS, ROOT
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.commands import output_of, run
from tests.support.peers import running_nodes
from tests.support.programs import needs_peer
from tests.support.releases import NEWEST
from tests.support.waiting import wait_until, wait_until_contains


def runbook():
    """Return the command for each symptom."""
    page = (ROOT / "docs" / "troubleshooting.md").read_text("utf-8")
    section = re.search(r"(?s)## Runbook(.*?)\n## ", page)[1]
    return dict(re.findall(r"(?m)^\| ([^|`]+) \| `([^`]+)` \|", section))


class Incident(NamedTuple):
    symptom: str
    capture: Path
    start_second: int
    """When the operator starts capturing, which is after the fault began."""
    expected: list[str]
    """Regular expressions that the command's output must match."""


INCIDENTS = [
    Incident(
        "A node has left the cluster.",
        PCAPS / "quickwit-metastore-killed.pcap.gz",
        start_second=46,
        expected=[r"metastore\S+ .* has been gone"],
    ),
    Incident(
        "A node has left the cluster.",
        DIAGNOSIS_CAPTURES / "faults" / "gone-before-the-capture.pcap.xz",
        start_second=0,
        expected=[r"searcher-1 .* gone"],
    ),
    Incident(
        "Nodes flap between alive and dead.",
        STORY_PCAP,
        start_second=34,
        expected=[r"silent +searcher-0 sent nothing", r"not-read .* from 127\.0\.0\.5:7280"],
    ),
    Incident(
        "Nodes disagree about the members.",
        DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz",
        start_second=8,
        expected=[r"partitioned .*indexer-0"],
    ),
    Incident(
        "A new node does not join.",
        STORY_PCAP,
        start_second=45,
        expected=[r"staging-searcher-0 \(cluster staging\) sent Syns to nodes in"],
    ),
    Incident(
        "A new node does not join.",
        DIAGNOSIS_CAPTURES / "faults" / "alone.pcap.xz",
        start_second=10,
        expected=[r"searcher-9 is alone: .* never answers"],
    ),
    Incident(
        "A change does not arrive.",
        STORY_PCAP,
        start_second=45,
        expected=[r"(?s)janitor-0 .* indexer-0 .* janitor-0 is too large to fit in a datagram"],
    ),
    Incident(
        "A node keeps restarting.",
        DIAGNOSIS_CAPTURES / "nine-restarts.pcap.xz",
        start_second=71,
        expected=[r"(?s)(indexer-2 \(earlier\).*){9}"],
    ),
]

# The commands for these two symptoms ask a running node instead of reading a capture.
NOT_READY = "Quickwit is not ready."
GOSSIP_STOPPED = "Gossip has stopped, but the processes are still running."


def test_every_runbook_symptom_has_a_test():
    assert set(runbook()) == {incident.symptom for incident in INCIDENTS} | {NOT_READY, GOSSIP_STOPPED}


@cache
def output_when_healthy(*command):
    return run(*command, PCAPS / "quickwit-healthy.pcap.gz").stdout


@pytest.mark.long
@pytest.mark.parametrize("incident", INCIDENTS, ids=lambda incident: f"{incident.symptom} {incident.capture.name}")
def test_runbook_command_finds_a_fault_that_began_before_the_capture(incident, tmp_path):
    late_capture = tmp_path / "gossip.pcapng"
    output_of("read", "--stats", "--since", f"+{incident.start_second}", "-w", late_capture, incident.capture)
    *command, _example_file_name = shlex.split(runbook()[incident.symptom])
    with_fault = run(*command, late_capture).stdout
    without_fault = output_when_healthy(*command)
    for pattern in incident.expected:
        assert re.search(pattern, with_fault), with_fault
        assert not re.search(pattern, without_fault)


def run_probe_for(symptom, address):
    """Run the runbook's command against a node. ``running_nodes`` starts nodes in a cluster called "test"."""
    return run(*shlex.split(runbook()[symptom].replace("127.0.0.1:7280", address).replace("ID", "test")))


@pytest.mark.long
@needs_peer
def test_probe_shows_not_ready_nodes_and_a_silent_metastore(private_network):
    searcher = {"version": "0.11", "node_id": "searcher", "keys": {"readiness": "NOT_READY"}}
    with running_nodes(searcher) as nodes:
        address = nodes.address["searcher"]
        metastore = {"version": "0.11", "node_id": "metastore", "keys": {"readiness": "READY"}, "seeds": [address]}
        with running_nodes(metastore):  # only until the searcher has received its keys
            wait_until(lambda: nodes.members_known_to("searcher").get("metastore", {}).get("key_values"))
        output = run_probe_for(NOT_READY, address).stdout
    assert re.search(r"searcher +readiness +NOT_READY", output), output
    assert re.search(r"metastore .* silent", output), output


@pytest.mark.long
@needs_peer
def test_probe_shows_that_a_running_process_has_stopped_gossiping(private_network, udp_receiver, tmp_path):
    """A real node's gossip task panics if its digest no longer fits in a datagram, but its process keeps running."""
    log = tmp_path / "log"
    node = {"version": NEWEST, "node_id": "node", "interval": 3_600_000}
    with log.open("w") as stderr, running_nodes(node, stderr=stderr.fileno()) as nodes:
        address = nodes.address["node"]
        assert run_probe_for(GOSSIP_STOPPED, address).returncode == 0

        host, port = address.split(":")
        for huge_name in ("a" * 33_000, "b" * 33_000):
            entry = NodeDigest(huge_name, 1, udp_receiver.endpoint, heartbeat=1, last_gc_version=0, max_version=0)
            udp_receiver.socket.sendto(encode(Syn(cluster_id="test", digest=[entry])), (host, int(port)))
        wait_until_contains(log.read_text, "mtu >= 100")  # the assertion that fails in the node

        wait_until_contains(lambda: run_probe_for(GOSSIP_STOPPED, address).stderr, "nothing is listening")
        assert nodes.process.poll() is None
