# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for verification, which asks the node afterwards whether it has everything that the user selected.

A key that is missing makes the replay fail. Anything else that had no effect only causes a warning, but the result
isn't ``verified`` either way. The ``replay`` fixture sends to a mock node that applies changes like a real one.
"""

import random
from dataclasses import replace
from unittest.mock import Mock

import pytest
from scapy.layers.inet import IP, UDP
from scapy.packet import Raw

from scapy_chitchat import encode, probe, replay_captures
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import ip_packets
from scapy_chitchat.node.probing.probe import ProbeError
from scapy_chitchat.records.classes import Ack, KeyValueOp, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.replay import Choice, Rewriting, runs
from tests.support.capture_files import pcap_header, pcap_record
from tests.support.commands import run
from tests.support.replaying import (
    LOOPBACK_ENDPOINTS,
    ack_with,
    ack_with_keys,
    joined_acks,
    member_entry,
    member_syn,
    write_messages,
)

SYN = member_syn()
EDIT_OF_K1 = ack_with(KeyValueOp("k1", "edited", version=1, status="Set"))
"""This has the same version as the k1 in ``ack_with_keys(1)``, so a node keeps whichever it gets first."""
NEWER_K1 = ack_with(KeyValueOp("k1", "newer", version=2, status="Set"), after=1)


def only_warning(result):
    """Check that a replay succeeded without being verified, and return the one warning that says why."""
    assert result.failures == []
    assert not result.verified
    (warning,) = result.warnings
    return warning


def assert_verified(result):
    assert (result.verified, result.failures, result.warnings) == (True, [], [])


# --- members and keys ---


@pytest.mark.parametrize(
    ("last_message", "expected_keys"),
    [
        pytest.param(ack_with_keys(1), 2, id="repeated key"),
        pytest.param(ack_with_keys(6, last_gc_version=5), 1, id="reset"),
        pytest.param(ack_with(SetMaxVersionOp(3), after=2), 2, id="no key"),
    ],
)
def test_node_that_has_every_key_is_verified(replay, last_message, expected_keys):
    result = replay(SYN, ack_with_keys(1, 2), last_message)
    assert_verified(result)
    assert (result.members, result.keys) == (1, expected_keys)


def test_replay_without_members_is_ok_but_not_verified(replay):
    assert "nothing was verified" in only_warning(replay(Syn(cluster_id="c")))


def test_replay_without_verify_does_not_warn_that_nothing_was_verified(replay):
    result = replay(Syn(cluster_id="c"), verify=False)
    assert (result.verified, result.failures, result.warnings) == (False, [], [])


def test_sections_that_a_node_ignores_do_not_replace_expected_keys(replay):
    ignored_reset = ack_with_keys(6, after=2, last_gc_version=5)
    result = replay(SYN, ack_with_keys(1, 2), EDIT_OF_K1, ignored_reset)
    assert result.keys == 3
    (difference,) = result.differences
    assert "k6 is missing" in difference


# --- gaps ---


@pytest.mark.parametrize(("key_count", "rest"), [(20, []), (22, ["and 2 more differences"])])
def test_keys_after_a_gap_fail_verification_with_advice_to_fill_gaps(replay, key_count, rest):
    result = replay(SYN, ack_with_keys(*range(5, 5 + key_count), after=4))
    assert (result.verified, len(result.differences), result.warnings) == (False, key_count, [])
    *lines, advice = result.failures
    assert lines == [*result.differences[:20], *rest, "the node does not have everything that was sent"]
    assert advice.endswith("add --fill-gaps")


def test_gap_only_causes_a_warning_without_verify(replay):
    assert only_warning(replay(SYN, ack_with_keys(5, after=4), verify=False)).endswith("add --fill-gaps")


@pytest.mark.parametrize(
    "options", [{"fill_gaps": True}, {"rewriting": Rewriting(fill_gaps=True)}], ids=["argument", "in Rewriting"]
)
def test_keys_after_a_gap_are_verified_with_fill_gaps(replay, options):
    result = replay(SYN, ack_with_keys(5, after=4), **options)
    assert (result.verified, result.failures) == (True, [])
    (warning,) = result.warnings
    assert "leave out 4 versions of 1 member" in warning


# --- edited values ---


@pytest.mark.parametrize(
    ("edit", "fill_gaps", "shown"),
    [
        pytest.param(EDIT_OF_K1, False, "k1=edited", id="value"),
        pytest.param(EDIT_OF_K1, True, "k1=edited", id="value with fill_gaps"),
        pytest.param(ack_with(KeyValueOp("k1", "", version=1, status="Delete")), False, "k1= (Delete)", id="status"),
    ],
)
def test_edit_that_the_node_ignores_causes_a_warning(replay, edit, fill_gaps, shown):
    warning = only_warning(replay(SYN, ack_with_keys(1, 2), edit, fill_gaps=fill_gaps))
    assert f"the node ignored {shown} with version 1" in warning


def test_edit_of_a_keys_second_version_causes_a_warning(replay):
    edit = ack_with(KeyValueOp("k1", "edited", version=2, status="Set"), after=1)
    assert "k1=edited with version 2" in only_warning(replay(SYN, ack_with_keys(1), NEWER_K1, edit))


def test_edit_that_fill_gaps_drops_causes_a_warning(replay):
    """The late key k4 has to go into the section with the edit, which is then rebuilt from its new keys only."""
    edit_and_k5 = ack_with(KeyValueOp("other", "edited", 1, "Set"), KeyValueOp("k5", "v", 5, "Set"))
    messages = SYN, ack_with_keys(1), ack_with_keys(3, after=2), edit_and_k5, ack_with_keys(4, after=3)
    assert "other=edited" in only_warning(replay(*messages, fill_gaps=True))


def test_edit_that_a_reset_undoes_causes_a_warning(replay):
    assert "k1=edited" in only_warning(replay(SYN, EDIT_OF_K1, ack_with_keys(1, 6, last_gc_version=5)))


def test_repeated_and_superseded_values_cause_no_warning(replay):
    assert_verified(replay(SYN, ack_with_keys(1), ack_with_keys(1), EDIT_OF_K1, NEWER_K1, ack_with_keys(1)))


# --- messages that had no effect ---


@pytest.mark.parametrize(
    ("message", "expected_warning"),
    [
        pytest.param(encode(ack_with_keys(2, after=1))[:-1], "drop as invalid (first in frame 3)", id="invalid"),
        pytest.param(encode(ack_with_keys(2, after=1)) + b"more", "extra bytes at the end", id="trailing bytes"),
        pytest.param(member_syn(gossip_advertise_addr="192.0.2.1:7280"), "non-loopback addresses", id="held back"),
        pytest.param(ack_with(SetMaxVersionOp(6), after=5), "ignored key updates", id="after a gap"),
    ],
)
def test_message_without_effect_causes_a_warning(replay, message, expected_warning):
    assert expected_warning in only_warning(replay(SYN, ack_with_keys(1), message))


def test_rejected_syn_causes_a_warning(replay):
    assert "rejected 1 Syn" in only_warning(replay(SYN, member_syn("other"), SYN, cluster_id=None))


def test_message_that_cannot_be_rewritten_causes_a_warning(replay):
    about_a_and_b = joined_acks(ack_with_keys(1, name="a"), ack_with_keys(1, name="b"))
    result = replay(SYN, about_a_and_b, rewriting=Rewriting(nodes={"b": "a"}))
    assert "never got 1 selected message: two nodes of one delta" in only_warning(result)


def test_messages_left_out_by_skip_refused_do_not_prevent_verification(replay):
    assert_verified(replay(SYN, encode(ack_with_keys(1))[:-1], skip_refused=True))


# --- messages after the time limit ---


@pytest.fixture
def replay_with_time_limit(tmp_path, mock_address):
    def replay_with_time_limit(*, in_time, too_late):
        with CaptureWriter(tmp_path / "in.pcapng") as writer:
            for message in in_time:
                writer.datagram(LOOPBACK_ENDPOINTS, encode(message), nanoseconds=0)
            writer.datagram(LOOPBACK_ENDPOINTS, encode(too_late), nanoseconds=1000 * 10**9)
        return replay_captures(tmp_path / "in.pcapng", mock_address, cluster_id="c", seconds=500)

    return replay_with_time_limit


@pytest.mark.parametrize("too_late", [ack_with_keys(2, after=1), EDIT_OF_K1], ids=["new key", "edit"])
def test_message_after_the_time_limit_is_not_expected_on_the_node(replay_with_time_limit, too_late):
    result = replay_with_time_limit(in_time=[SYN, ack_with_keys(1), Ack()], too_late=too_late)
    assert_verified(result)
    assert result.keys == 1


def test_message_after_the_time_limit_does_not_supersede_an_ignored_edit(replay_with_time_limit):
    result = replay_with_time_limit(in_time=[SYN, ack_with_keys(1), EDIT_OF_K1], too_late=NEWER_K1)
    assert "k1=edited" in only_warning(result)


# --- incomplete captures ---


def packets_of(data, **options):
    return list(ip_packets(LOOPBACK_ENDPOINTS, data, ident=1, **options))


@pytest.fixture
def replay_syn_and(tmp_path, mock_address):
    """A function that replays a capture with SYN and one more pcap record, selecting the given message types."""

    def replay_syn_and(record, *, types=()):
        (syn_packet,) = packets_of(encode(SYN))
        (tmp_path / "in.pcap").write_bytes(pcap_header() + pcap_record(syn_packet) + record)
        return replay_captures(tmp_path / "in.pcap", mock_address, cluster_id="c", choice=Choice(frozenset(types)))

    return replay_syn_and


def truncated_ack():
    (packet,) = packets_of(encode(ack_with_keys(1)))
    return pcap_record(packet[:-5], original_length=len(packet))


def lone_fragment(data, *, index):
    return pcap_record(packets_of(data, mtu=1500)[index])


def large_ack():
    return encode(ack_with_keys(1, value=random.Random(1).randbytes(3000).hex()))


def large_non_message():
    return bytes(3000)


def test_truncated_message_that_was_selected_prevents_verification(replay_syn_and):
    result = replay_syn_and(truncated_ack(), types=["Syn", "Ack"])
    assert (result.verified, result.failures) == (False, [])
    assert "never got 1 selected message" in result.warnings[-1]


def test_truncated_message_of_another_type_does_not_prevent_verification(replay_syn_and):
    result = replay_syn_and(truncated_ack(), types=["Syn"])
    assert (result.verified, result.failures) == (True, [])
    assert "never got" not in "\n".join(result.warnings)


@pytest.mark.parametrize(
    ("make_data", "index"),
    [
        pytest.param(large_ack, 0, id="start of a message"),
        pytest.param(large_non_message, 1, id="middle of anything"),
    ],
)
def test_lone_fragment_that_may_have_been_selected_prevents_verification(replay_syn_and, make_data, index):
    result = replay_syn_and(lone_fragment(make_data(), index=index))
    assert (result.verified, result.failures) == (False, [])
    assert "1 datagram could not be reassembled" in result.warnings[-1]


@pytest.mark.parametrize(
    ("make_data", "types"),
    [pytest.param(large_ack, ["Syn"], id="another type"), pytest.param(large_non_message, [], id="another protocol")],
)
def test_lone_first_fragment_of_something_unwanted_does_not_prevent_verification(replay_syn_and, make_data, types):
    result = replay_syn_and(lone_fragment(make_data(), index=0), types=types)
    assert (result.verified, result.failures) == (True, [])
    assert "could not be reassembled" not in "\n".join(result.warnings)


def test_unreadable_frame_causes_a_warning(mock_address):
    syn_packet = IP(dst="127.0.0.1") / UDP(sport=7281, dport=7280) / encode(SYN)
    without_headers = Raw(encode(ack_with_keys(1)))
    result = replay_captures([syn_packet, without_headers], mock_address, cluster_id="c", asap=True)
    assert (result.verified, result.failures) == (False, [])
    assert "1 frame could not be read" in result.warnings[-1]


# --- the probe fails ---


def interrupted_probe(*arguments, **options):
    return replace(probe(*arguments, **options), trouble="it stopped")


@pytest.mark.parametrize(
    ("fake_probe", "expected_failure"),
    [
        pytest.param(Mock(side_effect=ProbeError("no answer")), "cannot verify: no answer", id="no answer"),
        pytest.param(Mock(side_effect=OSError("no route")), "after 1 message: no route", id="network error"),
        pytest.param(interrupted_probe, "did not send everything: it stopped", id="interrupted"),
        pytest.param(Mock(return_value=Mock(members=[], is_complete=False, trouble="")), "too large", id="stuck"),
    ],
)
def test_failed_or_incomplete_probe_fails_verification(replay, monkeypatch, fake_probe, expected_failure):
    monkeypatch.setattr(runs, "probe", fake_probe)
    result = replay(SYN)
    assert expected_failure in result.failures[0]
    assert not result.verified


def test_verification_fails_if_the_cluster_id_is_unknown(replay, monkeypatch):
    monkeypatch.setattr(runs.ClusterGuard, "allows", lambda *_: True)
    (failure,) = replay(SynAck(digest=(member_entry(),)), cluster_id=None).failures
    assert "cluster ID is unknown" in failure


# --- replay --verify ---


def run_verify(address, capture):
    return run("replay", "--to", address, "--cluster-id", "c", "--verify", capture)


def test_replay_verify_prints_verified_if_the_node_has_everything(tmp_path, mock_address):
    result = run_verify(mock_address, write_messages(tmp_path, [SYN, ack_with_keys(1)]))
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.splitlines()[-1] == "verified    the node has everything that was sent: 1 member, 1 key"


def test_replay_verify_prints_partial_if_an_edit_was_ignored(tmp_path, mock_address):
    result = run_verify(mock_address, write_messages(tmp_path, [SYN, ack_with_keys(1), EDIT_OF_K1]))
    assert result.returncode == 0
    assert result.stdout.splitlines()[-1] == "partial     not everything reached the node; it did get: 1 member, 1 key"
    assert "k1=edited" in result.stderr


def test_replay_verify_of_a_truncated_capture_exits_1(tmp_path, mock_address):
    capture = write_messages(tmp_path, [SYN, ack_with_keys(1)])
    capture.write_bytes(capture.read_bytes()[:-10])
    result = run_verify(mock_address, capture)
    assert result.returncode == 1
    assert "verified" not in result.stdout
    assert "cut off" in result.stderr


def test_deleted_and_collected_keys_are_counted_separately(tmp_path, node):
    changes = [
        KeyValueOp("collected", "", 1, "Delete"),
        KeyValueOp("expired", "v", 2, "DeleteAfterTtl"),
        KeyValueOp("kept", "v", 4, "Set"),
        KeyValueOp("tombstone", "", 5, "Delete"),
        KeyValueOp("expiring", "v", 6, "DeleteAfterTtl"),
    ]
    capture = write_messages(tmp_path, [member_syn("laptop"), ack_with(*changes, last_gc_version=3)])
    result = replay_captures(capture, node.address, cluster_id="laptop")
    assert (result.verified, result.keys, result.deleted_keys) == (True, 5, 3)
    output = run("replay", "--to", node.address, "--cluster-id", "laptop", "--verify", capture).stdout
    assert output.endswith("everything that was sent: 1 member, 2 keys, not counting 3 deleted or expired\n")
