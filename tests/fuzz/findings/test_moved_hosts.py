# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests stored findings with hosts that the release which saved them didn't recognize."""

from contextlib import closing, nullcontext

import pytest

from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.strategies.keys import keys_in
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.codec import encode
from tests.support.fuzzing import StubTarget, sample_finding
from tests.support.replaying import ack_with

HOSTS = "a.prod.example,b.prod.example"


@pytest.mark.parametrize("is_nodes_own", [True, False])
def test_hosts_are_moved_and_a_pass_only_counts_if_they_are_the_nodes_own(is_nodes_own):
    case = encode(ack_with(KeyValueOp("db_host", HOSTS, 1, "Set"), KeyValueOp("api_addr", "garbage", 2, "Set")))
    sent = []
    with closing(StubTarget(on_send=sent.extend)) as target:
        target.prober.own_keys = lambda: {"db_host": HOSTS if is_nodes_own else "none"}
        trial = Trial(target, sample_finding((case,), kind="exit"))
        assert not trial.stored_case_fails()
        with nullcontext() if is_nodes_own else pytest.raises(TargetDownError, match="moved to loopback"):
            trial.require_detectable()
    assert [op.value for op in keys_in(sent)] == ["localhost,localhost", "garbage"]
