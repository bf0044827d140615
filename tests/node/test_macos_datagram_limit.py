# SPDX-License-Identifier: GPL-2.0-or-later
"""The probe mentions macOS's limit on datagrams when that could be why a node doesn't answer."""

from __future__ import annotations

import random

import pytest

from scapy_chitchat import decode, encode, probe
from scapy_chitchat.node.probe import NoAnswerError
from tests.support.replaying import ack_with_keys, mock_node

SYSCTL = "net.inet.udp.maxdgram"


def test_no_answer_error_mentions_the_macos_limit() -> None:
    with mock_node("c", max_answers=0) as (address, _), pytest.raises(NoAnswerError) as raised:
        probe(address, "c", timeout=0.01, tries=1)
    assert SYSCTL in str(raised.value).partition("if the node runs on macOS")[2]


@pytest.mark.parametrize(("value_size", "is_mentioned"), [(100, True), (20_000, False)])
def test_macos_limit_is_mentioned_unless_an_answer_has_exceeded_it(
    value_size: int, is_mentioned: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    answer = encode(ack_with_keys(0, 1, value=random.Random(1).randbytes(value_size).hex()))

    def answer_only_syn_acks(line, question, seconds, wanted):
        return wanted(answer, line.address) if decode(question).type == "SynAck" else None

    monkeypatch.setattr("scapy_chitchat.node.probe.ask", answer_only_syn_acks)
    with mock_node("c") as (address, _):
        trouble = probe(address, "c").trouble
    assert trouble.startswith("it does not answer Syns")
    assert (SYSCTL in trouble) == is_mentioned
