# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for the replay tests: nodes to replay to, a short capture, and a fake clock."""

from itertools import islice

import pytest

from scapy_chitchat import read_messages, replay_captures
from scapy_chitchat.capture import CaptureSet
from scapy_chitchat.replay import clock as replay_clock
from scapy_chitchat.replay import player
from scapy_chitchat.replay.channels import to_interface, to_node
from tests.support.captures import THREE_NODES_PCAP
from tests.support.releases import NEWEST
from tests.support.replaying import FreshNode, mock_node, write_captured, write_messages


@pytest.fixture(params=["0.10", NEWEST])
def node_release(request):
    """The chitchat release that ``node`` runs. To choose it, parametrize a test with this name."""
    return request.param


@pytest.fixture
def node(peer, private_network, node_release):
    """A real node. It gossips with the members that a replay tells it about, so it needs a private network."""
    node = FreshNode(peer, node_release)
    yield node
    node.close()


@pytest.fixture
def mock_address():
    """The IP:PORT of a mock node in the cluster "c", which stores what it receives."""
    with mock_node("c", stores_state=True) as (address, _):
        yield address


@pytest.fixture
def replay(tmp_path, mock_address):
    """A function that replays its arguments to the mock node. Keywords are passed on to ``replay_captures``."""

    def replay(*messages, cluster_id="c", **options):
        return replay_captures(write_messages(tmp_path, messages), mock_address, cluster_id=cluster_id, **options)

    return replay


@pytest.fixture
def as_if_piped(monkeypatch):
    """Make a replay treat files like pipes, which it can't read ahead or twice."""
    monkeypatch.setattr(CaptureSet, "has_pipes", True)


@pytest.fixture(scope="session")
def short_capture(tmp_path_factory):
    """The first 30 messages of THREE_NODES_PCAP: 12 Syns, 9 SynAcks and 9 Acks in the cluster "prod"."""
    path = tmp_path_factory.mktemp("replay") / "short.pcapng"
    return write_captured(path, islice(read_messages(THREE_NODES_PCAP), 30))


class FakeClock:
    """Stands in for the ``time`` module. It starts at 0, and only advances when something sleeps."""

    def __init__(self):
        self.now = 0.0
        self.sleeps = []

    def sleep(self, seconds):
        self.now += seconds
        self.sleeps.append(seconds)
        assert len(self.sleeps) < 10_000, "the wait never ends"

    def time(self):
        return self.now

    perf_counter = monotonic = time

    def time_ns(self):
        return round(self.now * 10**9)


@pytest.fixture
def clock(monkeypatch):
    """Run ``play`` and the channels on a FakeClock."""
    clock = FakeClock()
    for module in (to_node, to_interface, player, replay_clock):
        monkeypatch.setattr(module, "time", clock)
    return clock
