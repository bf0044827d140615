# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that Scapy's live functions receive bursts of large messages, or warn that they have missed some."""

import json
import socket
import subprocess
import sys

import pytest
from scapy.config import conf

from scapy_chitchat.integration import buffers
from tests.support import ROOT
from tests.support.programs import needs_peer, needs_programs

pytestmark = pytest.mark.usefixtures("private_network")

ABOVE_SYSTEM_LIMIT = 2**29
"""A buffer size that only root can set, because it exceeds net.core.rmem_max."""


def run_python(*arguments):
    result = subprocess.run([sys.executable, *map(str, arguments)], cwd=ROOT, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    return result


def sniff_joining_nodes(*, mtu, bufsize=0):
    """Return the script's counts, and Scapy's warnings."""
    result = run_python("-m", "tests.integration.sniff_joining_nodes", mtu, bufsize)
    return json.loads(result.stdout), result.stderr


@pytest.mark.long
@needs_peer
@needs_programs("tcpdump", "ip")
@pytest.mark.parametrize("mtu", [65536, 1500], ids=["unfragmented", "fragmented"])
def test_scapy_sniffs_the_same_messages_as_tcpdump(mtu):
    counts, warnings = sniff_joining_nodes(mtu=mtu)
    assert (counts["only_tcpdump"], counts["only_scapy"]) == (0, 0)
    assert counts["large_messages"] >= 8
    assert counts["sr1_answer_size"] > 40_000
    assert counts["findings_of_answered_requests"] == [[]]  # only the valid Syn was answered
    assert "ChitchatSession" not in warnings


@pytest.mark.long
@needs_peer
@needs_programs("tcpdump", "ip")
def test_small_conf_bufsize_is_respected_and_its_drops_are_reported():
    counts, warnings = sniff_joining_nodes(mtu=1500, bufsize=4096)
    assert counts["only_tcpdump"] > 0
    assert "the kernel dropped" in warnings
    assert "port filter" not in warnings


@pytest.mark.parametrize(
    ("own_size", "expected"),
    [
        pytest.param(None, ABOVE_SYSTEM_LIMIT, id="system default"),
        pytest.param(ABOVE_SYSTEM_LIMIT, ABOVE_SYSTEM_LIMIT, id="set by Scapy and capped by Linux"),
        pytest.param(50_000, 50_000, id="set by the user"),
    ],
)
def test_enlarge_applies_conf_bufsize_unless_the_socket_has_its_own_size(monkeypatch, own_size, expected):
    monkeypatch.setattr(type(conf), "bufsize", ABOVE_SYSTEM_LIMIT)
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        if own_size:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, own_size)
        buffers.enlarge(sock)
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) == 2 * expected  # Linux doubles it


SNIFF_BURST_WITH_LIBPCAP = """
import socket, sys
from scapy.all import conf, sniff
from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn

conf.use_pcap = True
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("127.0.0.1", 7280))
message = bytes(Chitchat() / ChitchatSyn(cluster_id="c" * 60_000))

def send_burst():
    for _ in range(int(sys.argv[1])):
        sock.sendto(message, sock.getsockname())

assert sniff(iface="lo", session=ChitchatSession, count=1, timeout=60, started_callback=send_burst)
"""


@pytest.mark.long
@needs_programs("tcpdump")  # installing it brings in libpcap
@pytest.mark.parametrize(("burst_size", "expected_warnings"), [(1, 0), (500, 1)])
def test_session_warns_if_libpcap_drops_packets(burst_size, expected_warnings):
    assert run_python("-c", SNIFF_BURST_WITH_LIBPCAP, burst_size).stderr.count("libpcap dropped") == expected_warnings
