# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a replay fails if its capture only has a part of the gossip, and not for other missing data."""

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.net.packets import ip_packets
from scapy_chitchat.records.classes import Ack, Syn
from tests.support.capture_files import pcap_header, pcap_record_at
from tests.support.commands import run
from tests.support.replaying import LOOPBACK_ENDPOINTS

LARGE_SYN = encode(Syn(cluster_id="c" * 3000))


def packets_of(payload, ident, mtu=65535):
    return list(ip_packets(LOOPBACK_ENDPOINTS, payload, ident, mtu))


def truncated(ident):
    (packet,) = packets_of(LARGE_SYN, ident)
    return packet[:600], len(packet)


def first_fragment(ident, payload=LARGE_SYN):
    packet = packets_of(payload, ident, mtu=1500)[0]
    return packet, len(packet)


def first_fragment_of_another_program(ident):
    return first_fragment(ident, payload=bytes(3000))


def last_fragment(ident):
    packet = packets_of(LARGE_SYN, ident, mtu=1500)[-1]
    return packet, len(packet)


def replay_to_file(tmp_path, damage, damaged, whole, *options, more_frames=()):
    (ack,) = packets_of(encode(Ack()), 0)
    frames = [*map(damage, range(1, damaged + 1)), *[(ack, len(ack))] * whole, *more_frames]
    records = [pcap_record_at(number, data, original_length=size) for number, (data, size) in enumerate(frames)]
    capture = tmp_path / "in.pcap"
    capture.write_bytes(pcap_header() + b"".join(records))
    return run("replay", "-w", tmp_path / "out.pcapng", *options, capture)


@pytest.mark.parametrize("damage", [truncated, first_fragment])
@pytest.mark.parametrize("options", [(), ("--loop", 3), ("--fill-gaps",)], ids=str)
@pytest.mark.parametrize(("damaged", "whole", "fails"), [(1, 1, False), (2, 198, False), (2, 197, True)])
def test_replay_fails_if_more_than_one_message_and_one_percent_are_partial(
    tmp_path, damage, options, damaged, whole, fails
):
    result = replay_to_file(tmp_path, damage, damaged, whole, *options)
    assert result.returncode == int(fails), result.stderr
    assert ("2 messages are truncated or are missing fragments" in result.stderr) is fails
    assert len(list(read_messages(tmp_path / "out.pcapng"))) >= whole


@pytest.mark.parametrize(
    ("damage", "options"),
    [
        (first_fragment_of_another_program, ()),
        (last_fragment, ()),
        (first_fragment, ("--from", "127.0.0.1")),
        (first_fragment, ("--type", "Ack")),
        (truncated, ("--type", "Ack")),
    ],
)
def test_data_that_is_not_known_to_be_selected_gossip_does_not_count(tmp_path, damage, options):
    assert replay_to_file(tmp_path, damage, 5, 5, *options).returncode == 0


@pytest.mark.parametrize(
    ("damage", "reassembled", "advice"),
    [(first_fragment, 20, "dropped packets"), (first_fragment, 0, "capture again"), (truncated, 20, "capture again")],
)
def test_dropped_packets_are_only_blamed_if_other_large_messages_are_whole(tmp_path, damage, reassembled, advice):
    whole = [
        (packet, len(packet)) for ident in range(reassembled) for packet in packets_of(LARGE_SYN, 100 + ident, 1500)
    ]
    result = replay_to_file(tmp_path, damage, 3, 1, more_frames=whole)
    assert result.returncode == 1
    assert advice in result.stderr.splitlines()[-1]
