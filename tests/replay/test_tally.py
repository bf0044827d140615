# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``Tally``, which counts what a replay has sent, skipped and got answers to."""

import random
from collections import Counter
from itertools import islice

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.records.sections import delta_of
from scapy_chitchat.replay import Choice, LoopbackAddresses, Messages, Rewriting, Tally, ToFile, play
from tests.support import PCAPS

GOSSIP_PORT = 7282
"""The port that the nodes in the Quickwit capture use."""


@pytest.mark.parametrize(
    ("answers", "answered", "unanswered"),
    [
        pytest.param(Counter(SynAck=5, Ack=1), 4, 1, id="too many SynAcks"),
        pytest.param(Counter(SynAck=1, Ack=7), 3, 2, id="too many Acks"),
    ],
)
def test_surplus_answers_are_not_counted_as_answered(answers, answered, unanswered):
    tally = Tally(sent=Counter(Syn=3, SynAck=2, Ack=9), answers=answers)
    assert (tally.wanted, tally.answered, tally.unanswered) == (5, answered, unanswered)


def test_syn_that_gets_bad_cluster_is_neither_answered_nor_unanswered():
    tally = Tally(sent=Counter(Syn=3), answers=Counter(SynAck=1, BadCluster=1))
    assert (tally.answered, tally.unanswered) == (1, 1)


# --- random captures and options ---


@pytest.fixture(scope="module")
def real_messages():
    return list(islice(read_messages(PCAPS / "quickwit-rolling-restart.pcap.gz"), 1500))


def write_messy_capture(path, real_messages, rng):
    """Write 40 real messages with random losses, duplicates, damage and other traffic. Return the datagram count."""
    starts = [index for index, captured in enumerate(real_messages) if delta_of(captured.message)]
    start = rng.choice(starts)
    with CaptureWriter(path) as writer:
        for captured in real_messages[start : start + 40]:
            truncated, unknown_type = captured.data[:-3], captured.data[:3] + b"\x09"
            (data,) = rng.choices([captured.data, truncated, unknown_type, b"not chitchat"], weights=[6, 1, 1, 1])
            for _ in range(rng.choice([0, 1, 1, 1, 2])):
                writer.datagram((captured.source, captured.destination), data, captured.nanoseconds)
    return writer.packets


def some_of(rng, **options):
    return {name: value for name, value in options.items() if rng.random() < 0.4}


def random_selection(rng):
    """Return random options for ``Messages`` that affect which messages are sent, and how often."""
    types = frozenset(rng.sample(["Syn", "SynAck", "Ack", "refused"], 2))
    choice = Choice(**some_of(rng, types=types, sender="*indexer*", in_time=lambda nanoseconds: nanoseconds % 7 > 0))
    return {"choice": choice, **some_of(rng, passes=3, skip_refused=True, drop_duplicates=True, ports=[GOSSIP_PORT])}


def random_rewriting(rng):
    names = some_of(rng, cluster_id="c", nodes={"quickwit-indexer-0": "a"}, loopback=LoopbackAddresses())
    numbers = some_of(rng, new_generation=True, heartbeat_offset=5, version=1, fill_gaps=True)
    return Rewriting(**names, **numbers)


def replay_to_file(capture, output, **options):
    messages = Messages([capture], **options)
    return play(messages, ToFile(str(output), messages.rewriter.rewriting))


@pytest.mark.parametrize("seed", range(20))
def test_tally_accounts_for_every_datagram_with_any_options(real_messages, tmp_path, seed):
    rng = random.Random(seed)
    capture, output = tmp_path / "in.pcapng", tmp_path / "out.pcapng"
    datagrams = write_messy_capture(capture, real_messages, rng)
    options = random_selection(rng) | some_of(rng, keep_to="127.0.0.1:7280")

    tally = replay_to_file(capture, output, rewriting=random_rewriting(rng), **options)

    passes = options.get("passes", 1) if tally.sent else 1  # a pass that sends nothing isn't repeated
    assert (tally.sent + tally.skipped + tally.not_selected).total() == datagrams * passes + tally.added
    if tally.sent:
        assert len(list(read_messages(output, ports=[GOSSIP_PORT]))) == tally.sent.total()


@pytest.mark.parametrize("seed", range(20, 40))
def test_rewriting_changes_no_counts_except_for_added_messages(real_messages, tmp_path, seed):
    rng = random.Random(seed)
    capture, output = tmp_path / "in.pcapng", tmp_path / "out.pcapng"
    write_messy_capture(capture, real_messages, rng)
    options = random_selection(rng)

    plain = replay_to_file(capture, output, **options)
    rewritten = replay_to_file(capture, output, rewriting=random_rewriting(rng), **options)

    assert (rewritten.skipped, rewritten.not_selected) == (plain.skipped, plain.not_selected)
    assert (rewritten.sent - plain.sent).total() == rewritten.added
