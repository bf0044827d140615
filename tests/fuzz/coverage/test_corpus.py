# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the corpus, which is a folder of the cases that reached new code."""

from scapy_chitchat import decode, encode
from scapy_chitchat.fuzz.coverage.corpus import Corpus, minimize_corpus, read_corpus
from scapy_chitchat.fuzz.coverage.mapping import Place
from scapy_chitchat.fuzz.strategies.draw import ANY_NODE, Context
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.variation import readdress
from scapy_chitchat.records.identity import ChitchatId
from tests.support.commands import run
from tests.support.fuzzing import CONTEXT


def test_corpus_keeps_pauses_and_invalid_messages(tmp_path):
    case = (b"invalid", Pause(20), b"also invalid")
    Corpus(tmp_path).add(case, CONTEXT, "a comment")
    assert read_corpus(tmp_path) == [case]


def test_corpus_cases_can_be_readdressed_to_any_node(tmp_path):
    about_the_target = (encode(syn_ack([entry(CONTEXT.receiver)], ())),)
    Corpus(tmp_path).add(about_the_target, CONTEXT, "a comment")
    (stored,) = Corpus(tmp_path).cases
    assert decode(stored[0]).digest[0].node_id == ANY_NODE.receiver.node_id

    other_node = Context("elsewhere", ChitchatId("another", 9, "127.0.0.1:9"))
    (for_other_node,) = readdress(stored, ANY_NODE, other_node)
    assert decode(for_other_node).digest[0].node_id == "another"
    assert readdress(stored, ANY_NODE, CONTEXT) == about_the_target


def test_minimize_corpus_drops_redundant_cases_and_messages():
    def places_reached(messages):
        """Each letter reaches a line of its own, and an empty message reaches nothing."""
        lines = [ord(message) for message in messages if message]
        return {Place("main.rs", (line, 1), (line, 2), False) for line in lines}

    cases = [(b"a",), (b"a", b"b"), (b"c", b"", b"d", b"a"), (b"d",), (b"",)]
    assert minimize_corpus(cases, places_reached, seconds=60) == [(b"c", b"d", b"a"), (b"b",)]


def test_unreadable_corpus_file_exits_2_and_is_named(tmp_path, udp_receiver):
    (tmp_path / "broken.pcapng").write_bytes(b"not a capture")
    result = run("fuzz", "run", "--to", udp_receiver.endpoint, "--corpus", tmp_path)
    assert result.returncode == 2
    assert "broken.pcapng" in result.stderr
