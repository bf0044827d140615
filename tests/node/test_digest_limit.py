# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the digest sizes at which a real node panics or goes silent, as given in docs/reference/protocol-details.md.

benchmarks/digest_limit.py runs the experiments, and explains them.
"""

import pytest

from benchmarks.digest_limit import Question, outcome
from scapy_chitchat.wire.protocol import DIGEST_NEAR_LIMIT
from tests.support.releases import NEWEST

V1 = {"node_protocol": 1, "syn_protocol": 1}

LIMITS = [
    (Question("0.9", "newcomer"), {65_502: "answers", 65_503: "silent"}),
    (Question("0.9", "member"), {65_406: "answers", 65_407: "panics"}),
    (Question("0.11", "newcomer"), {65_406: "answers", 65_407: "panics", 65_506: "panics", 65_507: "silent"}),
    (Question(NEWEST, "own Syn"), {65_497: "sent", 65_498: "not sent"}),
    (Question(NEWEST, "newcomer"), {65_403: "answers", 65_404: "panics", 70_000: "panics"}),
    (Question(NEWEST, "newcomer", **V1), {65_403: "answers", 65_404: "panics"}),
]
"""What a node is asked to do, and what happens if its own digest has so many bytes."""


@pytest.mark.long
@pytest.mark.usefixtures("peer", "private_network")  # a panic is detected by sending to the node's closed port
@pytest.mark.parametrize(
    ("question", "expected"),
    LIMITS,
    ids=[f"{question.version}, {question.what}, V{question.syn_protocol}" for question, _ in LIMITS],
)
def test_real_node_stops_answering_at_the_documented_digest_size(question, expected):
    assert {size: outcome(question, size) for size in expected} == expected


def test_digest_near_limit_warns_before_any_release_is_affected():
    assert min(size for _, outcomes in LIMITS for size in outcomes) > DIGEST_NEAR_LIMIT
