# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for what a Campaign reports about nodes that fail in various ways, and about harmless servers."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz import Campaign, Case, Plan, Target, TargetDownError, read_finding
from scapy_chitchat.fuzz.findings import narrowing
from scapy_chitchat.fuzz.process import Process, fill_placeholders
from scapy_chitchat.fuzz.strategies.messages import syn_ack
from scapy_chitchat.records.classes import Ack
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.protocol import MessageType
from tests.support.fuzzing import (
    FAKE_NODE_EXIT,
    FAKE_NODE_PANIC,
    UNLIMITED_RATE,
    StubTarget,
    fake_node_command,
    real_node_command,
    run_plan,
    spawned_target,
    spawns_fake_node,
    spawns_real_node,
    started,
    udp_server,
)
from tests.support.waiting import TIMEOUT, wait_until

pytestmark = pytest.mark.usefixtures("no_batch_worker")


def test_campaign_can_run_outside_the_main_thread(tmp_path):
    plan = Plan(strategies=("order", "lives"), cases=30, rate=UNLIMITED_RATE)
    with ThreadPoolExecutor(1) as thread:
        campaign = thread.submit(run_plan, StubTarget(), plan, tmp_path).result()
    assert campaign.progress.cases == 30


def test_campaign_without_cases_raises_target_down_error(tmp_path):
    with pytest.raises(TargetDownError, match="no cases were sent"):
        run_plan(StubTarget(), Plan(cases=0), tmp_path)


# --- nodes that fail ---


@spawns_fake_node
@pytest.mark.parametrize(
    ("on_ack", "group", "kind"),
    [
        pytest.param("exit", FAKE_NODE_EXIT, "exit", id="exit"),
        pytest.param("signal", "ended with signal 40", "exit", id="signal", marks=pytest.mark.long),
        pytest.param("hang", "no longer answers a Syn", "silence", id="hang", marks=pytest.mark.long),
    ],
)
def test_campaign_reduces_an_exit_a_signal_or_a_hang_to_the_ack_that_causes_it(
    tmp_path, monkeypatch, on_ack, group, kind
):
    monkeypatch.setattr(narrowing, "NARROW_PATIENCE", 0.4)
    monkeypatch.setattr(narrowing, "FIRM_TRIES", 2)
    target = spawned_target(fake_node_command(on_ack), patience=2.0)
    plan = Plan(strategies=("order",), cases=300, stop_on_first=True, narrow_seconds=3.0)

    (finding,) = run_plan(target, plan, tmp_path).progress.findings

    assert (finding.group, finding.kind) == (group, kind)
    assert finding.confirmed, finding.repetitions
    assert [type_of(message) for message in finding.messages] == [MessageType.Ack]
    assert read_finding(Path(finding.folder)).messages == finding.messages


@spawns_fake_node
def test_backtraces_are_only_enabled_when_a_finding_is_replayed(tmp_path, monkeypatch):
    """A real node takes a tenth of a second to print a backtrace, which would slow the campaign down."""
    monkeypatch.setenv("RUST_BACKTRACE", "1")
    logs = []

    def record_logs():
        logs.extend(finding.stderr for finding in campaign.progress.findings)

    with closing(spawned_target(fake_node_command("panic"))) as target:
        plan = Plan(strategies=("order",), stop_on_first=True, narrow_seconds=0.0)
        campaign = Campaign(target, plan, tmp_path, watch=record_logs)
        campaign.run()

    (finding,) = campaign.progress.findings
    assert finding.group == FAKE_NODE_PANIC
    assert "RUST_BACKTRACE=0" in logs[0]
    assert "RUST_BACKTRACE=1" in finding.stderr


class OracleThatCausesAPanic:
    """Makes the fake node log a panic while it is being checked, and reports nothing itself."""

    def begin(self, target):
        pass

    def check(self, target, wanted):
        target.tell(encode(Ack()))
        wait_until(target.launcher.has_panicked, evidence=target.launcher.log_text)
        return []


@spawns_fake_node
def test_panic_during_the_oracles_checks_of_the_last_case_is_a_finding(tmp_path, monkeypatch):
    monkeypatch.setattr(narrowing, "FIRM_TRIES", 1)
    target = spawned_target(fake_node_command("log-panic"), patience=TIMEOUT, oracles=[OracleThatCausesAPanic()])
    with started(target):
        campaign = Campaign(target, Plan(narrow_seconds=0.0), tmp_path)
        campaign.run_cases([Case("given", seed=1, number=0, messages=(b"harmless",))])
    assert [finding.group for finding in campaign.progress.findings] == [FAKE_NODE_PANIC]


@pytest.mark.long
@spawns_real_node
def test_campaign_without_spawn_saves_an_untried_finding_and_stops(tmp_path):
    """After a panic, this node keeps running but stops answering. The fuzzer has no way of restarting it."""
    target = spawned_target(command="", cluster_id=None, patience=1.0)
    command = real_node_command("--interval 50", cluster_id="unguessable")
    node = Process(fill_placeholders(command, listen=target.address_text, node_id="own", seed=""))
    try:
        wait_until(lambda: "ready" in node.log.text(), evidence=node.log.text)
        campaign = Campaign(target, Plan(strategies=("strings",), cases=3000), tmp_path)
        with closing(target), pytest.raises(TargetDownError, match="see --spawn"):
            campaign.run()
        assert "panicked" in node.log.text()
        assert node.exit_code is None
    finally:
        node.end()

    assert target.prober.context.cluster_id == "unguessable"
    (finding,) = campaign.progress.findings
    assert finding.tries == 0
    assert read_finding(Path(finding.folder)).messages == finding.messages


# --- servers that don't fail ---


@pytest.mark.long
@pytest.mark.usefixtures("private_network", "short_fuzzer_waits")
def test_echo_server_causes_no_findings(tmp_path):
    with udp_server(lambda datagram: datagram) as address:
        campaign = run_plan(Target(address, cluster_id="c"), Plan(cases=300), tmp_path)
    assert campaign.progress.findings == []
    assert campaign.progress.cases == 300
    assert not campaign.target.prober.is_node


@pytest.mark.long
@pytest.mark.usefixtures("private_network")
def test_slow_node_causes_no_findings(tmp_path):
    def answer_slowly(datagram):
        is_probe = type_of(datagram) is MessageType.Syn and len(datagram) <= 20
        time.sleep(0.25 if is_probe else 0.02)
        return encode(syn_ack((), ())) if is_probe else None

    with udp_server(answer_slowly) as address:
        plan = Plan(cases=6, strategies=("addresses", "truncation"))
        campaign = run_plan(Target(address, cluster_id="c"), plan, tmp_path)
    assert campaign.progress.findings == []
    assert campaign.target.classifier.slowest > 0.2
