# SPDX-License-Identifier: GPL-2.0-or-later
"""Sniff with Scapy and with tcpdump while three real nodes with 120 kB of keys each join. Print the counts as JSON.

unshare -n python -m tests.integration.joining MTU [CONF.BUFSIZE]
"""

import json
import random
import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from itertools import takewhile

from scapy.all import IP, UDP, AsyncSniffer, L3RawSocket, conf, sr, sr1

from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn, findings, read_messages
from tests.support.peers import running_nodes
from tests.support.waiting import TIMEOUT, wait_until_equal

LAST = bytes(Chitchat() / ChitchatSyn(cluster_id="the end"))
FULL = bytes(Chitchat() / ChitchatSyn(cluster_id="c" * 65_499))
TCPDUMP = ["tcpdump", "-i", "lo", "-B", "65536", "-U", "-w", "-", "udp"]


def node(number):
    keys = {f"k{n}": random.randbytes(500).hex() for n in range(120)}
    address = {"listen": f"127.0.0.1:728{number}", "seeds": ["127.0.0.1:7280"]}
    return {"version": "0.13", "node_id": str(number), "keys": keys, "interval": 200, **address}


def ask(port):
    """Return the size of the answer that sr1 gets, and the findings of the requests that sr counts as answered."""
    conf.L3socket = L3RawSocket
    header = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=port, dport=7280) / Chitchat()
    valid, invalid = header / ChitchatSyn(cluster_id="test"), header / ChitchatSyn(cluster_id_len=50)
    options = {"session": ChitchatSession, "timeout": TIMEOUT, "verbose": 0}
    answer = sr1(valid, **options)
    invalid.sport = port - 1  # so that the pairs are exact
    answered, _ = sr([invalid, valid], stop_filter=lambda packet: packet.dport == port, **options)
    return {"sr1": len(answer[Chitchat]), "sr": [findings(request) for request, _ in answered]}


def main(mtu, bufsize=None):
    subprocess.run(["ip", "link", "set", "lo", "up", "mtu", mtu], check=True)
    conf.ifaces.reload()
    conf.route.resync()
    if bufsize:
        conf.bufsize = int(bufsize)
    started = threading.Event()
    sniffer = AsyncSniffer(
        iface="lo",
        filter="udp" if int(mtu) < 2**16 else None,
        session=ChitchatSession,
        started_callback=started.set,
        stop_filter=lambda packet: packet[Chitchat].original == LAST,
    )
    with (
        subprocess.Popen(TCPDUMP, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as tcpdump,
        socket.socket(type=socket.SOCK_DGRAM) as own,
    ):
        try:
            tcpdump.stderr.readline()
            sniffer.start()
            started.wait()
            own.bind(("127.0.0.1", 7299))
            with running_nodes(*map(node, range(3))) as nodes:
                for name in nodes.address:
                    wait_until_equal(
                        lambda name=name: sum(each["max_version"] for each in nodes.members_known_to(name).values()),
                        360,
                    )
                result = ask(7299)
            own.sendto(FULL, own.getsockname())
            while sniffer.running:
                own.sendto(LAST, own.getsockname())
                time.sleep(0.2)
            sniffer.join()
            theirs = Counter(takewhile(LAST.__ne__, (each.data for each in read_messages(tcpdump.stdout))))
        finally:
            tcpdump.kill()
    ours = Counter(packet[Chitchat].original for packet in sniffer.results[:-1])
    large = sum(len(data) > 10_000 for data in theirs.elements())
    print(
        json.dumps({"tcpdump": theirs.total(), "large": large, "scapy": ours.total(), "same": ours == theirs, **result})
    )


if __name__ == "__main__":
    main(*sys.argv[1:])
