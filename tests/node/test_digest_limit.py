# SPDX-License-Identifier: GPL-2.0-or-later
"""The digest sizes at which a node panics or stops sending, as given in docs/reference/protocol-details.md."""

from __future__ import annotations

import pytest

from benchmarks.digest_limit import Question, outcome
from scapy_chitchat.wire.protocol import DIGEST_NEAR_LIMIT


@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize(
    ("question", "expected"),
    [
        (Question("0.9", "newcomer"), {65_502: "answers", 65_503: "silent"}),
        (Question("0.9", "member"), {65_406: "answers", 65_407: "panics"}),
        (Question("0.11", "newcomer"), {65_406: "answers", 65_407: "panics", 65_506: "panics", 65_507: "silent"}),
        (Question("0.13", "own Syn"), {65_497: "sent", 65_498: "not sent"}),
        (Question("0.13", "newcomer"), {65_403: "answers", 65_404: "panics", 70_000: "panics"}),
        (Question("0.13", "newcomer", node_protocol=1, syn_protocol=1), {65_403: "answers", 65_404: "panics"}),
    ],
)
def test_real_node_stops_answering_at_the_documented_digest_size(question: Question, expected: dict[int, str]) -> None:
    assert {size: outcome(question, size) for size in expected} == expected
    assert min(expected) > DIGEST_NEAR_LIMIT, "the warning comes before"
