# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``--fill-gaps`` says how many versions the capture doesn't have."""

import pytest
from scapy.utils import wrpcap

from scapy_chitchat import ChitchatSynAck, KeyValueOp, NodeDigest, NodeOp, replay_captures
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.captures import FIVE_NODES_PCAP, THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.spawning import DAVE, NO_ROUNDS, framed, plain_node

ERIN = DAVE | {"node_id": "erin"}


def update(version, *, after, more=()):
    digest = [NodeDigest(**DAVE, max_version=version), NodeDigest(**ERIN, max_version=7)]
    delta = [NodeOp(**DAVE, from_version_excluded=after), KeyValueOp(key="k", version=version), *more]
    return framed(ChitchatSynAck(digest=digest, delta=delta))


LATE = [update(41, after=40), update(45, after=44)]
EVERYTHING = update(46, after=0, more=[NodeOp(**ERIN), KeyValueOp(key="k", version=7)])


def summary_of(packets, tmp_path, *options, piped=False):
    wrpcap(str(tmp_path / "in"), packets)
    source = "-" if piped else tmp_path / "in"
    result = run(
        "replay", "--fill-gaps", "-w", tmp_path / "out", *options, source, stdin=(tmp_path / "in").read_bytes()
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.mark.parametrize(("options", "piped"), [([], False), ([], True), (["--loop", "2", "--limit", "3"], False)])
def test_summary_counts_gaps_and_members_that_are_only_in_digests(tmp_path, options, piped):
    assert "leave out 50 versions of 2 members" in summary_of(LATE, tmp_path, *options, piped=piped)


def test_nothing_is_missing_if_a_later_message_has_it(tmp_path):
    assert "missing" not in summary_of([*LATE, EVERYTHING], tmp_path)
    assert "missing" not in run("replay", "--fill-gaps", "-w", tmp_path / "whole", THREE_NODES_PCAP).stdout


def test_versions_that_spread_during_the_capture_count_too(tmp_path):
    result = run("replay", "--fill-gaps", "--type", "Syn", "-w", tmp_path / "out", FIVE_NODES_PCAP)
    assert "leave out 49 versions of 5 members" in result.stdout  # only one node's Syns list the 50th


def test_count_is_marked_if_there_are_too_many_gaps_to_remember(tmp_path):
    updates = [update(version, after=version - 1) for version in range(2, 200, 2)]
    assert "leave out at least " in summary_of(updates, tmp_path)


@pytest.mark.usefixtures("private_network")
def test_python_gets_a_warning(peer):
    with NodeUnderTest(plain_node(peer, NO_ROUNDS), cluster_id="demo") as node:
        result = replay_captures(LATE, node.address, cluster_id="demo", fill_gaps=True, asap=True)
    assert result.verified
    assert "50 versions of 2 members" in " ".join(result.warnings)
