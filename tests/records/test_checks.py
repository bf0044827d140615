# SPDX-License-Identifier: GPL-2.0-or-later
# ruff: noqa: F403, F405  (the names of the package, imported as users do)
"""Findings: every code can be met, with the right place."""

from __future__ import annotations

import os

import pytest

from scapy_chitchat import *
from scapy_chitchat.records.checks import CODES, finding
from tests.support.finding_examples import FINDING_EXAMPLES, message_bytes


@pytest.mark.parametrize("code", FINDING_EXAMPLES)
def test_findings_reports_each_code_with_its_severity_and_offset(code: str) -> None:
    data, offset = FINDING_EXAMPLES[code]
    found = {each.code: each for each in findings(data)}
    assert code in found
    assert found[code].severity == CODES[code].severity
    assert found[code].text == CODES[code].text
    assert found[code].detail, "what is special about this one"
    assert found[code].detail in found[code].as_dict().values()
    if offset is not None:
        assert found[code].offset == offset


@pytest.mark.parametrize(
    "message", [ChitchatSyn(cluster_id="c", digest=[NODE_ := NodeDigest(node_id="a")]), ChitchatSynAck(), ChitchatAck()]
)
@pytest.mark.parametrize("version", [0, 1])
def test_an_ordinary_message_has_no_findings(message: object, version: int) -> None:
    assert findings(message_bytes(message, version)) == []


def test_finding_as_dict_omits_empty_detail_and_stream() -> None:
    found = finding("reset", 7, "a detail", "delta")
    assert found.as_dict() == {
        "code": "reset",
        "severity": "note",
        "offset": 7,
        "text": CODES["reset"].text,
        "detail": "a detail",
        "stream": "delta",
    }
    assert {"detail", "stream"}.isdisjoint(finding("reset", 7).as_dict())


def test_offset_in_a_v1_digest_refers_to_the_decompressed_stream() -> None:
    digest = [NodeDigest(node_id=os.fsdecode(b"b")), NodeDigest(node_id="a")]
    (found,) = findings(message_bytes(ChitchatSyn(digest=digest), version=1))
    assert (found.code, found.stream, found.offset) == ("unsorted-digest", "digest", len(bytes(digest[0])))


@pytest.mark.parametrize(("size", "codes"), [(65_507, []), (65_508, ["too-long"]), (65_538, ["too-long"])])
def test_message_over_65507_bytes_is_too_long(size, codes) -> None:
    data = bytes(Chitchat() / ChitchatSyn(cluster_id="c" * (size - 8)))
    assert len(data) == size
    assert [each.code for each in findings(data)] == codes


@pytest.mark.parametrize("function", [findings, decode])
@pytest.mark.parametrize("data", [5, "53b00003", None])
def test_argument_that_is_not_a_message_raises_type_error(function, data) -> None:
    with pytest.raises(TypeError, match="data must be bytes"):
        function(data)
