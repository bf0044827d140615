# SPDX-License-Identifier: GPL-2.0-or-later
"""A replay is verified only if everything that the user selected has reached the node."""

import random

import pytest
from msgspec import structs
from scapy.layers.inet import IP, UDP
from scapy.packet import Raw

from scapy_chitchat import encode, read_messages, replay_captures
from scapy_chitchat.capture.files.frame import RAW_IP, Frame
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import ip_packets
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, SetMaxVersionOp, Syn
from scapy_chitchat.records.sections import delta_of
from scapy_chitchat.replay import Choice, Rewriting
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.replaying import LOOPBACK_ENDPOINTS, MEMBER_ID, ack_with_keys, mock_node, write_messages


def member_syn(heartbeat=1, cluster_id="c", address=MEMBER_ID[2]):
    return Syn(cluster_id=cluster_id, digest=(NodeDigest(*MEMBER_ID[:2], address, heartbeat, 0, 0),))


def change(start, key, value, version, status="Set"):
    return Ack(delta=(*ack_with_keys(start).delta, KeyValueOp(key, value, version, status)))


@pytest.fixture
def address():
    with mock_node("c", stores_state=True) as (node, _):
        yield node


@pytest.fixture
def replay(tmp_path, address):
    return lambda *messages, **options: replay_captures(
        write_messages(tmp_path, messages), address, **{"cluster_id": "c", "asap": True} | options
    )


def only_warning(result):
    assert (result.ok, result.verified) == (True, False)
    (warning,) = result.warnings
    return warning


@pytest.mark.parametrize("fill_gaps", [False, True])
@pytest.mark.parametrize(
    ("edited", "shown"),
    [(change(0, "k1", "edited", 1), "k1=edited"), (change(0, "k1", "", 1, "Delete"), "k1= (Delete)")],
)
def test_edit_that_the_node_ignores_causes_a_warning(replay, edited, shown, fill_gaps):
    warning = only_warning(replay(member_syn(), ack_with_keys(0, 1, 2), edited, fill_gaps=fill_gaps))
    assert f"the node ignored {shown} with version 1" in warning


def test_edit_that_fill_gaps_drops_causes_a_warning(replay):
    repeated = Ack(delta=(*change(0, "other", "edited", 1).delta, *ack_with_keys(0, 5).delta[1:]))
    warning = only_warning(
        replay(member_syn(), ack_with_keys(0, 1), ack_with_keys(2, 3), repeated, ack_with_keys(3, 4), fill_gaps=True)
    )
    assert "other=edited" in warning


def test_edit_that_a_reset_undoes_causes_a_warning(replay):
    assert "k1=edited" in only_warning(
        replay(member_syn(), change(0, "k1", "edited", 1), ack_with_keys(0, 1, 6, last_gc_version=5))
    )


def test_repeated_and_superseded_values_cause_no_warning(replay):
    result = replay(
        member_syn(),
        ack_with_keys(0, 1),
        ack_with_keys(0, 1),
        change(0, "k1", "edited", 1),
        change(1, "k1", "newer", 2),
        ack_with_keys(0, 1),
    )
    assert (result.verified, result.warnings) == (True, [])


EDIT = change(0, "k1", "edited", 1)


@pytest.mark.parametrize(
    ("in_time", "too_late", "is_verified"),
    [(Ack(), ack_with_keys(1, 2), True), (Ack(), EDIT, True), (EDIT, change(1, "k1", "newer", 2), False)],
    ids=["new key", "edit", "replacement of an edit"],
)
def test_message_after_the_time_limit_does_not_affect_verification(tmp_path, address, in_time, too_late, is_verified):
    with CaptureWriter(tmp_path / "a.pcapng") as out:
        for second, message in ((0, member_syn()), (0, ack_with_keys(0, 1)), (0, in_time), (1000, too_late)):
            out.datagram(LOOPBACK_ENDPOINTS, encode(message), second * 10**9)
    result = replay_captures(tmp_path / "a.pcapng", address, cluster_id="c", seconds=500)
    assert (result.verified, result.keys, not result.warnings) == (is_verified, 1, is_verified)


@pytest.mark.parametrize(
    ("message", "reason"),
    [
        (encode(ack_with_keys(1, 2))[:-1], "1 message that nodes drop as invalid (first in frame 3)"),
        (encode(ack_with_keys(1, 2)) + b"more", "1 message with extra bytes at the end"),
        (member_syn(address="192.0.2.1:7280"), "skipped 1 message with non-loopback addresses"),
        (Ack(delta=(*ack_with_keys(5).delta, SetMaxVersionOp(6))), "the node ignored key updates from 1 member"),
    ],
    ids=["invalid", "trailing bytes", "held back", "after a gap"],
)
def test_message_without_effect_causes_a_warning(replay, message, reason):
    assert reason in only_warning(replay(member_syn(), ack_with_keys(0, 1), message))


def test_rejected_syn_causes_a_warning(replay):
    result = replay(member_syn(), member_syn(cluster_id="other"), member_syn(), cluster_id=None)
    assert "rejected 1 Syn from another cluster" in only_warning(result)


def test_message_that_cannot_be_rewritten_causes_a_warning(replay):
    both = Ack(delta=(*ack_with_keys(0, 1).delta, *ack_with_keys(0, 1, name="b").delta))
    result = replay(member_syn(), both, rewriting=Rewriting(nodes={"b": "a"}))
    assert "never got 1 selected message: two nodes of one delta" in only_warning(result)


def test_messages_left_out_by_skip_refused_do_not_prevent_verification(replay):
    assert replay(member_syn(), encode(ack_with_keys(0, 1))[:-1], skip_refused=True).verified


@pytest.mark.parametrize(("types", "is_verified"), [({"Syn"}, True), ({"Syn", "Ack"}, False)])
def test_truncated_message_prevents_verification_only_if_selected(tmp_path, address, types, is_verified):
    (packet,) = ip_packets(LOOPBACK_ENDPOINTS, encode(ack_with_keys(0, 1)), 2)
    with CaptureWriter(tmp_path / "a.pcapng") as out:
        out.datagram(LOOPBACK_ENDPOINTS, encode(member_syn()), 1)
        out.frame(Frame(2, 2, 9, RAW_IP, packet[:-5], len(packet)))
    result = replay_captures(tmp_path / "a.pcapng", address, cluster_id="c", choice=Choice(frozenset(types)))
    assert (result.ok, result.verified) == (True, is_verified)
    assert any("never got 1 selected message" in line for line in result.warnings) != is_verified


LARGE_ACK = encode(ack_with_keys(0, 1, value=random.Random(1).randbytes(3000).hex()))


@pytest.mark.parametrize(
    ("large", "fragment", "types", "is_verified"),
    [
        (LARGE_ACK, 0, (), False),
        (LARGE_ACK, 0, ("Syn",), True),
        (bytes(3000), 0, (), True),
        (bytes(3000), 1, (), False),
    ],
    ids=["selected", "another type", "another protocol", "no first fragment"],
)
def test_lost_fragment_prevents_verification_if_it_may_have_been_selected(
    tmp_path, address, large, fragment, types, is_verified
):
    with CaptureWriter(tmp_path / "a.pcapng") as out:
        out.datagram(LOOPBACK_ENDPOINTS, encode(member_syn()), 1)
        out.write(list(ip_packets(LOOPBACK_ENDPOINTS, large, 2, mtu=1500))[fragment], 2)
    result = replay_captures(tmp_path / "a.pcapng", address, cluster_id="c", choice=Choice(frozenset(types)))
    assert (result.ok, result.verified) == (True, is_verified)
    assert any("1 datagram could not be reassembled" in line for line in result.warnings) != is_verified


def test_unreadable_frame_causes_a_warning(address):
    packet = IP(dst="127.0.0.1") / UDP(sport=7281, dport=7280) / encode(member_syn())
    result = replay_captures([packet, Raw(encode(ack_with_keys(0, 1)))], address, cluster_id="c", asap=True)
    assert (result.ok, result.verified) == (True, False)
    assert "1 frame could not be read" in result.warnings[-1]


def test_replay_verify_of_a_truncated_capture_exits_1(tmp_path, address):
    capture = write_messages(tmp_path, [member_syn(), ack_with_keys(0, 1)])
    capture.write_bytes(capture.read_bytes()[:-10])
    done = run("replay", "--to", address, "--cluster-id", "c", "--verify", capture)
    assert done.returncode == 1
    assert "has everything that was sent" not in done.stdout


def test_replay_verify_prints_partial_if_an_edit_was_ignored(tmp_path, address):
    capture = write_messages(tmp_path, [member_syn(), ack_with_keys(0, 1), change(0, "k1", "edited", 1)])
    done = run("replay", "--to", address, "--cluster-id", "c", "--verify", capture)
    assert done.returncode == 0
    assert done.stdout.splitlines()[-1] == "partial     not everything reached the node; it did get: 1 member, 1 key"
    assert "the node ignored k1=edited" in done.stderr


@pytest.mark.parametrize("verify", [False, True])
def test_replay_fails_if_the_address_guard_holds_back_every_member(replay, verify):
    result = replay(member_syn(address="192.0.2.1:7280"), Ack(), verify=verify)
    assert result.failures == ["no member was sent, because the address check held back the messages about 1 member"]


def test_v1_heartbeat_that_an_old_node_ignores_causes_a_warning(tmp_path, node):
    v0, v1 = member_syn(5, "laptop"), structs.replace(member_syn(9, "laptop"), version=1)
    result = replay_captures(write_messages(tmp_path, [v0, v1]), node.address)
    if node.version == "0.10":
        assert "has heartbeat 5, but 9 was sent" in only_warning(result)
    else:
        assert result.verified


@pytest.mark.parametrize("seed", range(3))
def test_edit_is_either_stored_by_the_node_or_reported_as_ignored(tmp_path, node, seed):
    chance = random.Random(seed)
    messages = [each.message for each in read_messages(THREE_NODES_PCAP)]
    places = [(number, op) for number, each in enumerate(messages) for op in delta_of(each) if type(op) is KeyValueOp]
    newest = {(op.node_id, op.key): op.version for _, op in sorted(places, key=lambda place: place[1].version)}
    number, chosen = chance.choice(
        [place for place in places if place[1].version == newest[place[1].node_id, place[1].key]]
    )
    delta = [structs.replace(op, value="edited") if op is chosen else op for op in messages[number].delta]
    messages[number] = structs.replace(messages[number], delta=tuple(delta))

    result = replay_captures(write_messages(tmp_path, messages), node.address, cluster_id="laptop", asap=True)

    has_edit = any(value == "edited" for keys in node.stored_keys().values() for value, _, _ in keys.values())
    is_reported = any("=edited" in line for line in result.warnings)
    assert is_reported != has_edit
    assert has_edit or not result.verified


@pytest.mark.parametrize("name", ["v0-gc-resets.pcap.gz", "v0-bad-cluster.pcap", "v0-v1-mixed-fragmented.pcap.gz"])
def test_unedited_capture_is_verified_without_warnings(node, name):
    result = replay_captures(PCAPS / name, node.address, cluster_id="laptop", to_loopback=True, asap=True)
    assert (result.verified, result.warnings) == (True, [])
