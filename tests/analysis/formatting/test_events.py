# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the sentences that describe events, mainly that they name the right nodes."""

import re
from typing import get_args

import pytest

from scapy_chitchat.analysis.formatting.events import SENTENCES, sentence, together
from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.base.events import Kind
from scapy_chitchat.records.identity import ChitchatId


def event(kind, node_id, *, observer=None, **fields):
    observer_id = ChitchatId(observer, 1, "") if observer else None
    return Event(
        event=kind, node_id=node_id, observer=observer_id, time=0, decimals=9, frame=1, cluster_id="c", **fields
    )


def names_in(text):
    return re.findall("anna|bert|carl", text)


def test_sentence_names_only_the_subject_if_there_is_no_observer():
    assert names_in(sentence(event("joined", "anna"))) == ["anna"]


def test_sentence_names_the_subject_and_the_observer():
    assert names_in(sentence(event("dropped", "anna", observer="bert"))) == ["anna", "bert"]


def test_unread_messages_are_only_blamed_on_the_network_without_another_reason():
    too_new = event("not-read", "anna", source="bert", type="Syn", why="too new")
    lost = event("not-read", "anna", source="carl", type="Syn")
    assert sentence(too_new).endswith(": too new")
    assert together([lost, too_new]).endswith(": too new")
    assert sentence(lost).endswith(": packet loss or a full receive buffer")


def test_every_event_kind_has_a_sentence():
    assert set(get_args(Kind)) == SENTENCES.keys()


def test_bad_cluster_sentence_names_the_other_cluster_if_known():
    assert sentence(event("bad-cluster", "a", other_cluster="prod")).endswith(": prod")
    assert not sentence(event("bad-cluster", "a", other_cluster=None)).endswith(":")


def test_split_sentence_has_no_duration_if_it_began_before_the_capture():
    split = {"sides": [["a", "b"], ["c"]], "since": 0, "from_start": True}
    ongoing, ended = event("split", "", **split), event("split", "", **split, until=1)
    assert "partitioned since before the capture: messages" in sentence(ongoing)
    assert "it was partitioned into c and 2 nodes" in sentence(ended)


def test_together_with_a_single_event_names_its_subject_and_observer():
    assert sorted(names_in(together([event("dead", "anna", observer="bert")]))) == ["anna", "bert"]


@pytest.mark.parametrize(
    "events",
    [
        pytest.param([event("dead", "anna", observer=name) for name in ("bert", "carl")], id="dead, one subject"),
        pytest.param([event("dead", name, observer="anna") for name in ("bert", "carl")], id="dead, one observer"),
        pytest.param([event("dropped", "anna", observer=name) for name in ("bert", "carl")], id="dropped, one subject"),
        pytest.param(
            [event("dropped", name, observer="anna") for name in ("bert", "carl")], id="dropped, one observer"
        ),
        pytest.param([event("unanswered", name, to="anna") for name in ("bert", "carl")], id="unanswered"),
        pytest.param([event("not-read", "anna", source=name, type="Ack") for name in ("bert", "carl")], id="not-read"),
    ],
)
def test_together_names_each_node_of_several_events_exactly_once(events):
    text = together(events)
    assert sorted(names_in(text)) == ["anna", "bert", "carl"], text
    assert "None" not in text


def test_propagated_sentence_only_claims_the_receivers_that_it_knows():
    propagated = event("propagated", "anna", version=3, seconds=0.5, first="bert", last="bert")
    assert sentence(propagated) == "anna version 3 reached bert within 0.500 s of first being seen"


def test_silence_is_given_as_a_lower_bound():
    assert "for at least 6.0 s" in sentence(event("silent", "anna", seconds=6.0, silent="subject"))


def test_unmatched_message_is_not_said_to_be_missing_from_the_capture():
    assert "could not be matched" in sentence(event("not-captured", "anna", count=1))


def test_rejecting_node_is_counted_once_if_its_name_is_only_learned_later():
    unnamed = event("bad-cluster", "anna", to="b:1")
    named = event("bad-cluster", "anna", to="b:1", observer="bert", other_cluster="prod")
    assert together([unnamed, named]) == "anna contacted bert, in another cluster: prod"
