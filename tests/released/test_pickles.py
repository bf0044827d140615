# SPDX-License-Identifier: GPL-2.0-or-later
"""Objects that an earlier release pickled work like new ones."""

from __future__ import annotations

import pickle
from dataclasses import asdict
from pathlib import Path

from scapy.layers.inet import IP, UDP

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Counters
from tests.support.captures import THREE_NODES_PCAP


def load(name: str):
    return pickle.loads(Path(__file__).with_name("pickles").joinpath(f"{name}.pickle").read_bytes())


def test_unpickled_counters_equal_freshly_computed_ones() -> None:
    new = Counters()
    list(read_messages(THREE_NODES_PCAP, counters=new))
    assert asdict(load("counters")) == asdict(new)


def test_unpickled_counters_gain_fields_added_since_their_release() -> None:
    counters = load("counters")
    wireguard = IP(src="127.0.0.1", dst="127.0.0.2") / UDP(sport=51871, dport=51871) / (b"\x04" + bytes(63))
    list(read_messages([wireguard], counters=counters))
    assert sum(counters.on_tunnel_ports.values()) == 1
    assert load("counters").on_tunnel_ports == {}


def test_unpickled_rewriting_keeps_its_loopback_addresses() -> None:
    rewriting = load("rewriting")
    assert rewriting.address("10.0.0.2:7280") == "127.1.0.3:7280"
    assert rewriting.address("10.0.0.1:7280") == "127.1.0.2:7280"
