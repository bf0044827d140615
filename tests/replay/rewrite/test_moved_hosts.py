# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how ``--to-loopback`` and ``--map-addr`` replace the hosts in keys and values."""

import pytest

from scapy_chitchat import AckRecord, KeyValueOpRecord, NodeOpRecord, decode, encode
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.records.sections import keys_of
from scapy_chitchat.replay import LoopbackAddresses, Messages, Rewriting
from tests.net.test_host_patterns import FORMS
from tests.net.test_hosts import HOSTS
from tests.support import commands


@pytest.fixture
def capture(tmp_path):
    """A function that saves an Ack with some key-values of a member, and returns the capture's path."""

    def write(pairs, member="10.0.0.1:7280"):
        ops = [KeyValueOpRecord(key, value, version, "Set") for version, (key, value) in enumerate(pairs, 1)]
        ack = AckRecord(version=0, delta=(NodeOpRecord("a", 1, member, 0, 0), *ops))
        with CaptureWriter(tmp_path / "in.pcapng") as writer:
            writer.datagram(("10.0.0.1:7280", "10.0.0.2:7280"), encode(ack), 10**18)
        return tmp_path / "in.pcapng"

    return write


def pairs_in(messages):
    return [(op.key, op.value) for message in messages for op in keys_of(decode(message.data).delta)]


def on_loopback(path):
    return pairs_in(Messages([path], rewriting=Rewriting(loopback=LoopbackAddresses()), keep_to=""))


def test_value_gets_the_address_of_its_member(capture):
    path = capture([("grpc", "[fd00::1]:7281"), ("uri", "http://[FD00:0::1]/a")], member="[fd00::1]:7280")
    host = LoopbackAddresses().instead_of("[fd00::1]:7280").removesuffix(":7280")
    assert on_loopback(path) == [("grpc", f"{host}:7281"), ("uri", f"http://{host}/a")]


def test_different_hosts_stay_different_and_move_once(capture):
    path = capture([("lag db-1:5432", "http://db-2"), ("lag db-2:5432", "10.0.0.1,localhost:80"), ("host", "db-1")])
    assert on_loopback(path) == [
        ("lag 127.78.18.166:5432", "http://127.59.197.101"),
        ("lag 127.59.197.101:5432", "127.1.0.1,localhost:80"),
        ("host", "127.78.18.166"),
    ]


def test_gate_accepts_every_form_of_host_once_it_is_moved(capture):
    pairs = [(key, value) for key, value, _ in HOSTS] + [("k", host) for host, _ in FORMS]
    pairs += [("meta", f'{{"{key}":"{value}"}}') for key, value in pairs]
    moved = on_loopback(capture(pairs))
    assert len(moved) == len(pairs)
    assert not set(moved) & set(pairs)


@pytest.mark.parametrize(
    ("addresses", "value", "moved"),
    [
        ({"10.0.0.9": "127.0.0.9"}, "10.0.0.9:81,10.0.0.99,db-1:5432", "127.0.0.9:81,10.0.0.99,db-1:5432"),
        ({"10.0.0.9:81": "127.0.0.9:91"}, "10.0.0.9:81,10.0.0.9:82", "127.0.0.9:91,10.0.0.9:82"),
        ({"10.0.0.9": "127.0.0.9:91"}, "10.0.0.9", "127.0.0.9"),
        ({"10.0.0.9": "::1"}, "10.0.0.9 10.0.0.9:81", "::1 [::1]:81"),
        ({"10.0.0.9": "::1"}, "a://10.0.0.9/ a://me@10.0.0.9/", "a://[::1]/ a://me@[::1]/"),
        ({"fd00::9": "::1"}, "[fd00::9]", "[::1]"),
        ({"10.0.0.8": "10.0.0.9", "10.0.0.9": "10.0.0.8"}, "10.0.0.8,10.0.0.9", "10.0.0.9,10.0.0.8"),
    ],
)
def test_mapping_applies_to_a_value_even_if_nothing_else_changes(capture, addresses, value, moved):
    messages = Messages([capture([("k", value), ("host", "db")])], rewriting=Rewriting(addresses=addresses))
    assert pairs_in(messages) == [("k", moved), ("host", "db")]
    assert not messages.rewriter.unused


def test_new_port_for_a_whole_ip_address_only_applies_to_members(capture):
    path = capture([("grpc", "10.0.0.1:7281"), ("s/10.0.0.1:1111", "a"), ("s/10.0.0.1:2222", "b")])
    messages = list(Messages([path], rewriting=Rewriting(addresses={"10.0.0.1": "127.0.0.5:9000"})))
    assert pairs_in(messages) == [("grpc", "127.0.0.5:7281"), ("s/127.0.0.5:1111", "a"), ("s/127.0.0.5:2222", "b")]
    assert decode(messages[0].data).delta[0].gossip_advertise_addr == "127.0.0.5:9000"


def test_summary_counts_the_changed_values_of_every_pass(capture, tmp_path):
    path = capture([("grpc", "10.0.0.1:7281"), ("lag db-1:5432", "1"), ("state", "ready")])
    result = commands.run("replay", "--to-loopback", "--loop", 3, "-w", tmp_path / "out.pcapng", path)
    assert "changed     6 values" in result.stdout


def test_summary_names_the_first_five_keys_that_changed(capture, tmp_path):
    path = capture([("role", "worker"), *((f"url{number}", "http://db/") for number in range(7))])
    printed = commands.output_of("replay", "--to-loopback", "-w", tmp_path / "out.pcapng", path)
    assert "in keys such as url0, url1, url2, url3, url4\n" in printed
