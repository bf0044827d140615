# SPDX-License-Identifier: GPL-2.0-or-later
"""``replay --as-captured`` uses the link layer of the interface, whatever the capture had."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from scapy_chitchat import encode
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints, ip_packets
from scapy_chitchat.records.classes import Syn
from tests.support.namespaces import VETH, linked_namespaces, namespace
from tests.support.replaying import REPLAY_COMMAND

ENDS = Endpoints("10.77.0.1", 7280, "10.77.0.2", 7280)
LARGE = encode(Syn(cluster_id="c" * 3000))
LINKS = {
    "raw IP": (101, b""),
    "loopback": (1, bytes(12) + b"\x08\x00"),
    "another network": (1, bytes.fromhex("020000000001 020000000002 8100 0005 0800")),
}
RECEIVE = """
import socket
with socket.socket(type=socket.SOCK_DGRAM) as node:
    node.bind(("10.77.0.2", 7280))
    node.settimeout(60)
    print(flush=True)
    print(len(node.recv(65535)))
"""


def one_message(path: Path, link: str) -> Path:
    linktype, header = LINKS[link]
    with CaptureWriter(path, linktype) as out:
        out.write(header + next(ip_packets(ENDS, LARGE, 1)), 10**18)
    return path


@pytest.mark.parametrize("link", LINKS)
def test_as_captured_reaches_an_ethernet_host_from_any_link_type(namespaces: None, link: str, tmp_path: Path) -> None:
    words = ["--as-captured", "--allow-remote", "-i", VETH, one_message(tmp_path / "in", link)]
    with (
        linked_namespaces(["10.77.0.9/24"], ["10.77.0.2/24"]) as (near, far),
        subprocess.Popen([*far, sys.executable, "-c", RECEIVE], stdout=subprocess.PIPE) as node,
    ):
        node.stdout.readline()
        subprocess.run([*near, *REPLAY_COMMAND, *words], check=True)
        assert int(node.stdout.readline()) == len(LARGE)


TUN = """
import fcntl, os, struct, subprocess, sys
tun = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tun, 0x400454CA, struct.pack("16sH", b"t0", 0x1001))
assert subprocess.run(sys.argv[1:], capture_output=True, text=True).stderr.count("t0: the link is down") == 1
subprocess.run("ip link set t0 up".split())
subprocess.run(sys.argv[1:], check=True, stdout=subprocess.DEVNULL)
while (packet := os.read(tun, 65535))[0] >> 4 == 6:
    pass
print(packet[0], len(packet))
"""


@pytest.mark.long
def test_as_captured_sends_bare_ip_to_a_tun_device_once_it_is_up(namespaces: None, tmp_path: Path) -> None:
    words = ["--as-captured", "--allow-remote", "-i", "t0", one_message(tmp_path / "in", "loopback")]
    with namespace() as command_prefix:
        done = subprocess.run(
            [*command_prefix, sys.executable, "-c", TUN, *REPLAY_COMMAND, *words], capture_output=True, text=True
        )
    assert done.stdout.split() == [str(0x45), "1500"], done.stderr
