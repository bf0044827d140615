# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which request Scapy's ``sr()`` pairs a response with. A fake socket stands in for the network."""

import random
import time
from itertools import permutations
from unittest.mock import Mock

import pytest
from scapy.base_classes import Net
from scapy.config import conf
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrDestOpt
from scapy.packet import Raw, fuzz
from scapy.volatile import RandNum

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatBadCluster, ChitchatSyn, ChitchatSynAck
from tests.support.pairing import (
    IPV4,
    IPV6,
    LONG_AGO,
    MAPPED_PORT,
    NODE_PORT,
    OUR_PORT,
    FakeLoopback,
    pair_messages,
    run_sr,
    syn,
    syn_ack,
)
from tests.wire.samples import UNKNOWN

# If we send from the node's port, Scapy can't tell our own requests from its responses.
both_source_ports = pytest.mark.parametrize("sport", [OUR_PORT, NODE_PORT])


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize(
    "convert", [lambda message: message, lambda message: Raw(bytes(message))], ids=["layer", "raw"]
)
def test_sr_pairs_a_response_with_the_request_of_the_same_version(version, convert):
    response = syn_ack(version=version)
    for versions in permutations([0, 1, UNKNOWN]):
        requests = [convert(syn(request_version)) for request_version in versions]
        assert pair_messages(requests, [response]) == [(versions.index(version), bytes(response))]


def test_sr_does_not_pair_a_response_of_another_version():
    assert pair_messages([syn(version=1)], [syn_ack(version=0)]) == []


def test_oldest_of_two_matching_requests_gets_the_response():
    response = syn_ack(version=1)
    assert pair_messages([syn(1, cluster_id="a"), syn(1, cluster_id="b")], [response]) == [(0, bytes(response))]


ODD_REQUESTS = {
    "unknown version": lambda: syn(version=UNKNOWN),
    "unknown type": lambda: Chitchat(version=1, type=UNKNOWN) / ChitchatSyn(),
    "random version": lambda: syn(version=RandNum(0, 255)),
    "random type": lambda: Chitchat(version=1, type=RandNum(0, 255)) / ChitchatSyn(),
    "both random": lambda: Chitchat(version=RandNum(0, 1), type=RandNum(1, 1)) / ChitchatSyn(),
    "incomplete header": lambda: Raw(b"\x53\xb0"),
    "raw bytes": lambda: Raw(bytes(Chitchat(version=UNKNOWN, type=UNKNOWN))),
}


@both_source_ports
@pytest.mark.parametrize("make_odd_request", ODD_REQUESTS.values(), ids=ODD_REQUESTS)
def test_request_with_an_odd_header_only_gets_responses_that_no_other_matches(make_odd_request, sport):
    odd, valid = make_odd_request(), syn(version=1, cluster_id="valid")
    first, second = syn_ack(version=1), Chitchat(version=1) / ChitchatBadCluster()
    assert pair_messages([odd], [first], sport) == [(0, bytes(first))]
    assert pair_messages([odd, valid], [first, second], sport) == [(1, bytes(first)), (0, bytes(second))]


def test_valid_request_from_another_port_does_not_take_the_response():
    odd = IPV4 / UDP(sport=OUR_PORT, dport=NODE_PORT) / syn(version=UNKNOWN)
    valid = IPV4 / UDP(sport=OUR_PORT + 2, dport=NODE_PORT) / syn(version=0)
    response = IPV4 / UDP(sport=NODE_PORT, dport=OUR_PORT) / syn_ack(version=0)
    assert run_sr([odd, valid], [response]) == [(0, bytes(response[Chitchat]))]


@both_source_ports
@pytest.mark.parametrize("field", ["version", "type"])
def test_response_with_an_unknown_version_or_type_is_still_paired(field, sport):
    response = syn_ack(**{field: UNKNOWN})
    assert pair_messages([syn(version=0)], [response], sport) == [(0, bytes(response))]


@pytest.mark.parametrize("ip", [IPV4, IPV6], ids=["IPv4", "IPv6"])
def test_sr_does_not_take_its_own_requests_for_responses(ip):
    random.seed(1)
    requests = [
        *(make_request() for make_request in ODD_REQUESTS.values()),
        *(Chitchat(type=message_type) for message_type in (0, 1, 2, 3, UNKNOWN - 1, UNKNOWN)),
        *(Chitchat() / body() for body in (ChitchatSyn, ChitchatSynAck, ChitchatAck, ChitchatBadCluster)),
        Chitchat(type=RandNum(1, 3)) / fuzz(ChitchatAck()),
    ]
    for request in requests:
        assert pair_messages([request], [], sport=NODE_PORT, ip=ip) == [], request
    assert pair_messages(requests, [], sport=NODE_PORT, ip=ip) == []


def test_our_own_syn_ack_is_not_taken_for_the_response_to_our_syn():
    assert pair_messages([syn(version=0), syn_ack(version=0)], [], sport=NODE_PORT) == []


def test_request_that_the_node_echoes_counts_as_a_response():
    request = Chitchat(type=UNKNOWN)
    assert pair_messages([request], [request]) == [(0, bytes(request))]


def test_echo_between_two_hosts_on_the_same_port_counts_as_a_response():
    message = UDP(sport=NODE_PORT, dport=NODE_PORT) / Chitchat(type=UNKNOWN)
    request = IPv6(src="::1", dst="::2") / IPv6ExtHdrDestOpt() / message
    echo = IPv6(src="::2", dst="::1") / IPv6ExtHdrDestOpt() / message
    assert echo[Chitchat].answers(request[Chitchat])


@pytest.mark.parametrize("ip", [IPV4, IPV6], ids=["IPv4", "IPv6"])
@pytest.mark.parametrize(("checks_source", "expected_index"), [(True, 1), (False, 0)])
def test_silent_node_does_not_get_its_neighbors_response_unless_source_checks_are_off(
    monkeypatch, ip, checks_source, expected_index
):
    monkeypatch.setattr(conf, "checkIPsrc", checks_source)
    requests = [ip / UDP(sport=NODE_PORT, dport=port) / syn(version=0) for port in (7290, 7291)]
    response = ip / UDP(sport=7291, dport=NODE_PORT) / syn_ack(version=0)
    assert run_sr(requests, [response], ip) == [(expected_index, bytes(response[Chitchat]))]


def test_request_to_a_random_port_can_be_answered_from_any_port():
    request = UDP(sport=OUR_PORT, dport=RandNum(7000, 8000)) / syn(version=0)
    assert (UDP(sport=NODE_PORT, dport=OUR_PORT) / syn_ack(version=0)).answers(request)


def test_response_through_a_port_mapping_is_paired_unless_another_request_went_to_its_port():
    mapped = IPV4 / UDP(sport=OUR_PORT, dport=MAPPED_PORT) / syn(version=0)
    direct = IPV4 / UDP(sport=OUR_PORT, dport=NODE_PORT) / syn(version=0)
    unrelated = IPV4 / UDP(sport=OUR_PORT + 2, dport=NODE_PORT) / syn(version=0)
    response = IPV4 / UDP(sport=NODE_PORT, dport=OUR_PORT) / syn_ack(version=0)
    assert run_sr([mapped, unrelated], [direct, response]) == [(0, bytes(response[Chitchat]))]
    assert run_sr([mapped, direct], [response, response]) == [(1, bytes(response[Chitchat]))]


# --- responses from another port ---

TO_REMOTE, FROM_REMOTE = IP(src="127.0.0.1", dst="192.0.2.1"), IP(src="192.0.2.1", dst="127.0.0.1")


def to_port(port, message, ip=IPV4, sport=OUR_PORT):
    return ip / UDP(sport=sport, dport=port) / message


def from_node(message, ip=IPV4):
    return ip / UDP(sport=NODE_PORT, dport=OUR_PORT) / message


@pytest.mark.parametrize("ip", [IPV4, IPV6], ids=["IPv4", "IPv6"])
@pytest.mark.parametrize(
    "make_request",
    [
        lambda: syn(0),
        lambda: Raw(bytes(syn(0))),
        lambda: Raw(b"junk"),
        lambda: next(iter(Chitchat() / fuzz(ChitchatSyn()))),
    ],
    ids=["layer", "raw", "junk", "fuzzed"],
)
def test_response_to_another_program_on_our_port_is_not_paired(scapy_log, make_request, ip):
    foreign = to_port(NODE_PORT, syn(0, cluster_id="foreign"), ip)
    assert run_sr([to_port(MAPPED_PORT, make_request(), ip)], [foreign, from_node(syn_ack(), ip)], ip) == []
    assert scapy_log.messages == []


LARGE_SYN = syn(0, cluster_id="x" * 3000)


@pytest.mark.parametrize(
    ("overheard", "is_paired"),
    [
        pytest.param(to_port(NODE_PORT, LARGE_SYN), True, id="our own request"),
        pytest.param(fragment(to_port(NODE_PORT, LARGE_SYN))[0], True, id="the first fragment of our own request"),
        pytest.param(to_port(NODE_PORT, LARGE_SYN, IP(src="127.0.0.9", dst="127.0.0.1")), False, id="other source"),
        pytest.param(to_port(NODE_PORT, LARGE_SYN, sport=OUR_PORT + 2), False, id="other source port"),
        pytest.param(to_port(NODE_PORT, LARGE_SYN, IP(src="127.0.0.1", dst="127.0.0.9")), False, id="other host"),
        pytest.param(to_port(NODE_PORT, Chitchat() / ChitchatAck()), False, id="not a request"),
    ],
)
def test_response_from_another_local_port_is_only_paired_if_our_request_went_there(overheard, is_paired):
    expected = [(0, bytes(syn_ack()))] if is_paired else []
    assert run_sr([to_port(MAPPED_PORT, LARGE_SYN)], [overheard, from_node(syn_ack())]) == expected


def test_response_from_another_port_of_a_remote_host_is_paired_unless_it_is_for_another_program():
    request, response = to_port(MAPPED_PORT, syn(0), TO_REMOTE), from_node(syn_ack(), FROM_REMOTE)
    assert run_sr([request], [response]) == [(0, bytes(syn_ack()))]
    assert run_sr([request], [to_port(NODE_PORT, syn(0, cluster_id="foreign"), TO_REMOTE), response]) == []


def test_hung_node_does_not_get_the_response_of_a_mapped_one_that_got_the_same_syn():
    requests = [to_port(9411, syn(0)), to_port(MAPPED_PORT, syn(0))]
    assert run_sr(requests, [to_port(NODE_PORT, syn(0)), from_node(syn_ack())]) == [(1, bytes(syn_ack()))]


def test_hung_node_does_not_get_the_response_to_the_same_syn_from_another_script():
    assert run_sr([to_port(9411, syn(0))], [to_port(NODE_PORT, syn(0)), from_node(syn_ack())]) == []


def test_request_made_of_several_raw_layers_is_answered_through_a_port_mapping():
    message = Raw(bytes(syn(0))[:4]) / Raw(bytes(syn(0))[4:])
    responses = [to_port(NODE_PORT, message), from_node(syn_ack())]
    assert run_sr([to_port(MAPPED_PORT, message)], responses) == [(0, bytes(syn_ack()))]


@pytest.mark.parametrize(
    ("is_earlier", "sees_our_copy", "sees_asked_port", "is_paired"),
    [(True, True, False, True), (False, True, False, False), (True, False, False, False), (True, True, True, False)],
)
def test_request_from_before_the_call_is_only_forgiven_behind_a_proven_mapping(
    is_earlier, sees_our_copy, sees_asked_port, is_paired
):
    other = to_port(NODE_PORT, syn(0, cluster_id="other"))
    if is_earlier:
        other.time = LONG_AGO
    request = to_port(7282 if sees_asked_port else MAPPED_PORT, syn(0))
    copies = [to_port(NODE_PORT, syn(0))] if sees_our_copy else []
    assert bool(run_sr([request], [other, *copies, from_node(syn_ack())])) == is_paired


def earlier_request(ip=IPV4):
    frame = to_port(NODE_PORT, syn(0, cluster_id="earlier"), ip)
    frame.time = LONG_AGO
    return frame


@pytest.mark.parametrize(("hung_cluster_id", "answered"), [("c", []), ("another", [1])])
def test_hung_node_does_not_get_the_response_of_a_mapped_one_after_an_earlier_request(hung_cluster_id, answered):
    """If both ports are mapped and got the same Syn, we can't tell which of the two was redirected to the node."""
    message = syn(0, cluster_id="c")
    requests = [to_port(MAPPED_PORT + 1, syn(0, cluster_id=hung_cluster_id)), to_port(MAPPED_PORT, message)]
    pairs = run_sr(requests, [earlier_request(), to_port(NODE_PORT, message), from_node(syn_ack())])
    assert [index for index, _ in pairs] == answered


@pytest.mark.parametrize(("ip", "field"), [(IPV4, "id"), (IPV6, "fl")], ids=["IPv4", "IPv6"])
@pytest.mark.parametrize("is_ours", [True, False])
def test_identical_syn_from_another_program_does_not_prove_a_mapping(ip, field, is_ours):
    request, overheard = to_port(MAPPED_PORT, syn(0), ip), to_port(NODE_PORT, syn(0), ip)
    if not is_ours:
        overheard.setfieldval(field, 4321)
    assert bool(run_sr([request], [earlier_request(ip), overheard, from_node(syn_ack(), ip)], ip)) == is_ours


def test_same_syn_to_another_host_does_not_hide_a_mapped_node():
    other_host = IP(src="127.0.0.1", dst="127.0.0.2")
    requests = [to_port(NODE_PORT, syn(0), other_host), to_port(MAPPED_PORT, syn(0))]
    other_response = from_node(syn_ack(), IP(src="127.0.0.2", dst="127.0.0.1"))
    received = [earlier_request(), other_response, to_port(NODE_PORT, syn(0)), from_node(syn_ack())]
    assert [index for index, _ in run_sr(requests, received)] == [0, 1]


def test_hung_host_does_not_get_a_mapped_nodes_response_if_scapy_ignores_addresses(monkeypatch):
    monkeypatch.setattr(conf, "checkIPaddr", False)
    requests = [to_port(MAPPED_PORT, syn(0), IP(src="127.0.0.1", dst="127.0.0.2")), to_port(MAPPED_PORT, syn(0))]
    pairs = run_sr(requests, [earlier_request(), to_port(NODE_PORT, syn(0)), from_node(syn_ack())])
    assert [index for index, _ in pairs] == [1]


def test_hung_node_does_not_get_the_response_to_a_request_for_a_range_of_hosts():
    hosts = IP(src="127.0.0.1", dst=Net("127.0.0.1", "127.0.0.2"))
    requests = [to_port(MAPPED_PORT + 1, syn(0)), to_port(MAPPED_PORT, syn(0), hosts)]
    assert run_sr(requests, [earlier_request(), to_port(NODE_PORT, syn(0)), from_node(syn_ack())]) == []


def test_request_with_a_list_of_ports_does_not_end_sr_after_an_earlier_request():
    requests = [to_port(port, syn(0)) for port in (MAPPED_PORT, 7282, [18000, 18001])]
    direct_response = IPV4 / UDP(sport=7282, dport=OUR_PORT) / syn_ack()
    received = [earlier_request(), to_port(NODE_PORT, syn(0)), from_node(syn_ack()), direct_response]
    assert 1 in dict(run_sr(requests, received))


def test_request_during_the_call_is_not_forgiven_because_ours_was_sent_again(monkeypatch):
    """Scapy overwrites ``sent_time`` each time that it sends the same packet object."""
    request, receive = to_port(MAPPED_PORT, syn(0)), FakeLoopback.recv
    start, seconds = time.time(), iter(range(100, 1000, 100))

    def receive_and_resend(socket, *arguments):
        frame = receive(socket, *arguments)
        frame.time = start + next(seconds)
        request.sent_time = start + 250  # after the other request, and before our own copy
        return frame

    monkeypatch.setattr(FakeLoopback, "recv", receive_and_resend)
    overheard = [to_port(NODE_PORT, syn(0, cluster_id="other")), to_port(NODE_PORT, syn(0))]
    assert run_sr([request], [*overheard, from_node(syn_ack())]) == []


def test_overheard_request_is_forgotten_when_sr_returns():
    request, response = to_port(MAPPED_PORT, syn(0)), from_node(syn_ack())
    assert run_sr([request], [to_port(NODE_PORT, syn(0, cluster_id="foreign")), response]) == []
    assert run_sr([request], [to_port(NODE_PORT, syn(0)), response]) == [(0, bytes(syn_ack()))]


def test_each_sr_warns_once_per_pair_of_ports(scapy_log):
    ports = [MAPPED_PORT, MAPPED_PORT, MAPPED_PORT + 1]
    for _ in range(2):
        requests = [to_port(port, syn(0), TO_REMOTE) for port in ports]
        assert len(run_sr(requests, [from_node(syn_ack(), FROM_REMOTE)] * 3)) == 3
    expected = [f"A chitchat request to port {port} was answered from port {NODE_PORT}" for port in ports[1:]]
    assert [warning.partition(".")[0] for warning in scapy_log.messages] == expected * 2


def test_any_port_can_answer_without_a_warning_if_source_checks_are_off(scapy_log, monkeypatch):
    monkeypatch.setattr(conf, "checkIPsrc", False)
    foreign = to_port(NODE_PORT, syn(0, cluster_id="foreign"))
    request = to_port(7282, syn(0))
    assert run_sr([request], [foreign, from_node(syn_ack())]) == [(0, bytes(syn_ack()))]
    assert scapy_log.messages == []


def test_requests_to_several_ports_are_not_rebuilt_to_pair_their_responses(monkeypatch):
    """On loopback, sr() overhears each of its own requests. Comparing those with the rest made it miss responses."""
    monkeypatch.setattr("scapy_chitchat.wire.messages.pairing._is_copy", Mock(side_effect=AssertionError))
    requests = [to_port(port, syn(0, cluster_id=str(number))) for number in range(3) for port in (7282, NODE_PORT)]
    assert [index for index, _ in run_sr(requests, [from_node(syn_ack())] * 3)] == [1, 3, 5]
