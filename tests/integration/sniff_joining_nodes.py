# SPDX-License-Identifier: GPL-2.0-or-later
"""Sniffs with both Scapy and tcpdump while three real nodes exchange 120 kB of keys each, and prints counts as JSON.

    unshare -n python -m tests.integration.sniff_joining_nodes MTU [BUFSIZE]

test_live.py runs this in a new process, because it changes Scapy's global settings. BUFSIZE sets ``conf.bufsize``.
"""

import json
import random
import socket
import subprocess
import sys
import threading
from collections import Counter
from itertools import takewhile

from scapy.all import IP, UDP, AsyncSniffer, L3RawSocket, conf, sr, sr1

from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn, findings, read_messages
from tests.support.packets import syn_bytes
from tests.support.peers import running_nodes
from tests.support.releases import NEWEST
from tests.support.waiting import TIMEOUT, wait_until, wait_until_equal

NODE_COUNT, KEY_COUNT = 3, 120
SEED_PORT, OWN_PORT = 7280, 7299
LOOPBACK_MTU = 65536
END_MARKER = syn_bytes("the end")
LARGEST_MESSAGE = syn_bytes("c" * 65_499)
TCPDUMP = ["tcpdump", "-i", "lo", "-B", "65536", "-U", "-w", "-", "udp"]


def node_settings(number):
    return {
        "version": NEWEST,
        "node_id": str(number),
        "keys": {f"k{index}": random.randbytes(500).hex() for index in range(KEY_COUNT)},
        "interval": 200,
        "listen": f"127.0.0.1:{SEED_PORT + number}",
        "seeds": [f"127.0.0.1:{SEED_PORT}"],
    }


def key_counts(nodes):
    """Return how many keys each node has, including those of other members."""
    return [sum(member["max_version"] for member in nodes.members_known_to(name).values()) for name in nodes.address]


def query_seed():
    """Send Syns with ``sr1`` and ``sr``, and return what they got back."""
    conf.L3socket = L3RawSocket
    headers = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=OWN_PORT, dport=SEED_PORT) / Chitchat()
    valid = headers / ChitchatSyn(cluster_id="test")
    invalid = headers / ChitchatSyn(cluster_id_len=50)
    invalid.sport = OWN_PORT - 1  # so that an answer to the valid Syn can't be matched with this one
    options = {"session": ChitchatSession, "timeout": TIMEOUT, "verbose": 0}
    answer = sr1(valid, **options)
    answered, _ = sr([invalid, valid], stop_filter=lambda packet: packet.dport == OWN_PORT, **options)
    return {
        "sr1_answer_size": len(answer[Chitchat]),
        "findings_of_answered_requests": [findings(request) for request, _ in answered],
    }


def start_sniffer(mtu):
    started = threading.Event()
    sniffer = AsyncSniffer(
        iface="lo",
        filter="udp" if mtu < LOOPBACK_MTU else None,  # a filter would truncate the largest unfragmented frames
        session=ChitchatSession,
        started_callback=started.set,
        stop_filter=lambda packet: packet[Chitchat].original == END_MARKER,
    )
    sniffer.start()
    started.wait()
    return sniffer


def stop_sniffer(sniffer, sock):
    """Send the end marker until the sniffer has seen it. If the sniffer's buffer is full, it may miss some."""

    def has_stopped():
        sock.sendto(END_MARKER, sock.getsockname())
        return not sniffer.running

    wait_until(has_stopped)
    sniffer.join()


def main(mtu, bufsize=None):
    subprocess.run(["ip", "link", "set", "lo", "up", "mtu", str(mtu)], check=True)
    conf.ifaces.reload()
    conf.route.resync()
    if bufsize:
        conf.bufsize = bufsize
    with (
        subprocess.Popen(TCPDUMP, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as tcpdump,
        socket.socket(type=socket.SOCK_DGRAM) as sock,
    ):
        try:
            tcpdump.stderr.readline()  # "listening on lo"
            sniffer = start_sniffer(mtu)
            sock.bind(("127.0.0.1", OWN_PORT))
            with running_nodes(*map(node_settings, range(NODE_COUNT))) as nodes:
                wait_until_equal(lambda: key_counts(nodes), [NODE_COUNT * KEY_COUNT] * NODE_COUNT)
                query_results = query_seed()
            sock.sendto(LARGEST_MESSAGE, sock.getsockname())
            stop_sniffer(sniffer, sock)
            captured = (message.data for message in read_messages(tcpdump.stdout))
            by_tcpdump = Counter(takewhile(lambda data: data != END_MARKER, captured))
        finally:
            tcpdump.kill()
    by_scapy = Counter(packet[Chitchat].original for packet in sniffer.results[:-1])
    counts = {
        "large_messages": sum(len(data) > 10_000 for data in by_tcpdump.elements()),
        "only_tcpdump": (by_tcpdump - by_scapy).total(),
        "only_scapy": (by_scapy - by_tcpdump).total(),
    }
    print(json.dumps(counts | query_results))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
