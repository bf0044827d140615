# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how a report counts messages, bytes, keys and decoder findings."""

from collections import Counter

import pytest

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.records.classes import Ack, KeyValueOp
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.report.bins import FIRST_WIDTH, MAX_BINS
from scapy_chitchat.report.summary import finding_items
from scapy_chitchat.report.texts import finding_rows
from scapy_chitchat.report.traffic import TYPES, PrefixTotals, Traffic, key_prefix
from tests.support.scripted_gossip import A, B, ScriptedGossip
from tests.support.scripted_messages import Section, delta_records, kv


def captured(data, frame=1):
    datagram = Datagram(
        frame=frame,
        time=1,
        decimals=9,
        source="10.0.0.1",
        source_port=7280,
        destination="10.0.0.2",
        destination_port=7280,
        data=data,
        cut=False,
    )
    return CapturedMessage(datagram)


def counts(**messages_by_type):
    """Return the contents of one bin of ``Traffic.types``."""
    return [messages_by_type.get(message_type, 0) for message_type in TYPES]


@pytest.fixture
def handshake():
    """A Syn, a SynAck and an Ack from a cluster of three nodes."""
    gossip = ScriptedGossip()
    gossip.round(A, B)
    return gossip.sent


def test_traffic_is_counted_by_type_and_time(handshake):
    traffic = Traffic(0)
    for bin_number in (0, 0, 2):
        for message in handshake:
            traffic.add(message, bin_number * FIRST_WIDTH)
    assert traffic.types.all() == [counts(Syn=2, SynAck=2, Ack=2), None, counts(Syn=1, SynAck=1, Ack=1)]
    assert traffic.bytes == 3 * sum(len(message.data) for message in handshake)


def test_largest_digest_has_the_size_and_entries_of_the_syn(handshake):
    traffic = Traffic(0)
    for message in handshake:
        traffic.add(message, 0)
    syn, _, _ = handshake
    assert traffic.largest_digest().size == len(syn.data)
    assert traffic.largest_digest().entries == 3


def test_traffic_merges_bins_when_a_capture_outlasts_max_bins(handshake):
    syn, _, _ = handshake
    traffic = Traffic(0)
    for bin_number in (0, 1, MAX_BINS):
        traffic.add(syn, bin_number * FIRST_WIDTH)
    assert traffic.types.width == 2 * FIRST_WIDTH
    empty_bins = [None] * (MAX_BINS // 2 - 1)
    assert traffic.types.all() == [counts(Syn=2), *empty_bins, counts(Syn=1)]


def test_counts_agree_with_the_decoded_message(verdicts):
    valid_with_findings = 0
    for verdict in verdicts[::5]:
        message = captured(bytes.fromhex(verdict["hex"]))
        traffic, record = Traffic(0), message.message
        traffic.add(message, 0)
        assert set(traffic.findings) == {finding.code for finding in message.findings}
        if record is None:
            continue
        assert traffic.types.all() == [counts(**{record.type: 1})]
        assert traffic.largest_digest().entries == (len(digest_of(record)) if record.type == "Syn" else 0)
        prefixes = Counter(key_prefix(op.key) for op in delta_of(record) if type(op) is KeyValueOp)
        assert {prefix: totals.key_values for prefix, totals in traffic.prefixes.items()} == prefixes
        if message.findings:
            valid_with_findings += 1
    assert valid_with_findings > 10, "the sample should include unusual messages"


@pytest.mark.parametrize(
    ("key", "size_in_bytes", "codes"),
    [pytest.param("k", 2, [], id="ASCII"), pytest.param("é", 3, ["non-ascii-key"], id="non-ASCII")],
)
def test_key_sizes_and_findings_in_a_delta_are_counted(key, size_in_bytes, codes):
    ack = Ack(delta=delta_records([Section(A, [kv(key, value="v", version=1)])]))
    traffic = Traffic(0)
    traffic.add(captured(encode(ack)), 0)
    assert traffic.prefixes == {key: PrefixTotals(size_in_bytes, key_values=1)}
    assert list(traffic.findings) == codes


def test_banner_quotes_the_code_of_a_finding():
    garbage = captured(bytes(20))
    traffic = Traffic(0)
    traffic.add(garbage, 0)
    (item,) = finding_items(traffic)
    assert item.text.startswith('1 message flagged as "bad-magic": ')


def test_finding_rows_lists_an_undecodable_message_without_a_cluster():
    garbage = captured(bytes(20), frame=7)
    traffic = Traffic(0)
    traffic.add(garbage, 0)
    traffic.add(garbage, 0)
    assert traffic.findings["bad-magic"].receivers == {"10.0.0.2:7280": 2}

    (row,) = finding_rows(traffic.findings, names=None)
    severity, code, _description, messages, receivers, first_frame = row
    assert (severity, code) == ("error", "bad-magic")
    assert (messages, receivers, first_frame) == ("2", "10.0.0.2:7280", "7")


@pytest.mark.parametrize(
    ("key", "prefix"),
    [("indexer.task:01J", "indexer.task:…"), ("a/b:c", "a/…"), ("readiness", "readiness"), (":x", ":x")],
)
def test_key_prefix_ends_at_the_first_colon_or_slash(key, prefix):
    assert key_prefix(key) == prefix
