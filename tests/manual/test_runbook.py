# SPDX-License-Identifier: GPL-2.0-or-later
"""Each row of the runbook finds its fault, although the capture begins after it."""

import re
import shlex
import socket

import pytest

from scapy_chitchat.records.classes import NodeDigest, Syn
from scapy_chitchat.records.codec import encode
from tests.support import PCAPS, ROOT
from tests.support.captures import STORY_PCAP
from tests.support.commands import run
from tests.support.peers import running_nodes
from tests.support.waiting import wait_until, wait_until_contains

PAGE = (ROOT / "docs" / "troubleshooting.md").read_text("utf-8")
COMMANDS = dict(re.findall(r"(?m)^\| ([^|`]+) \| `([^`]+)` \|", PAGE.partition("## Runbook")[2].partition("\n## ")[0]))
RECORDED = ROOT / "tests" / "diagnosis" / "captures"

# the symptom, a capture, a time after the fault began, and what the command must print
CAPTURED = [
    ("A node has left the cluster.", PCAPS / "quickwit-metastore-killed.pcap.gz", 46, r"metastore\S+ .* has been gone"),
    ("A node has left the cluster.", RECORDED / "faults" / "gone-before-the-capture.pcap.xz", 0, r"searcher-1 .* gone"),
    ("Nodes flap between alive and dead.", STORY_PCAP, 34, r"silent +searcher-0 sent nothing"),
    ("Nodes flap between alive and dead.", STORY_PCAP, 34, r"not-read .* from 127\.0\.0\.5:7280"),
    (
        "Nodes disagree about the members.",
        RECORDED / "split-in-two.pcap.gz",
        8,
        r"partitioned .*indexer-0",
    ),
    ("A new node does not join.", STORY_PCAP, 45, r"staging-searcher-0 \(cluster staging\) sent Syns to nodes in"),
    ("A new node does not join.", RECORDED / "faults" / "alone.pcap.xz", 10, r"searcher-9 is alone: .* never answers"),
    (
        "A change does not arrive.",
        STORY_PCAP,
        45,
        r"(?s)janitor-0 .* indexer-0 .* janitor-0 is too large to fit in a datagram",
    ),
    ("A node keeps restarting.", RECORDED / "nine-restarts.pcap.xz", 71, r"(?s)(indexer-2 \(earlier\).*){9}"),
]
NOT_READY, STOPPED = "Quickwit is not ready.", "Gossip has stopped, but the processes are still running."


def test_every_runbook_symptom_has_a_test():
    assert set(COMMANDS) == {row[0] for row in CAPTURED} | {NOT_READY, STOPPED}


@pytest.mark.long
@pytest.mark.parametrize(("symptom", "capture", "after", "answer"), CAPTURED)
def test_runbook_command_finds_a_fault_that_began_before_the_capture(
    symptom, capture, after, answer, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    assert run("read", "--stats", "--since", f"+{after}", "-w", "gossip.pcapng", capture).returncode == 0
    words = shlex.split(COMMANDS[symptom])
    assert re.search(answer, run(*words).stdout)
    assert not re.search(answer, run(*words[:-1], PCAPS / "quickwit-healthy.pcap.gz").stdout)


def probed(symptom, address):
    return run(*shlex.split(COMMANDS[symptom].replace("127.0.0.1:7280", address).replace("ID", "test")))


@pytest.mark.long
@pytest.mark.usefixtures("peer")
def test_probe_shows_not_ready_nodes_and_a_silent_metastore():
    with running_nodes({"version": "0.11", "node_id": "searcher", "keys": {"readiness": "NOT_READY"}}) as nodes:
        address = nodes.address["searcher"]
        with running_nodes(
            {"version": "0.11", "node_id": "metastore", "keys": {"readiness": "READY"}, "seeds": [address]}
        ):
            wait_until(lambda: nodes.members_known_to("searcher").get("metastore", {}).get("key_values"))
        printed = probed(NOT_READY, address).stdout
    assert re.search(r"searcher +readiness +NOT_READY", printed)
    assert re.search(r"metastore .* silent", printed)


@pytest.mark.long
@pytest.mark.usefixtures("peer")
def test_probe_shows_that_a_running_process_has_stopped_gossiping(tmp_path):
    log = tmp_path / "log"
    node = {"version": "0.13", "node_id": "n", "interval": 3_600_000}
    with log.open("w") as file, running_nodes(node, stderr=file.fileno()) as nodes:
        address = nodes.address["n"]
        assert probed(STOPPED, address).returncode == 0
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.bind(("127.0.0.1", 0))
            ours, (host, port) = f"127.0.0.1:{udp.getsockname()[1]}", address.split(":")
            for name in "ab":  # together, the two entries are too large
                entry = NodeDigest(name * 33_000, 1, ours, 1, 0, 0)
                udp.sendto(encode(Syn(cluster_id="test", digest=[entry])), (host, int(port)))
            wait_until_contains(log.read_text, "mtu >= 100")
        wait_until_contains(lambda: probed(STOPPED, address).stderr, "nothing is listening")
        assert nodes.process.poll() is None
