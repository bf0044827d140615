# SPDX-License-Identifier: GPL-2.0-or-later
"""The Scapy scripts that shapes.py measures, each for our layers and for Scapy's DNS layer.

    python -P benchmarks/shape_scripts.py SCRIPT CAPTURE

This prints the CPU seconds per message. It also has to run with earlier commits of the package, so it only imports
public names, and nothing else from this repository.
"""

import os
import random
import sys
import time
from collections.abc import Callable

from scapy.all import DNS, DNSRR, IP, UDP, Packet, PacketList, fuzz, sniff, wrpcap

from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSynAck, KeyValueOp, NodeDigest, NodeOp, key_values

DRAWS = 30

type Work = Callable[[], int]
"""The part of a script that is timed. It returns the number of messages that it handled."""


def gossip_in(capture: str) -> PacketList:
    return sniff(offline=capture, session=ChitchatSession)


def dns_in(capture: str) -> PacketList:
    return sniff(offline=capture, lfilter=lambda packet: DNS in packet)


def editing(packets: PacketList, edit: Callable[[Packet], None]) -> Work:
    def edit_and_write() -> int:
        for packet in packets:
            edit(packet)
        wrpcap(os.devnull, packets)
        return len(packets)

    return edit_and_write


def edit_key(packet: Packet) -> None:
    for _node, key in key_values(packet)[:1]:
        key.value = "edited"


def edit_record(packet: Packet) -> None:
    packet[DNS].an[0].ttl = 5
    del packet[IP].len, packet[IP].chksum, packet[UDP].len, packet[UDP].chksum  # our layers do this by themselves


def drawing(template: Packet) -> Work:
    random.seed(1)
    return lambda: len([bytes(template) for _ in range(DRAWS)])


def random_syn_ack(capture: str) -> Packet:
    """Return a template with as many digest entries and keys as the capture's average SynAck."""
    syn_acks = [packet for packet in gossip_in(capture) if ChitchatSynAck in packet]
    nodes = sum(len(packet.digest) for packet in syn_acks) // len(syn_acks)
    keys = sum(len(key_values(packet)) for packet in syn_acks) // len(syn_acks)
    digest = [NodeDigest() for _ in range(nodes)]
    delta = [NodeOp(), *(KeyValueOp() for _ in range(keys))]
    return Chitchat() / fuzz(ChitchatSynAck(digest=digest, delta=delta))


def random_dns(capture: str) -> Packet:
    """Return a template with as many records as the capture's responses."""
    return fuzz(DNS(an=[fuzz(DNSRR(type="A")) for _ in dns_in(capture)[0][DNS].an]))


SCRIPTS: dict[str, Callable[[str], Work]] = {
    "sniff with the session": lambda capture: lambda: len(gossip_in(capture)),
    "sniff, DNS": lambda capture: lambda: len(dns_in(capture)),
    "edit + wrpcap": lambda capture: editing(gossip_in(capture), edit_key),
    "edit + wrpcap, DNS": lambda capture: editing(dns_in(capture), edit_record),
    "bytes(fuzz())": lambda capture: drawing(random_syn_ack(capture)),
    "bytes(fuzz()), DNS": lambda capture: drawing(random_dns(capture)),
}
"""Each takes the path of a capture, does the preparation that isn't timed, and returns the rest."""


def main() -> None:
    name, capture = sys.argv[1:]
    work = SCRIPTS[name](capture)
    start = time.process_time()
    messages = work()
    print((time.process_time() - start) / messages)


if __name__ == "__main__":
    main()
