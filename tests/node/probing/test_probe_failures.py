# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how ``probe`` copes with missing, late and invalid answers, and for the errors that it raises."""

import random
import socket
import threading
from itertools import cycle
from unittest.mock import Mock

import pytest

from scapy_chitchat import Member, Membership, encode, probe
from scapy_chitchat.net.targets import TargetError
from scapy_chitchat.node.probing.probe import NoAnswerError, NotChitchatError, ProbeError
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest, NodeOp, SynAck
from tests.support.packets import EMPTY_ACK
from tests.support.peers import free_port
from tests.support.replaying import ack_with_keys, member_entry
from tests.support.waiting import TIMEOUT

MACOS_SYSCTL = "net.inet.udp.maxdgram"
"""This limits the size of the datagrams that a node on macOS can send."""


def syn_ack(**entry):
    return encode(SynAck(digest=(member_entry(**entry),)))


def scripted(*responses):
    """Return a fake node that answers each request with the next list of datagrams, and then stays silent."""
    remaining = iter(responses)
    return lambda _request: next(remaining, [])


# --- targets ---


@pytest.mark.parametrize(
    "target", ["192.0.2.1:7280", "[2001:db8::1]:7280", "[::ffff:192.0.2.1]:7280", "255.255.255.255:1", "224.0.0.1:1"]
)
def test_probe_of_a_remote_address_needs_allow_remote(monkeypatch, target):
    monkeypatch.setattr("scapy_chitchat.node.probing.probe.Line", lambda _: pytest.fail("a socket was opened"))
    with pytest.raises(TargetError, match="--allow-remote"):
        probe(target, "c")


def test_unknown_host_name_raises_probe_error(monkeypatch):
    monkeypatch.setattr(socket, "getaddrinfo", Mock(side_effect=socket.gaierror(socket.EAI_NONAME, "unknown name")))
    with pytest.raises(ProbeError, match=r"nowhere\.invalid"):
        probe("nowhere.invalid:7280", "c")


@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]"])
def test_probe_of_a_closed_port_says_that_nothing_is_listening(host):
    with pytest.raises(NoAnswerError, match="nothing is listening"):  # a timeout would give a different message
        probe(f"{host}:{free_port()}", "c", timeout=TIMEOUT, tries=1)


def test_connection_refused_ends_the_probe_without_retries(probe_fake_node):
    node = Mock(side_effect=ConnectionRefusedError)
    with pytest.raises(NoAnswerError, match="nothing is listening"):
        probe_fake_node(node)
    assert node.call_count == 1


# --- missing answers ---


def test_probe_retries_an_unanswered_syn(probe_fake_node):
    answer = probe_fake_node(scripted([], [], [syn_ack()]), tries=3)
    assert [member.node_id for member in answer.members] == ["a"]


def test_silent_node_raises_no_answer_error_with_what_was_tried(udp_receiver):
    with pytest.raises(NoAnswerError, match="to 2 Syns in V0 or V1"):
        probe(udp_receiver.endpoint, "c", timeout=0.01, tries=2)


def test_no_answer_says_that_the_node_may_be_stopped_or_hung(probe_fake_node):
    with pytest.raises(NoAnswerError, match="the node may be stopped or hung"):
        probe_fake_node(scripted())


def test_no_answer_error_mentions_the_macos_limit(probe_fake_node):
    with pytest.raises(NoAnswerError, match=f"if the node runs on macOS.*{MACOS_SYSCTL}"):
        probe_fake_node(scripted())


@pytest.mark.parametrize(("value_bytes", "is_mentioned"), [(100, True), (20_000, False)], ids=["small", "large"])
def test_macos_limit_is_mentioned_unless_an_answer_has_exceeded_it(probe_fake_node, value_bytes, is_mentioned):
    ack = encode(ack_with_keys(1, value=random.Random(1).randbytes(value_bytes).hex()))
    answer = probe_fake_node(lambda request: [ack] if request.type == "SynAck" else [])
    assert answer.trouble.startswith("it does not answer Syns")
    assert (MACOS_SYSCTL in answer.trouble) is is_mentioned


def test_probe_is_incomplete_if_the_node_stops_answering(probe_fake_node):
    answer = probe_fake_node(scripted([syn_ack(max_version=1)]))
    assert (answer.is_complete, answer.trouble) == (False, "it stopped answering")
    (member,) = answer.members
    assert (member.told_up_to, member.max_version, member.complete) == (0, 1, False)


def unreliable_node(cluster, fates):
    """Return a fake node that goes through ``fates``, one for each request.

    An answer can be "delivered" or "lost", or arrive "after a duplicate" of the previous one.
    """
    fates = cycle(fates)
    delivered = []

    def respond(syn):
        fate = next(fates)
        if fate == "lost":
            return []
        delivered.append(encode(cluster.answer(syn)))
        return delivered[-2:] if fate == "after a duplicate" else delivered[-1:]

    return respond


@pytest.mark.parametrize(
    ("fates", "version"),
    [
        (["delivered"], None),
        (["lost", "delivered"], None),
        (["after a duplicate"], 0),
        (["delivered", "lost", "after a duplicate"], 1),
        (["lost", "lost", "after a duplicate"], None),
    ],
    ids=str,
)
def test_probe_gets_every_key_despite_lost_and_late_answers(probe_fake_node, fates, version):
    values = {f"key-{number}": f"{number:04}" * 100 for number in range(400)}
    cluster = Membership("c", [Member(node_id, "127.0.0.1:7280", key_values=dict(values)) for node_id in "ab"])

    answer = probe_fake_node(unreliable_node(cluster, fates), version=version)

    assert answer.is_complete, answer.trouble
    assert answer.answers > 4
    received = {member.node_id: {pair.key: pair.value for pair in member.keys} for member in answer.members}
    assert received == {"a": values, "b": values}


# --- invalid answers ---


@pytest.mark.parametrize(
    ("datagram", "reason"),
    [
        pytest.param(b"what?", "bad-magic", id="another protocol"),
        pytest.param(b"\x53\xb0\0\1", "field-short", id="truncated SynAck"),
        pytest.param(EMPTY_ACK, "it sent Ack", id="wrong message type"),
    ],
)
def test_invalid_answer_raises_not_chitchat_error(probe_fake_node, datagram, reason):
    with pytest.raises(NotChitchatError, match=reason):
        probe_fake_node(scripted([datagram]))


def test_probe_ignores_garbage_before_a_valid_answer(udp_receiver):
    def answer_with_garbage_first():
        _, prober = udp_receiver.socket.recvfrom(65535)
        for data in (b"what?", syn_ack()):
            udp_receiver.socket.sendto(data, prober)

    threading.Thread(target=answer_with_garbage_first, daemon=True).start()
    answer = probe(udp_receiver.endpoint, "c", timeout=TIMEOUT, tries=1)
    assert [member.node_id for member in answer.members] == ["a"]


def test_probe_stops_at_its_size_limit_without_calling_a_member_silent(probe_fake_node):
    node = ("a", 1, "127.0.0.1:7280")

    def respond(request):
        known = request.digest[0].max_version if request.digest else 0
        keys = [KeyValueOp(f"k{n}", "v" * 60_000, n + 1, "Set") for n in range(known, min(known + 500, 2500))]
        return [encode(SynAck(digest=(NodeDigest(*node, 5, 0, 2500),), delta=(NodeOp(*node, 0, known), *keys)))]

    answer = probe_fake_node(respond, watch=0.01)
    assert answer.trouble == "its keys and values exceed the probe's limit of 128 MiB"
    assert [(len(member.key_values), member.state) for member in answer.members] == [(2000, None)]
