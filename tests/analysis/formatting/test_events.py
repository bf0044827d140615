# SPDX-License-Identifier: GPL-2.0-or-later
"""Who is named in sentences about events, numbers and moments, whatever the words between are."""

from __future__ import annotations

import re
from collections import Counter
from typing import Any, cast

import pytest

from scapy_chitchat.analysis.formatting import events as sentences
from scapy_chitchat.analysis.formatting.times import date_text, generation_text
from scapy_chitchat.cli.commands.probe import _print_omitted
from scapy_chitchat.cli.common import WrongUsage, counted
from scapy_chitchat.cli.options.clusters import Times
from scapy_chitchat.cli.options.shared import check_cluster_id, check_output
from scapy_chitchat.cli.printing import problems
from scapy_chitchat.cluster import Event
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.summary import summary
from scapy_chitchat.replay.tally import Tally

NAMES = ("anna", "bert", "carl", "dora")


def event(kind: Any, node_id: str = "anna", observer: str = "", **more: Any) -> Event:
    by = ChitchatId(observer, 1, "") if observer else None
    return Event(time=0, decimals=9, frame=1, event=kind, cluster_id="c", node_id=node_id, observer=by, **more)


def named(text: str) -> list[str]:
    """The nodes that a text names, in its order."""
    return re.findall("|".join(NAMES), text)


@pytest.mark.parametrize(
    ("events", "names"),
    [
        ([event("dead", "anna", "bert")], ["bert", "anna"]),
        ([event("dead", "anna", "bert"), event("dead", "anna", "carl")], ["anna", "bert", "carl"]),
        ([event("dead", "anna", "bert"), event("dead", "carl", "bert")], ["bert", "anna", "carl"]),
        ([event("dropped", "anna", "bert"), event("dropped", "anna", "carl")], ["anna", "bert", "carl"]),
        ([event("dropped", "anna", "bert"), event("dropped", "carl", "bert")], ["bert", "anna", "carl"]),
        ([event("unanswered", "anna", to="dora"), event("unanswered", "carl", to="dora")], ["dora", "anna", "carl"]),
        ([event("not-read", source="bert", type="Ack"), event("not-read", source="carl", type="Ack")], list(NAMES[:3])),
    ],
)
def test_together_names_each_node_of_several_events_exactly_once(events: list[Event], names: list[str]) -> None:
    said = sentences.together(events)
    assert sorted(named(said)) == sorted(names)
    assert "None" not in said


def test_sentence_names_the_subject_and_the_observer() -> None:
    assert named(sentences.sentence(event("joined", "anna"))) == ["anna"]
    assert named(sentences.sentence(event("dropped", "anna", "bert"))) == ["anna", "bert"]


def test_times_zone_is_start_unless_utc_or_local_is_given() -> None:
    assert [Times(**options).zone for options in ({}, {"utc": True}, {"local": True})] == ["start", "utc", "local"]
    with pytest.raises(WrongUsage):
        Times(utc=True, local=True)
    assert date_text(1_700_000_000_123_456_789) == "2023-11-14 22:13:20.123Z"
    assert date_text(10**30).startswith("1000000000")
    assert [generation_text(1_700_000_000 * unit) for unit in (1, 10**3, 10**6, 10**9)] == ["2023-11-14 22:13:20Z"] * 4
    assert [generation_text(generation_id) for generation_id in (7, 1_420_070_399)] == ["7", "1420070399"]


def test_print_omitted_prints_a_line_with_the_count_unless_it_is_0() -> None:
    said: list[str] = []
    for number in (0, 1, 1200):
        _print_omitted(said.append, number, "key")
    assert [re.findall(r"\d[\d,]*", line)[0] for line in said] == ["1", "1,200"]
    assert (counted(1, "key"), counted(0, "key"), counted(2, "entry", "entries")) == ("1 key", "0 keys", "2 entries")


def test_check_output_and_check_cluster_id_return_valid_values_unchanged() -> None:
    assert (check_output("a.pcap"), check_cluster_id(None), check_cluster_id("prod")) == ("a.pcap", None, "prod")


def test_print_worst_prints_the_worst_ongoing_problem_and_counts_the_others(capsys: pytest.CaptureFixture[str]) -> None:
    found = [
        Problem(kind="dead", severity=severity, nodes=[name], since=1, until=until, text=name, evidence=[], next="look")
        for name, severity, until in (("dora", "problem", 5), ("anna", "problem", None), ("bert", "warning", None))
    ]
    problems.print_worst("", found, "a.pcap")
    shown = capsys.readouterr().out
    assert named(shown) == ["anna"]
    assert "1 more" in shown
    problems.print_worst("", found[:1], "a.pcap")
    assert capsys.readouterr().out == ""
    assert problems.count_by_severity(cast(Any, found)) == "2 problems, 1 warning"


def test_replay_summary_counts_both_syns_and_syn_acks_as_requests() -> None:
    lines = summary(Tally(sent=Counter(Syn=2, SynAck=1)), to_file=False, to_node=True, is_timed=True)
    assert any(re.findall(r"\d+", line) == ["0", "3"] for line in lines)
