# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for which captured messages the fuzzer and the fixture use, and what they say about the others."""

from contextlib import closing

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import Chitchat, decode, encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli.commands.fuzz.node_options import open_corpus
from scapy_chitchat.fuzz import Campaign, Plan
from scapy_chitchat.fuzz.seeds import loopback_seeds
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import KeyValueOp, Syn
from scapy_chitchat.testing.given_cases import read_cases
from scapy_chitchat.testing.node import NodeUnderTest
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.support.commands import run
from tests.support.fuzzing import fake_node_command, spawned_target, spawns_fake_node
from tests.support.replaying import LOOPBACK_ENDPOINTS, ack_with, member_entry, member_syn

NETWORK_ENDPOINTS = Endpoints("10.0.0.1", 7280, "10.0.0.2", 7280)
PRODUCTION = encode(member_syn("production", gossip_advertise_addr="10.0.0.1:7280"))
NEWER = PRODUCTION[:2] + b"\x7f" + PRODUCTION[3:]


def write_capture(path, messages, ends=NETWORK_ENDPOINTS):
    with CaptureWriter(path) as writer:
        for index, data in enumerate(messages):
            writer.datagram(ends, data, index)
    return path


def generate(folder, messages, *options):
    capture = write_capture(folder / "in.pcapng", messages)
    output = "-w", folder / "cases.pcapng"
    return run("fuzz", "generate", "--strategy=mutation", "-c", 50, "--capture", capture, *output, *options)


@pytest.mark.parametrize(("messages", "exit_code"), [([PRODUCTION, NEWER], 0), ([NEWER], 2)])
def test_generate_says_what_to_do_about_unreadable_messages(tmp_path, messages, exit_code):
    result = generate(tmp_path, messages)
    assert result.returncode == exit_code
    assert "left out 1 message" in result.stderr
    assert "--allow-remote" in result.stderr


def test_generate_with_allow_remote_uses_every_message_and_writes_packets_from_the_network(tmp_path):
    assert generate(tmp_path, [NEWER], "--allow-remote").stderr == ""
    cases = list(read_messages(tmp_path / "cases.pcapng"))
    assert len(cases) >= 50
    assert {case.datagram.source for case in cases} == {"192.0.2.1"}
    assert any(b"production" in case.data for case in cases)


def test_seed_that_cannot_be_moved_to_loopback_is_left_out():
    small = Syn(cluster_id="", digest=(member_entry(gossip_advertise_addr="10.0.0.1:7280"),))
    too_large = encode(Syn(cluster_id="c" * (MAX_DATAGRAM + 1 - len(encode(small))), digest=small.digest))
    warnings = []
    assert loopback_seeds([too_large], "127.0.0.1", warnings.append) == ()
    assert "left out 1 captured message" in warnings[0]


@pytest.mark.parametrize("message", [PRODUCTION, NEWER], ids=["readable", "newer"])
def test_production_capture_in_a_corpus_is_left_out_unless_remote_addresses_are_allowed(tmp_path, capsys, message):
    write_capture(tmp_path / "production.pcapng", [message])
    write_capture(tmp_path / "crafted.pcapng", [b"invalid"], LOOPBACK_ENDPOINTS)
    assert open_corpus(str(tmp_path)).cases == [(b"invalid",)]
    assert "production.pcapng" in capsys.readouterr().err
    assert open_corpus(str(tmp_path), allow_remote=True).cases == [(b"invalid",), (message,)]


def test_given_layer_that_cannot_be_read_is_only_accepted_from_a_loopback_packet():
    def layer_from(source):
        return (IP(src=source, dst="127.0.0.1") / UDP() / Chitchat(NEWER))[Chitchat]

    (case,) = read_cases([layer_from("127.0.0.1")])
    assert case.messages == (NEWER,)
    with pytest.raises(ValueError, match="cannot be read in full"):
        read_cases([layer_from("10.0.0.1")])


def network_layer(data):
    return (IP(src="10.0.0.1", dst="10.0.0.2") / UDP() / Chitchat(data))[Chitchat]


@pytest.mark.parametrize(
    "arrange",
    [list, iter, lambda layers: [layers], lambda layers: [[layer] for layer in layers]],
    ids=["list", "iterator", "one case", "one case each"],
)
def test_given_layer_that_cannot_be_read_is_left_out_unless_nothing_is_left(arrange):
    with pytest.warns(UserWarning, match="left out 1 message.*bytes"):
        cases = list(read_cases(arrange([network_layer(NEWER), network_layer(PRODUCTION)])))
    assert [case.messages for case in cases] == [(PRODUCTION,)]
    with pytest.raises(ValueError, match=r"left out 2 messages.*bytes"):
        list(read_cases(arrange([network_layer(NEWER), 0, network_layer(NEWER)])))


@spawns_fake_node
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_replay_capture_counts_unreadable_messages_from_the_network_but_sends_local_ones(tmp_path):
    production = write_capture(tmp_path / "production.pcapng", [PRODUCTION, NEWER])
    crafted = write_capture(tmp_path / "crafted.pcapng", [NEWER + b"x"], LOOPBACK_ENDPOINTS)
    with NodeUnderTest(fake_node_command(), findings=tmp_path) as node, pytest.warns(UserWarning, match="left out 1 "):
        progress = node.replay_capture(production, crafted)
    assert (progress.cases, progress.kept_back) == (2, 1)


def test_different_hosts_stay_different_in_seeds():
    keys = [KeyValueOp(f"peer:db{number}.prod.example:7281", "", number, "Set") for number in (1, 2)]
    (seed,) = loopback_seeds([encode(ack_with(*keys))], "127.0.0.1", print)
    assert [op.key for op in decode(seed).delta[1:]] == ["peer:127.218.109.101:7281", "peer:127.16.68.241:7281"]


@spawns_fake_node
def test_campaign_only_uses_an_invalid_message_that_comes_with_a_loopback_packet(tmp_path):
    crafted = PRODUCTION[:3] + b"\x09"
    captured = [NEWER, *read_messages(write_capture(tmp_path / "network.pcapng", [NEWER]))]
    captured += read_messages(write_capture(tmp_path / "local.pcapng", [crafted], LOOPBACK_ENDPOINTS))
    with closing(spawned_target(fake_node_command())) as target:
        with pytest.warns(UserWarning, match="left out 2 messages"):
            Campaign(target, Plan(strategies=("mutation",), cases=1), tmp_path, captured=captured).run()
        assert target.prober.context.captured == (crafted,)
