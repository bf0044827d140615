# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the captures for shapes.py. As on an Ethernet link with an MTU of 1,500, large messages are fragmented."""

import random
from collections.abc import Iterable, Iterator
from functools import cache
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from scapy.data import DLT_EN10MB, ETH_P_IP
from scapy.layers.dns import DNS, DNSQR, DNSRR
from scapy.layers.inet import IP, TCP, UDP
from scapy.layers.l2 import Ether

from scapy_chitchat.net.addresses import split_address
from scapy_chitchat.net.packets import Endpoints, ip_packets
from tests.support.capture_files import pcap_header, pcap_record_at
from tests.support.synthetic_cluster import START_MICROSECONDS, Packet, SyntheticCluster

MTU = 1500
ETHERNET_HEADER = bytes(Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02", type=ETH_P_IP))
MAX_DNS_RECORDS = 89
"""A response with more records would be fragmented, and Scapy's DNS layer only dissects whole ones."""
OTHER_FLOWS = 1000


class Shape(NamedTuple):
    """A kind of traffic."""

    nodes: int = 10
    keys_per_write: int = 4
    """How many keys a node changes at a time."""
    other_frames: int = 0
    """How many frames of other protocols follow each message."""


SHAPES = {
    "usual": Shape(),
    "100 nodes": Shape(nodes=100, keys_per_write=1),
    "many keys": Shape(keys_per_write=100),
    "1% gossip": Shape(other_frames=99),
}


def gossip(shape: Shape, count: int) -> list[Packet]:
    """Return ``count`` messages of a healthy cluster. It uses protocol V0, whose digests aren't compressed."""
    cluster = SyntheticCluster(shape.nodes, version=0, keys_per_write=shape.keys_per_write)
    return list(islice(cluster.settled_rounds(count), count))  # far more rounds than we need


def dns_responses(records: int, count: int) -> Iterator[Packet]:
    """Yield ``count`` DNS responses, each with this many records, up to the number that fits in one frame."""
    name = "api.example.com"
    answers = [DNSRR(rrname=name, rdata=f"10.1.0.{number}") for number in range(min(records, MAX_DNS_RECORDS))]
    response = bytes(DNS(qr=1, qd=DNSQR(qname=name), an=answers).compress())
    for number in range(count):
        yield START_MICROSECONDS + 1000 * number, "10.2.0.1:53", "10.2.0.2:40000", response


@cache
def other_traffic() -> list[bytes]:
    """Return one IP packet for each of many flows. As on a typical server, most are TCP and the rest are UDP."""
    rng = random.Random(1)
    packets = []
    for flow in range(OTHER_FLOWS):
        ip = IP(src=f"10.3.{flow >> 8}.{flow & 255}", dst="10.0.0.1")
        if rng.random() < 0.75:
            segment = TCP(sport=32768 + flow, dport=8443, flags="A") / rng.randbytes(rng.choice([0, 0, 90, 400]))
        else:
            segment = UDP(sport=32768 + flow, dport=rng.choice([443, 8125])) / rng.randbytes(120)
        packets.append(bytes(ip / segment))
    return packets


def write_capture(path: Path, datagrams: Iterable[Packet], shape: Shape) -> Path:
    """Write a pcap file in which each datagram is followed by the shape's other traffic, and return its path."""
    rng = random.Random(2)
    with path.open("wb") as file:
        file.write(pcap_header(DLT_EN10MB))
        for ident, (time, source, destination, data) in enumerate(datagrams):
            endpoints = Endpoints(*split_address(source), *split_address(destination))
            fragments = ip_packets(endpoints, data, ident, MTU)
            others = rng.sample(other_traffic(), shape.other_frames)
            file.writelines(pcap_record_at(time, ETHERNET_HEADER + packet) for packet in [*fragments, *others])
    return path
