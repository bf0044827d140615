# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for nodes whose supervisor restarts them after a crash and discards their log.

The fuzzer sees neither the panic nor the exit. It can only notice that the node has started afresh.
"""

from contextlib import closing

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz import Campaign, Case, Plan, watched_target
from scapy_chitchat.fuzz.failures.catalogue import RESTARTED
from scapy_chitchat.fuzz.findings import narrowing
from scapy_chitchat.fuzz.process import Process, fill_placeholders
from scapy_chitchat.fuzz.strategies.messages import entry, section, syn_ack
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from tests.support.fuzzing import real_node_command, spawned_target_with_oracles, spawns_real_node, started
from tests.support.peers import free_port
from tests.support.waiting import TIMEOUT

pytestmark = spawns_real_node

STRANGER = ChitchatId("nobody", 1, "127.66.0.1:9")


def supervised_node(options=""):
    node = real_node_command(f"--key color=red --key size=7 --exit-on-panic {options}")
    return f"""sh -c 'while true; do "$@" <&0 2>/dev/null; done' sh {node}"""


def failing_findings_after_crashes(target, folder, crashes):
    """Crash the node with a key that starts with a multi-byte character, which is a known bug in the crate."""
    message = encode(syn_ack([entry(STRANGER)], section(STRANGER, [KeyValueOp("é", "", 1, "Set")])))
    campaign = Campaign(target, Plan(narrow_seconds=0.1), folder)
    campaign.run_cases([Case("given", seed=1, number=number, messages=(message,)) for number in range(crashes)])
    return [finding for finding in campaign.progress.findings if finding.fails]


@pytest.mark.long
def test_crash_hidden_by_a_spawned_supervisor_is_confirmed_as_a_restart(tmp_path):
    with started(spawned_target_with_oracles(supervised_node())) as target:
        (finding,) = failing_findings_after_crashes(target, tmp_path, crashes=1)
    assert finding.group == RESTARTED.group
    assert finding.confirmed, finding.repetitions


@pytest.mark.long
@pytest.mark.parametrize("options", ["", "--generation 5"], ids=["new generation", "same generation"])
def test_crash_under_an_external_supervisor_is_reported_as_a_restart(tmp_path, monkeypatch, options):
    monkeypatch.setattr(narrowing, "FIRM_TRIES", 1)  # each try takes most of a second
    address = f"127.0.0.1:{free_port()}"
    supervisor = Process(fill_placeholders(supervised_node(options), listen=address, node_id="a", seed=""))
    try:
        with closing(watched_target(address, command="", cluster_id="c", patience=TIMEOUT)) as target:
            target.start()
            target.prober.ask_all()
            (finding,) = failing_findings_after_crashes(target, tmp_path, crashes=2)
    finally:
        supervisor.end()
    assert (finding.group, finding.seen, finding.tries) == (RESTARTED.group, 2, 1)
