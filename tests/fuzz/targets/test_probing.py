# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for what a Target learns by probing its node: who the node is, and whether it is still working."""

from contextlib import closing

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz import Known, Target, TargetDownError, case
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.net.udp import Line
from scapy_chitchat.node.requests import ask, syn
from scapy_chitchat.records.classes import Ack
from scapy_chitchat.records.identity import ChitchatId
from tests.support.fuzzing import (
    FAKE_NODE_PANIC,
    fake_node_command,
    real_node_command,
    spawned_target,
    spawns_fake_node,
    spawns_real_node,
    started,
    udp_server,
)
from tests.support.peers import running_nodes
from tests.support.releases import NEWEST
from tests.support.waiting import TIMEOUT, wait_until, wait_until_at_least

# --- who the node is ---


@spawns_real_node
def test_target_accepts_an_empty_cluster_id():
    with started(spawned_target(real_node_command(cluster_id=""), cluster_id="")) as target:
        assert target.prober.knows_cluster


@spawns_real_node
def test_node_that_advertises_another_address_is_recognized():
    command = real_node_command("--interval 50 --advertise 127.0.0.7:7946")
    with started(spawned_target(command, cluster_id=None)) as target:
        assert target.prober.context.receiver.gossip_advertise_addr == "127.0.0.7:7946"

        newer_member = ChitchatId("newer", 2**63, "127.66.0.1:9")
        target.send([encode(syn_ack([entry(newer_member)], ()))])
        target.prober.ask_all()
        assert target.prober._own_ids() == [target.prober.context.receiver]


REMOTE_MEMBER = ChitchatId("other", 2, "192.0.2.7:7280")


@pytest.fixture
def node_with_remote_member():
    """The address of a server that answers like a node whose cluster has a member on another machine."""

    def answer(request):
        node = ChitchatId("own", 1, f"127.0.0.1:{address[1]}")
        return encode(syn_ack([entry(node), entry(REMOTE_MEMBER)], ()))

    with udp_server(answer) as address:
        yield address


def test_start_refuses_a_node_whose_cluster_has_remote_members(node_with_remote_member):
    with closing(Target(node_with_remote_member, cluster_id="c")) as target, pytest.raises(TargetDownError) as raised:
        target.start()
    assert "has a peer on another machine (192.0.2.7:7280)" in str(raised.value)


def test_start_accepts_remote_members_with_allow_remote(node_with_remote_member):
    with started(Target(node_with_remote_member, cluster_id="c", allow_remote=True)) as target:
        assert REMOTE_MEMBER in target.prober.view.generations


# --- whether it is still working ---


@spawns_fake_node
def test_panic_logged_during_startup_is_not_a_failure_but_a_later_one_is():
    with started(spawned_target(fake_node_command("log-panic", old_panic=1), patience=TIMEOUT)) as target:
        assert target.failure() is None
        target.send([encode(Ack())])
        assert wait_until(target.failure).group == FAKE_NODE_PANIC


@spawns_real_node
def test_silence_due_to_an_oversized_answer_is_a_known_crate_bug():
    """chitchat 0.11 stops answering once its digest doesn't fit in a datagram. That isn't the application's fault."""
    crowd = [entry(ChitchatId(f"{number:0100}", 1, "127.66.0.1:9")) for number in range(600)]
    with started(spawned_target(real_node_command("--interval 50", version="0.11"), patience=0.5)) as target:
        target.send([encode(syn_ack(half, ())) for half in (crowd[:300], crowd[300:])])

        def has_failed_with_crate_bug():
            failure = target.failure()  # on a busy machine, it may look like an ordinary hang at first
            return failure and Known("crate").has(failure.group)

        wait_until(has_failed_with_crate_bug, evidence=target.failure)


@spawns_real_node
def test_node_that_only_answers_v1_is_not_reported_as_silent():
    """The "room" strategy fills a node with so much data that its answer in V0 doesn't fit in a datagram."""
    config = {"version": NEWEST, "protocol": 1, "node_id": "n", "interval": 60_000, "cluster_id": "c"}
    with running_nodes(config) as nodes, started(Target(nodes.address["n"], cluster_id="c", patience=10)) as target:

        def key_count():
            return sum(len(member["key_values"]) for member in nodes.members_known_to("n").values())

        def answer_size(version, timeout):
            with Line(target.launcher.address) as line:
                return ask(line, syn(version, "c"), timeout, lambda data, _: len(data))

        target.send(case("room", seed=1, number=0, context=target.prober.context).messages)
        wait_until_at_least(key_count, 60)
        assert answer_size(version=1, timeout=TIMEOUT) > 0
        assert answer_size(version=0, timeout=1) is None

        assert target.failure() is None
        assert nodes.ask("n", "state")["panics"] == 0
