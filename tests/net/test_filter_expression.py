# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the grammar of filter expressions, with the real tcpdump as the judge."""

import os
import pickle
import socket
import subprocess
from random import Random

import pytest

from scapy_chitchat.net.filter_expression import MAX_DEPTH, MAX_WORDS, Expression
from scapy_chitchat.net.packets import Endpoints, ip_packets
from tests.support.capture_files import ETHERNET, pcap_bytes
from tests.support.filter_expressions import FLOWS, PORTS, random_expression
from tests.support.programs import needs_programs
from tests.support.small_captures import frames_in

EXPRESSIONS = int(os.environ.get("CHITCHAT_EXPRESSIONS", "200"))


@pytest.fixture(autouse=True)
def known_hosts(monkeypatch):
    hosts = {"alice": ["10.0.0.1", "fd00::1"], "bob": ["10.0.1.2"], "inbound": ["10.0.1.2"], "10.1": ["10.0.0.1"]}

    def look_up(name, port):
        if name not in hosts:
            raise socket.gaierror
        return [(0, 0, 0, "", (address, 0)) for address in hosts[name]]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    return hosts


def frame_of(source, destination, source_port, destination_port):
    (packet,) = ip_packets(Endpoints(source, source_port, destination, destination_port), b"data", 1)
    return bytes(12) + (b"\x86\xdd" if ":" in source else b"\x08\x00") + packet


def selected(expression):
    return [flow for flow in FLOWS if expression.matches(*flow)]


@needs_programs("tcpdump")
def test_random_expressions_select_the_same_datagrams_as_tcpdump():
    flows = {frame_of(*flow): flow for flow in FLOWS}
    capture = pcap_bytes(flows, linktype=ETHERNET)
    random = Random(1)
    for _ in range(EXPRESSIONS):
        text = random_expression(random)
        # -O turns off the optimizer, which refuses filters that can't match anything.
        tcpdump = subprocess.run(["tcpdump", "-O", "-r", "-", "-w", "-", text], input=capture, capture_output=True)
        assert tcpdump.returncode == 0, (text, tcpdump.stderr)
        expected = [flows[frame.data] for frame in frames_in(tcpdump.stdout)]
        expression = Expression(text)
        assert selected(expression) == expected, text

        kernel_ports = set(expression.ports or PORTS)
        past_the_kernel = [flow for flow in FLOWS if kernel_ports.intersection(flow[2:])]
        assert set(expected) <= set(past_the_kernel), text
        if expression.is_port_list:
            assert expected == past_the_kernel, text


@needs_programs("tcpdump")
@pytest.mark.parametrize(
    "text",
    ["udp or sctp", "not igmp", "esp or vrrp or stp", "port 7280 or sctp port 7282", "ip6 or rarp host 10.0.0.1"],
)
def test_protocols_that_cannot_carry_gossip_match_nothing_as_in_tcpdump(text):
    flows = {frame_of(*flow): flow for flow in FLOWS}
    capture = pcap_bytes(flows, linktype=ETHERNET)
    output = subprocess.run(["tcpdump", "-r", "-", "-w", "-", text], input=capture, capture_output=True, check=True)
    assert selected(Expression(text)) == [flows[frame.data] for frame in frames_in(output.stdout)]


@pytest.mark.parametrize("text", ["udp or ah", "udp or igmp[0] = 17", "sctp>1"])
def test_ah_and_tests_of_other_protocols_contents_are_still_unsupported(text):
    with pytest.raises(ValueError, match="is not supported"):
        Expression(text)


def test_supported_protocol_in_the_wrong_place_is_not_called_unsupported():
    with pytest.raises(ValueError, match="'sctp' is unexpected"):
        Expression("udp sctp")


def test_random_text_is_either_a_filter_or_gets_a_sentence():
    random = Random(2)
    pieces = [*"()!&|/:.-%[\0\udcff٣²é", " ", "9" * 5000, " host ", " net ", " port ", " or ", "0x"]
    refusals = []
    for _ in range(2000):
        text = random_expression(random)
        at = random.randrange(len(text))
        try:
            Expression(text[:at] + random.choice(pieces) + text[at + random.randrange(4) :]).matches(*FLOWS[0])
        except ValueError as error:
            refusals.append(str(error))
    assert 1000 < len(refusals) < 2000
    assert [text for text in refusals if ", so " not in text and not text.endswith("is not supported")] == []


@pytest.mark.parametrize(
    ("text", "word"),
    [
        ("port 07280", "07280"),
        ("port 65536", "65536"),
        ("port 7280-7282", "7280-7282"),
        ("port 7280 host alice", "host"),
        ("port 7280 and", "and"),
        ("(port 7280) or 7282", "7282"),
        ("src udp port 7280", "udp"),
        ("udp host alice", "udp"),
        ("host 10.1", "10.1"),
        ("host 10.0.0.0/8", "10.0.0.0/8"),
        ("host fe80::1%eth0", "fe80::1%eth0"),
        ("host alice and inbound", "inbound"),
        ("not ip host ::1", "::1"),
        ("src or dst port 7280", "src or dst"),
        ("host carol", "carol"),
        ("net 10.0.0.1/8", "10.0.0.1/8"),
        ("net 10.0.0.0/010", "10.0.0.0/010"),
        ("net 10.0.0.0 mask 255.0.0.0", "mask"),
        pytest.param("(" * (MAX_DEPTH + 1) + "udp" + ")" * (MAX_DEPTH + 1), "(", id="too deep"),
        pytest.param("port " + "not " * (MAX_DEPTH + 1) + "7280", "not", id="too many negations"),
        pytest.param("port " * (MAX_WORDS - 1) + "7280", "port", id="repeated qualifier"),
        pytest.param("udp" + " or udp" * (MAX_WORDS // 2), "udp", id="too long"),
    ],
)
def test_filter_outside_the_grammar_is_refused_by_naming_the_word(text, word):
    with pytest.raises(ValueError, match=r", so |not supported") as refusal:
        Expression(text)
    assert repr(word) in str(refusal.value)


def test_longest_and_deepest_filters_can_be_matched():
    assert selected(Expression("udp" + " and udp" * (MAX_WORDS // 2 - 1))) == FLOWS
    assert selected(Expression("(" * MAX_DEPTH + "udp" + ")" * MAX_DEPTH)) == FLOWS


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("(" * MAX_DEPTH + "port 7280" + ")" * MAX_DEPTH, id="around the qualifier"),
        pytest.param("port " + "(" * MAX_DEPTH + "7280" + ")" * MAX_DEPTH, id="after the qualifier"),
        pytest.param("not " * MAX_DEPTH + "udp port 7280", id="negations"),
    ],
)
def test_qualifiers_do_not_count_as_nesting(text):
    assert selected(Expression(text)) == selected(Expression("port 7280"))


@pytest.mark.parametrize("text", ["port 7280 or 7281", "udp and (port 7280 or port 7281)", "udp portrange 7280-7281"])
def test_list_of_ports_is_recognized(text):
    expression = Expression(text)
    assert (expression.ports, expression.is_port_list) == ([7280, 7281], True)


def test_host_name_matches_all_its_addresses_and_is_not_looked_up_again_by_workers(known_hosts):
    expression = Expression("src alice or bob")
    known_hosts.clear()
    copy = pickle.loads(pickle.dumps(expression))
    assert {flow[0] for flow in selected(copy)} == {"10.0.0.1", "fd00::1", "10.0.1.2"}


def test_filter_forgets_addresses_when_it_sees_too_many():
    expression = Expression("src net 0.0.0.0/24")
    assert sum(expression.matches(number.to_bytes(4, "big"), bytes(4), 1, 1) for number in range(20_000)) == 256
    assert expression.matches.cache_info().currsize < 20_000


FRAGMENTS = "ip[6:2] & 0x1fff != 0"


@pytest.mark.parametrize(
    "alternative",
    [
        FRAGMENTS,
        f"({FRAGMENTS})",
        "ip[6:2]&0x1fff!=0",
        "(ip[6:2] & 0x1FFF) > 0",
        f"{FRAGMENTS} or ip6 proto 44",
        f"(({FRAGMENTS}) || (ip6 proto 44))",
    ],
)
def test_alternative_that_keeps_fragments_changes_nothing(alternative):
    expression, plain = Expression(f"(udp port 7280 or {alternative}) and udp"), Expression("udp port 7280")
    assert (expression.ports, expression.is_port_list) == ([7280], True)
    assert [expression.matches(*flow) for flow in FLOWS] == [plain.matches(*flow) for flow in FLOWS]


@pytest.mark.parametrize(
    "text",
    [
        FRAGMENTS,
        f"port 7280 and {FRAGMENTS}",
        f"port 7280 or not {FRAGMENTS}",
        f"not (port 7280 or {FRAGMENTS})",
        f"port 7280 or ({FRAGMENTS} and host 10.0.0.1)",
        f"port 7280 or {FRAGMENTS}1",
        f"port 7280 or {FRAGMENTS} or 7282",
        "port 7280 or ip[6:2] & 0x3fff != 0",
        "port 7280 or ip6 proto 443",
    ],
)
def test_fragment_test_is_refused_wherever_it_would_matter(text):
    with pytest.raises(ValueError, match=r"not supported|unexpected"):
        Expression(text)


def test_fragment_alternative_is_accepted_after_a_negation_has_ended():
    expression, plain = Expression("not port 53 or ip6 proto 44"), Expression("not port 53")
    assert [expression.matches(*flow) for flow in FLOWS] == [plain.matches(*flow) for flow in FLOWS]
