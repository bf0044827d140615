# SPDX-License-Identifier: GPL-2.0-or-later
"""Cases in time and over several messages: pauses, a peer that remembers, sequences varied."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from scapy_chitchat import decode, encode, read_messages
from scapy_chitchat.fuzz import case
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, read_finding, write_finding
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause, pause_seconds, with_pauses, with_times
from scapy_chitchat.records.classes import NodeOp
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of
from tests.support.commands import run
from tests.support.fuzzing import CONTEXT


def test_pause_round_trips_as_a_gap_between_timestamps() -> None:
    messages = (b"first", b"second", Pause(300), b"third")
    packets = list(with_times(messages, 5))
    assert [moment for moment, _ in packets] == [5, 1005, 300_002_005]
    assert with_pauses(packets) == messages
    assert isinstance(with_pauses(packets)[2], Pause)
    assert pause_seconds(messages) == 0.3


def test_liar_strategy_continues_from_the_versions_that_the_node_holds() -> None:
    context = replace(CONTEXT, held=(entry(FAKE_NODES[0], 40, 1_000, 2_000),))
    starts = set()
    for number in range(100):
        for message in case("liar", 1, number, context).messages:
            starts |= {op.from_version_excluded for op in delta_of(decode(message)) if isinstance(op, NodeOp)}
    assert 2_000 in starts
    assert len(starts & set(range(1_990, 2_020))) > 4


def test_liar_and_variation_give_the_same_case_for_an_equal_context() -> None:
    context = replace(CONTEXT, held=tuple(entry(node, 2, 0, 7) for node in FAKE_NODES), corpus=((b"abc", b"def"),))
    for strategy in ("liar", "variation"):
        assert case(strategy, 1, 5, context) == case(strategy, 1, 5, replace(context))


def test_variation_strategy_varies_the_cases_of_the_corpus() -> None:
    kept = case("sequences", 1, 1, CONTEXT).messages
    varied = [case("variation", 1, number, replace(CONTEXT, corpus=(kept,))).messages for number in range(200)]
    assert sum(bool(set(messages) & set(kept)) for messages in varied) > 60
    assert len(set(varied)) > 150


def test_lives_strategy_has_pauses_and_restarts_members() -> None:
    cases = [case("lives", 1, number, CONTEXT).messages for number in range(30)]
    assert all(map(pause_seconds, cases))
    runs_of_cases = [{node[:2] for message in messages for node in named(message)} for messages in cases]
    assert any(len(runs) > len({node_id for node_id, _ in runs}) for runs in runs_of_cases)


def named(message: bytes) -> list[ChitchatId]:
    return [] if isinstance(message, Pause) else [id_of(entry) for entry in digest_of(decode(message))]


def test_finding_folder_keeps_the_pauses_of_its_case(tmp_path: Path) -> None:
    messages = (encode(syn_ack([entry(FAKE_NODES[0])], ())), Pause(250), encode(syn_ack((), ())))
    finding = CampaignFinding("g", "s", "lives", 1, 0, "127.0.0.1:7280", "", "c", CONTEXT.receiver, messages=messages)
    write_finding(finding, tmp_path / "one")
    again = read_finding(tmp_path / "one").messages
    assert again == messages
    assert pause_seconds(again) == 0.25
    assert "0.25 s later" in (tmp_path / "one" / "case.py").read_text("utf-8")


@pytest.mark.long
def test_generate_json_gives_the_time_of_each_message(tmp_path: Path) -> None:
    path = tmp_path / "lives.pcapng"
    assert run("fuzz", "generate", "--strategy", "lives", "-n", "2", "-w", path).returncode == 0
    lines = [
        json.loads(line)
        for line in run("fuzz", "generate", "--strategy", "lives", "-n", "2", "--json").stdout.splitlines()
    ]
    assert sum(len(line["messages"]) for line in lines) == len(list(read_messages(path, [7280])))
    assert all(len(line["messages"]) == len(line["seconds"]) for line in lines)
    assert lines[0]["seconds"][-1] >= 0.01
