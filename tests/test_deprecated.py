# SPDX-License-Identifier: GPL-2.0-or-later
"""Names of earlier versions do what their successors do, and warn the line that uses them."""

from __future__ import annotations

import pickle
from collections.abc import Callable
from typing import Any

import pytest

from scapy_chitchat import Cluster, Member, Membership, read_messages
from scapy_chitchat.fuzz import STRATEGIES, Strategy, Target
from scapy_chitchat.fuzz.strategies.traps import TRAPS
from scapy_chitchat.node.probe import Answer
from scapy_chitchat.node.probe_answers import ToldMember
from scapy_chitchat.records.identity import ChitchatId
from tests.support import PCAPS


class SilentTarget(Target):
    """A target that asks no node."""

    def __init__(self) -> None:
        """No socket is opened."""

    def ask_all(self) -> Any:
        return "all"

    def ask_about(self, run: ChitchatId) -> Any:
        return run

    def may_send(self, messages: Any) -> Any:
        return messages


MEMBER = Member("indexer-0", "127.0.0.1:7280", key_values={"key": "value"})
TOLD = [
    ToldMember("all", "127.0.0.1:1", max_version=3, told_up_to=3),
    ToldMember("some", "127.0.0.1:2", max_version=3, told_up_to=2, complete=False),
    ToldMember("none", "127.0.0.1:3", max_version=3, complete=False),
    ToldMember("no keys", "127.0.0.1:4"),
]


@pytest.mark.parametrize(
    ("use", "result", "successor"),
    [
        (lambda: Cluster("prod", [MEMBER]), Membership("prod", [MEMBER]), "Membership"),
        (lambda: Cluster(cluster_id="prod"), Membership("prod"), "Membership"),
        (lambda: Cluster.from_json('{"cluster_id": "prod"}'), Membership("prod"), "Membership.from_json"),
        (lambda: MEMBER.identity, MEMBER.chitchat_id, "Member.chitchat_id"),
        (lambda: Answer("", 1, 0, 1, 9, 0, Membership("", TOLD), "").untold, ("none",), "told_up_to"),
        (lambda: STRATEGIES["traps"].different, len(TRAPS), "Strategy.single_cases"),
        (lambda: Strategy("a", "", 1, True, print, different=3).single_cases, 3, "single_cases"),
        (lambda: SilentTarget().look(), "all", "Target.ask_all"),
        (lambda: SilentTarget().look_at(MEMBER.chitchat_id), MEMBER.chitchat_id, "Target.ask_about"),
        (lambda: SilentTarget().may_hear([b"message"]), [b"message"], "Target.may_send"),
    ],
)
def test_deprecated_name_works_and_warns_about_its_replacement(
    use: Callable[[], object], result: object, successor: str
) -> None:
    with pytest.warns(DeprecationWarning, match=successor) as warned:
        assert use() == result
    assert [each.filename for each in warned] == [__file__]


@pytest.mark.filterwarnings("error")
def test_cluster_and_its_subclasses_are_constructed_without_a_warning() -> None:
    class Named(Cluster):
        def __init__(self, name: str) -> None:
            super().__init__()
            self.name = name

    assert type(Cluster()) is Cluster
    assert Named("prod").name == "prod"
    assert Named("prod").at() == []


def test_deprecated_reach_fields_keep_their_values_and_warn() -> None:
    cluster, messages = Cluster(), list(read_messages(PCAPS / "quickwit-metastore-killed.pcap.gz"))
    start, name = messages[0].nanoseconds, "quickwit-metastore-5d8f7c9b6-x2k4p"
    snapshots = []
    for since, until in ((0, 15), (15, 30), (30, 999)):
        for message in messages:
            if since <= (message.nanoseconds - start) / 10**9 < until:
                cluster.feed(message)
        snapshots.append(pickle.loads(pickle.dumps(cluster.reach()["logs-quickwit"])))
    early, gone, _ = snapshots
    with pytest.warns(DeprecationWarning, match="Reach"):  # noqa: PT031
        assert (list(early.silent), early.missing, early.metastores) == ([name], [], {name})
        assert [(each.node_id, each.until, each.is_metastore) for each in gone.missing] == [(name, None, True)]
        assert (len(gone.speaking), len(gone.captured), len(gone.starts), len(gone.response_times)) == (6, 1, 7, 10)
        assert gone.started == {each.node_id: each.generation_id for each in gone.living}
        assert not any((gone.generations, gone.loners, gone.strays, gone.shared, gone.turned_ready, gone.silent))


def test_datagram_with_cut_set_to_true_reports_only_its_captured_length() -> None:
    whole = next(read_messages(PCAPS / "guide.pcapng.gz"))
    cut = type(whole)(whole.datagram._replace(data=whole.data[:20], cut=True))
    assert (cut.wire_length, cut.error, cut.findings[0].detail) == (20, None, "20 bytes were captured")
    assert b"wire_length" not in cut.as_json()
