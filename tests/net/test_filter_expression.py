# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the grammar of filter expressions, with the real tcpdump as the judge."""

import os
import pickle
import socket
import subprocess
from itertools import product
from random import Random

import pytest

from scapy_chitchat.net.filter_expression import MAX_DEPTH, MAX_WORDS, Expression
from scapy_chitchat.net.packets import Endpoints, ip_packets
from tests.support.capture_files import ETHERNET, pcap_bytes
from tests.support.programs import needs_programs
from tests.support.small_captures import frames_in

EXPRESSIONS = int(os.environ.get("CHITCHAT_EXPRESSIONS", "200"))
IPV4_HOSTS, IPV6_HOSTS = ["10.0.0.1", "10.0.1.2", "192.168.0.3"], ["fd00::1", "fd00:1::2", "::ffff:10.0.0.1"]
PORTS = [0, 7280, 7282, 65535]
FLOWS = [flow for hosts in (IPV4_HOSTS, IPV6_HOSTS) for flow in product(hosts, hosts, PORTS, PORTS)]
IPV4_NETS = ["10", "10.0.1", "10.0/23", "10.0.0.0/24", "10.0.0.0", "10.0.0.1", "0.0.0.0/0"]
IPV6_NETS = ["fd00::/16", "fd00:1::/32", "fd00::1", "::/0"]
RANGES = ["0-7280", "7281-65535", "7282-7280", "7280"]
VALUES = {
    "host": {"": IPV4_HOSTS + IPV6_HOSTS, "ip": IPV4_HOSTS, "ip6": IPV6_HOSTS, "arp": IPV4_HOSTS},
    "net": {"": IPV4_NETS + IPV6_NETS, "ip": IPV4_NETS, "ip6": IPV6_NETS},
    "port": dict.fromkeys(["", "udp", "tcp"], PORTS),
    "portrange": dict.fromkeys(["", "udp"], RANGES),
}
OPERATORS = [" and ", " or ", " or ", "&&", " || "]
NEGATIONS = ["", "", "", "not ", "!"]


@pytest.fixture(autouse=True)
def known_hosts(monkeypatch):
    hosts = {"alice": ["10.0.0.1", "fd00::1"], "bob": ["10.0.1.2"], "inbound": ["10.0.1.2"], "10.1": ["10.0.0.1"]}

    def look_up(name, port):
        if name not in hosts:
            raise socket.gaierror
        return [(0, 0, 0, "", (address, 0)) for address in hosts[name]]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    return hosts


def random_expression(random, depth=0):
    text = random_term(random, depth)
    for _ in range(random.randrange(3)):
        text += random.choice(OPERATORS) + random_term(random, depth)
    return text


def random_term(random, depth):
    negation = random.choice(NEGATIONS)
    if depth < 2 and random.random() < 0.2:
        return f"{negation}({random_expression(random, depth + 1)})"
    if random.random() < 0.2:
        return negation + random.choice(["udp", "udp", "ip", "ip6", "tcp", "icmp", "icmp6", "arp"])
    kind = random.choice(list(VALUES))
    protocol, values = random.choice(list(VALUES[kind].items()))
    side = random.choice(["", "src", "dst"])
    if side and kind == "host":
        kind = random.choice(["host", ""])
    first, second = (f"{random.choice(NEGATIONS)}{value}" for value in random.choices(values, k=2))
    pair = first + random.choice(OPERATORS) + second
    shape = random.choice([first, first, pair, f"({pair})", f"{first} or (src port 7282) and {second}"])
    return f"{negation}{protocol} {side} {kind} {shape}"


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
