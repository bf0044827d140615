# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``findings()`` on bytes and records, and its fast path, ``is_plain()``.

test_remarks.py has the boundaries of the individual warnings and notes, and test_packet_findings.py has Scapy packets.
"""

import pytest

from scapy_chitchat import encode, findings
from scapy_chitchat.records.checks import CODES, finding, is_plain
from scapy_chitchat.records.classes import Ack, BadCluster, Syn, SynAck
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.wire.protocol import DIGEST_NEAR_LIMIT, STREAM_LIMIT
from tests.records.samples import (
    ack_with_blocks,
    digest,
    finding_codes,
    items_bytes,
    key_op,
    node_op,
    uncompressed_block,
)
from tests.support.finding_examples import FINDING_EXAMPLES

COMPRESSIBLE_DELTA = (node_op("a"), key_op("k", value="v" * 200))


def syn_of_size(size):
    """Return a Syn of ``size`` bytes, nearly all of which are its cluster ID."""
    return encode(Syn(cluster_id="c" * (size - len(encode(Syn())))))


# --- findings ---


@pytest.mark.parametrize("code", FINDING_EXAMPLES)
def test_findings_reports_each_code_with_its_severity_and_offset(code):
    data, expected_offset = FINDING_EXAMPLES[code]
    findings_by_code = {result.code: result for result in findings(data)}
    assert code in findings_by_code

    result = findings_by_code[code]
    assert (result.severity, result.text) == (CODES[code].severity, CODES[code].text)
    assert result.detail != ""
    if expected_offset is not None:
        assert result.offset == expected_offset


@pytest.mark.parametrize("version", [0, 1])
def test_ordinary_messages_have_no_findings(version):
    assert findings(encode(Syn(version, cluster_id="c", digest=digest("a")))) == []
    assert findings(encode(SynAck(version, digest=digest("a", "b"), delta=COMPRESSIBLE_DELTA))) == []
    assert findings(encode(SynAck(version))) == []
    assert findings(encode(Ack(version))) == []
    assert findings(encode(BadCluster(version))) == []


def test_findings_accepts_a_record():
    assert finding_codes(Ack(delta=COMPRESSIBLE_DELTA)) == []
    assert finding_codes(Ack(delta=(key_op("k"),))) == ["no-node"]


@pytest.mark.parametrize("argument", [5, "53b00003", None])
def test_findings_raises_type_error_for_an_int_a_string_or_none(argument):
    with pytest.raises(TypeError, match="must be bytes"):
        findings(argument)


def test_offset_in_a_v1_digest_refers_to_the_decompressed_stream():
    first, second = digest("b", "a")
    (result,) = findings(Syn(version=1, digest=(first, second)))
    assert (result.code, result.stream, result.offset) == ("unsorted-digest", "digest", len(items_bytes(first)))


@pytest.mark.parametrize(("size", "expected"), [(65_507, []), (65_508, ["too-long"])])
def test_message_over_65507_bytes_is_too_long(size, expected):
    assert finding_codes(syn_of_size(size)) == expected


@pytest.mark.parametrize(("size", "expected"), [(65_527, ["trailing-bytes"]), (65_528, ["too-long"])])
def test_trailing_bytes_are_only_too_long_if_they_exceed_an_ipv6_datagram(size, expected):
    """IPv6 can carry 20 bytes more than IPv4. A node doesn't read those, but it doesn't need them either."""
    assert finding_codes(encode(Ack()).ljust(size, b"x")) == expected


def test_finding_as_dict_has_every_value():
    assert finding("reset", offset=7, detail="a detail", stream="delta").as_dict() == {
        "code": "reset",
        "severity": "note",
        "offset": 7,
        "text": CODES["reset"].text,
        "detail": "a detail",
        "stream": "delta",
    }


def test_finding_as_dict_omits_empty_detail_and_stream():
    assert list(finding("reset", offset=7).as_dict()) == ["code", "severity", "offset", "text"]


# --- is_plain ---


@pytest.mark.parametrize(
    "build",
    [
        pytest.param(lambda: encode(SynAck(digest=digest("a", "b"), delta=COMPRESSIBLE_DELTA)), id="SynAck"),
        pytest.param(lambda: encode(Ack(delta=COMPRESSIBLE_DELTA)), id="no digest"),
        pytest.param(lambda: encode(Ack(delta=(node_op("a"), key_op("k", value="v" * 5000)))), id="too long to cache"),
        pytest.param(lambda: syn_of_size(DIGEST_NEAR_LIMIT), id="just too small for digest-near-limit"),
    ],
)
def test_is_plain_is_true_for_a_message_without_findings(build):
    data = build()
    assert finding_codes(data) == []
    assert is_plain(outline(data, STREAM_LIMIT), data)


@pytest.mark.parametrize(
    ("code", "build"),
    [
        ("trailing-bytes", lambda: encode(Ack()) + b"x"),
        ("digest-near-limit", lambda: encode(SynAck(digest=digest("a" * DIGEST_NEAR_LIMIT)))),
        ("unsorted-digest", lambda: encode(SynAck(digest=digest("b", "a")))),
        ("reset", lambda: encode(Ack(delta=(node_op("a", last_gc_version=5),)))),
        ("unusual-blocks", lambda: ack_with_blocks(uncompressed_block(items_bytes(*COMPRESSIBLE_DELTA)))),
    ],
)
def test_is_plain_is_false_for_a_message_with_a_finding(code, build):
    data = build()
    assert finding_codes(data) == [code]
    assert not is_plain(outline(data, STREAM_LIMIT), data)
