# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that large answers aren't lost, or blamed on the node, where ``net.core.rmem_max`` has its usual value."""

import threading
from contextlib import contextmanager

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import GossipSocket, encode
from scapy_chitchat.net import udp
from scapy_chitchat.records.classes import SynAck
from scapy_chitchat.replay import Messages, Pace, ToNode, play
from scapy_chitchat.replay.results.summary import summary_lines
from tests.support.packets import syn_bytes, syn_layers
from tests.support.replaying import write_messages
from tests.support.systems import needs_linux
from tests.support.waiting import TIMEOUT

pytestmark = needs_linux("net.core.rmem_max")

USUAL_RMEM_MAX = 212_992
LARGE_ANSWER = encode(SynAck()) + bytes(60_000)
REQUESTS = 100


@pytest.fixture(autouse=True)
def usual_rmem_max(monkeypatch):
    monkeypatch.setattr(udp, "BUFFER_SIZE", USUAL_RMEM_MAX)


@contextmanager
def answering(receiver):
    """Give a large answer to each of the next REQUESTS datagrams, in a thread."""

    def serve():
        for _ in range(REQUESTS):
            _, sender = receiver.socket.recvfrom(65535)
            receiver.socket.sendto(LARGE_ANSWER, sender)

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    yield
    thread.join(TIMEOUT)


def syns(tmp_path, count):
    return Messages([write_messages(tmp_path, [syn_bytes("demo")] * count)], pace=Pace(asap=True))


def test_replay_asap_reads_every_large_answer(udp_receiver, tmp_path):
    messages = syns(tmp_path, REQUESTS)
    with answering(udp_receiver):
        tally = play(messages, ToNode(udp_receiver.address, messages.tally, window=True))
    assert (tally.answered, tally.unanswered) == (REQUESTS, 0)


def test_answers_that_replay_has_dropped_itself_do_not_count_as_unanswered(udp_receiver, tmp_path):
    messages = syns(tmp_path, 20)
    channel = ToNode(udp_receiver.address, messages.tally)
    for message in messages:
        channel.send(message)
        messages.tally.sent[message.kind] += 1
    for _ in range(20):  # all at once, while the channel isn't reading
        udp_receiver.socket.sendto(LARGE_ANSWER, channel.socket.getsockname())
    channel.finish(patience=1)

    tally = messages.tally
    assert 0 < tally.answered < 20
    assert tally.unanswered == 0
    lines = summary_lines(tally, to_file=False, to_node=True, is_timed=False)
    assert f"unread      {20 - tally.answered} answers, because of bad checksums, or a full buffer" in "\n".join(lines)


def requests_to(receiver, count):
    return [IP(dst="127.0.0.1") / UDP(dport=receiver.port) / syn_layers(str(number)) for number in range(count)]


def test_sr_reads_large_responses_while_it_is_still_sending(udp_receiver):
    def requests():
        for request in requests_to(udp_receiver, REQUESTS):
            yield request
            _, sender = udp_receiver.socket.recvfrom(65535)
            udp_receiver.socket.sendto(LARGE_ANSWER, sender)

    with GossipSocket("127.0.0.1:0") as sock:
        answered, _ = sock.sr(requests(), threaded=False, timeout=2, verbose=0)
    assert len(answered) == REQUESTS


def test_sr_warns_if_its_own_socket_has_dropped_responses(udp_receiver, caplog):
    def requests():
        yield from requests_to(udp_receiver, 20)
        for _ in range(20):
            udp_receiver.socket.sendto(LARGE_ANSWER, sock.ins.getsockname())

    with GossipSocket("127.0.0.1:0") as sock:
        _, unanswered = sock.sr(requests(), threaded=False, timeout=0.5, verbose=0)
    assert f"This socket dropped {len(unanswered)} datagrams, because of bad checksums or a full" in caplog.text
