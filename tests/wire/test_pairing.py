# SPDX-License-Identifier: GPL-2.0-or-later
"""Which request Scapy's ``sr()`` pairs a response with. A fake socket stands in for the network."""

import random
from contextlib import closing
from itertools import permutations

import pytest
from scapy.automaton import ObjectPipe
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.packet import Raw, fuzz
from scapy.sendrecv import sndrcv
from scapy.volatile import RandNum

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatBadCluster, ChitchatSyn, ChitchatSynAck, NodeDigest

IPV4, IPV6 = IP(src="127.0.0.1", dst="127.0.0.1"), IPv6(src="::1", dst="::1")
SYN_ACK = ChitchatSynAck(digest=[NodeDigest(node_id="the node")])


class Loopback(ObjectPipe):
    """A socket that receives everything it sends, followed by ``responses`` once the last request is out."""

    def __init__(self, request_count, responses):
        super().__init__()
        self.unsent, self.responses = request_count, responses

    def send(self, packet):
        self.unsent -= 1
        for frame in [packet] if self.unsent else [packet, *self.responses]:
            super().send(type(frame)(bytes(frame)))


def pairs(requests, responses, sport=7281, ip=IPV4):
    """Run ``sr()``, and return the index of the request and the bytes of the response for each pair."""
    frames = [ip / UDP(sport=sport, dport=7280) / request for request in requests]
    back = [ip / UDP(sport=7280, dport=sport) / response for response in responses]
    end = ip / UDP(sport=1, dport=1)
    with closing(Loopback(len(frames), [*back, end])) as loopback:
        generator = (frame for frame in frames)  # Scapy leaves the random values of a generator's packets undrawn
        answered, _ = sndrcv(
            loopback, generator, timeout=60, threaded=False, verbose=0, stop_filter=lambda frame: frame.dport == 1
        )
    indexes = {id(frame): index for index, frame in enumerate(frames)}
    return [(indexes[id(request)], bytes(response[UDP].payload)) for request, response in answered]


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize("form", [lambda message: message, lambda message: Raw(bytes(message))], ids=["layer", "raw"])
def test_sr_pairs_a_response_with_the_request_of_the_same_version(version, form):
    response = Chitchat(version=version) / SYN_ACK
    for versions in permutations([0, 1, 2]):
        requests = [form(Chitchat(version=number) / ChitchatSyn()) for number in versions]
        assert pairs(requests, [response]) == [(versions.index(version), bytes(response))]


def test_sr_does_not_pair_a_response_of_another_version():
    assert pairs([Chitchat(version=1) / ChitchatSyn()], [Chitchat(version=0) / SYN_ACK]) == []


ODD_REQUESTS = {
    "unknown version": Chitchat(version=9) / ChitchatSyn(),
    "unknown type": Chitchat(version=1, type=9) / ChitchatSyn(),
    "random version": Chitchat(version=RandNum(0, 255)) / ChitchatSyn(),
    "random type": Chitchat(version=1, type=RandNum(0, 255)) / ChitchatSyn(),
    "both random": Chitchat(version=RandNum(0, 1), type=RandNum(1, 1)) / ChitchatSyn(),
    "incomplete header": Raw(b"\x53\xb0"),
    "raw bytes": Raw(bytes(Chitchat(version=9, type=9))),
}


@pytest.mark.parametrize("name", ODD_REQUESTS)
@pytest.mark.parametrize("sport", [7280, 7281])
def test_request_with_an_odd_header_only_gets_responses_that_no_other_matches(name, sport):
    odd, valid = ODD_REQUESTS[name], Chitchat(version=1) / ChitchatSyn(cluster_id="valid")
    first, second = Chitchat(version=1) / SYN_ACK, Chitchat(version=1) / ChitchatBadCluster()
    assert pairs([odd], [first], sport) == [(0, bytes(first))]
    assert pairs([odd, valid], [first, second], sport) == [(1, bytes(first)), (0, bytes(second))]


def test_request_from_another_port_does_not_take_the_response():
    odd = IPV4 / UDP(sport=7281, dport=7280) / Chitchat(version=9) / ChitchatSyn()
    valid = IPV4 / UDP(sport=7283, dport=7280) / Chitchat() / ChitchatSyn()
    response = IPV4 / UDP(sport=7280, dport=7281) / Chitchat() / SYN_ACK
    with closing(Loopback(2, [response])) as loopback:
        answered, _ = sndrcv(
            loopback, [odd, valid], timeout=60, threaded=False, verbose=0, stop_filter=lambda frame: frame.sport == 7280
        )
    assert [request.sport for request, _ in answered] == [7281]


@pytest.mark.parametrize("header", [Chitchat(version=9), Chitchat(type=9)], ids=repr)
@pytest.mark.parametrize("sport", [7280, 7281])
def test_response_with_an_unknown_version_or_type_is_still_paired(header, sport):
    assert pairs([Chitchat() / ChitchatSyn()], [header / SYN_ACK], sport) == [(0, bytes(header / SYN_ACK))]


@pytest.mark.parametrize("ip", [IPV4, IPV6], ids=["IPv4", "IPv6"])
def test_sr_does_not_take_its_own_requests_for_responses(ip):
    random.seed(1)
    requests = [
        *ODD_REQUESTS.values(),
        *(Chitchat(type=kind) for kind in range(12)),
        *(Chitchat() / body for body in (ChitchatSyn(), SYN_ACK, ChitchatAck(), ChitchatBadCluster())),
        Chitchat(type=RandNum(1, 3)) / fuzz(ChitchatAck()),
    ]
    for request in requests:
        assert pairs([request], [], sport=7280, ip=ip) == [], request
    assert pairs(requests, [], sport=7280, ip=ip) == []


def test_message_does_not_answer_itself_outside_of_sr():
    for message in (Chitchat(type=9), IPV4 / UDP(sport=7280, dport=7280) / Chitchat(type=9)):
        assert not message.answers(message)
        assert not type(message)(bytes(message)).answers(message)


def test_request_that_the_node_echoes_counts_as_a_response():
    request = Chitchat(type=9)
    assert pairs([request], [request]) == [(0, bytes(request))]
