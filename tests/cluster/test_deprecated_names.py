# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the deprecated uses of ``Cluster`` and ``Reach``, which must keep working and warn about their replacements."""

import pickle

import pytest

from scapy_chitchat import Cluster, Member, Membership, read_messages
from tests.support import PCAPS

MEMBER = Member("indexer-0", "127.0.0.1:7280", key_values={"key": "value"})
METASTORE = "quickwit-metastore-5d8f7c9b6-x2k4p"


@pytest.mark.parametrize(
    ("create", "expected"),
    [
        pytest.param(lambda: Cluster("prod", [MEMBER]), Membership("prod", [MEMBER]), id="positional"),
        pytest.param(lambda: Cluster(cluster_id="prod"), Membership("prod"), id="keyword"),
        pytest.param(lambda: Cluster.from_json('{"cluster_id": "prod"}'), Membership("prod"), id="from_json"),
    ],
)
def test_cluster_with_a_cluster_id_creates_a_membership_and_warns(create, expected):
    with pytest.warns(DeprecationWarning, match="use Membership") as warnings:
        assert create() == expected
    assert [warning.filename for warning in warnings] == [__file__]


@pytest.mark.filterwarnings("error")
def test_cluster_and_its_subclasses_are_constructed_without_a_warning():
    class NamedCluster(Cluster):
        def __init__(self, name):
            super().__init__()
            self.name = name

    assert type(Cluster()) is Cluster
    assert NamedCluster("prod").name == "prod"
    assert NamedCluster("prod").at() == []


@pytest.fixture(scope="module")
def reach_at():
    """The ``Reach`` after 15 and 30 seconds of a capture of seven nodes, whose metastore is killed at 7.7 s.

    Each is a pickled copy, because the deprecated fields are extra attributes that must survive pickling.
    """
    messages = list(read_messages(PCAPS / "quickwit-metastore-killed.pcap.gz"))
    cluster = Cluster()
    copies = {}
    for start, end in ((0, 15), (15, 30)):
        for message in messages:
            if start <= message.time - messages[0].time < end:
                cluster.feed(message)
        copies[end] = pickle.loads(pickle.dumps(cluster.reach()["logs-quickwit"]))
    return copies


def deprecated_field(reach, name):
    with pytest.warns(DeprecationWarning, match="Reach"):
        return getattr(reach, name)


def test_deprecated_reach_fields_show_a_killed_node_as_silent_at_first(reach_at):
    assert list(deprecated_field(reach_at[15], "silent")) == [METASTORE]
    assert deprecated_field(reach_at[15], "missing") == []
    assert deprecated_field(reach_at[15], "metastores") == {METASTORE}


def test_deprecated_reach_fields_show_a_killed_node_as_missing_later(reach_at):
    (missing,) = deprecated_field(reach_at[30], "missing")
    assert (missing.node_id, missing.until, missing.is_metastore) == (METASTORE, None, True)
    assert deprecated_field(reach_at[30], "started") == {
        node.node_id: node.generation_id for node in reach_at[30].living
    }


def test_other_deprecated_reach_fields_keep_their_sizes(reach_at):
    expected = {"speaking": 6, "captured": 1, "starts": 7, "response_times": 10}
    expected |= dict.fromkeys(["generations", "loners", "strays", "shared", "turned_ready", "silent"], 0)
    assert {name: len(deprecated_field(reach_at[30], name)) for name in expected} == expected
