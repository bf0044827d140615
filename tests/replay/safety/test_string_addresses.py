# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the replay API accepts addresses as "host:port" strings, as the Python reference promises."""

import pytest

from scapy_chitchat import BadClusterRecord, encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.replay import LoopbackAddresses, Messages, Rewriting, ToFile, ToNode, play

SOURCE, DESTINATION = "127.0.0.2:7281", "127.0.0.3:7282"


@pytest.fixture
def capture_path(tmp_path):
    """A capture with one BadCluster message."""
    path = tmp_path / "in.pcapng"
    with CaptureWriter(path) as writer:
        writer.datagram((SOURCE, DESTINATION), encode(BadClusterRecord()), nanoseconds=0)
    return path


@pytest.mark.parametrize(("target", "destination"), [(None, DESTINATION), ("127.0.0.1:7290", "127.0.0.1:7290")])
def test_to_file_accepts_its_target_address_as_a_string(capture_path, tmp_path, target, destination):
    play(Messages([capture_path]), ToFile(str(tmp_path / "out.pcapng"), Rewriting(), target))
    (written,) = read_messages(tmp_path / "out.pcapng")
    assert (written.source, written.destination) == (SOURCE, destination)


def test_to_node_accepts_its_address_as_a_string(capture_path, udp_receiver):
    messages = Messages([capture_path])
    play(messages, ToNode(udp_receiver.endpoint, messages.tally), patience=0)
    assert udp_receiver.receive() == encode(BadClusterRecord())


def test_loopback_addresses_skips_a_taken_address_given_with_a_port():
    assert LoopbackAddresses(["127.1.0.1:7280"]).instead_of("10.0.0.1:7280") == "127.89.223.209:7280"
