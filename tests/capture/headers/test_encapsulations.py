# SPDX-License-Identifier: GPL-2.0-or-later
"""Finding a message behind each supported link type and tunnel, using the frames in support/encapsulations.py.

The other files in this folder test the optional fields of each header, and the headers that must be skipped.
"""

import io

import pytest
from scapy.sendrecv import sniff

from scapy_chitchat import ChitchatSession, read_messages
from scapy_chitchat.capture.headers.link_types import LINKS, UNREAD
from scapy_chitchat.capture.headers.tunnels import OVER_IPV4, PORTS
from scapy_chitchat.integration.captures import CaptureSocket
from tests.support.capture_files import pcap_bytes
from tests.support.encapsulations import link_type_frames, tunnel_frames
from tests.support.packets import SYN

EXAMPLES = tunnel_frames() + link_type_frames()

every_example = pytest.mark.parametrize("example", EXAMPLES, ids=lambda example: example.name)


@every_example
def test_read_messages_finds_the_message_its_source_and_its_tunnels(example):
    capture = io.BytesIO(pcap_bytes([example.frame], example.linktype))
    (message,) = read_messages(capture)
    assert message.data == SYN
    assert message.source == example.source
    assert message.tunnel == example.tunnel


@every_example
def test_chitchat_session_finds_the_message_and_its_tunnels(example):
    capture = io.BytesIO(pcap_bytes([example.frame], example.linktype))
    (packet,) = sniff(opened_socket=CaptureSocket(capture), session=ChitchatSession, quiet=True)
    assert bytes(packet["Chitchat"]).startswith(SYN)
    assert tuple(comment.decode() for comment in packet.comments or ()) == example.tunnel


@every_example
def test_frame_truncated_at_any_length_is_skipped_or_marked_as_cut(example):
    truncated_frames = [example.frame[:size] for size in range(len(example.frame))]
    messages = read_messages(io.BytesIO(pcap_bytes(truncated_frames, example.linktype)))
    # The message can still be complete if only a trailer is missing, such as MACsec's.
    incomplete = [message for message in messages if message.data != SYN]
    assert [message.data for message in incomplete if not message.datagram.cut] == []


def test_every_supported_link_type_has_an_example():
    assert {example.linktype for example in EXAMPLES} == set(LINKS)


def test_there_are_at_least_as_many_tunnel_examples_as_supported_tunnels():
    assert len(tunnel_frames()) >= len(PORTS) + len(OVER_IPV4)


def test_no_link_type_is_listed_as_both_supported_and_unsupported():
    assert set(LINKS) & set(UNREAD) == set()
