# SPDX-License-Identifier: GPL-2.0-or-later
"""Scapy's live functions get the large messages of real nodes, or say that they did not."""

import json
import socket
import subprocess
import sys

import pytest
from scapy.config import conf

from scapy_chitchat.integration import buffers
from tests.support import ROOT
from tests.support.namespaces import namespace
from tests.support.programs import needs_programs

pytestmark = pytest.mark.usefixtures("namespaces")


def joining(*words):
    command = ["unshare", "-n", sys.executable, "-m", "tests.integration.joining", *words]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout), done.stderr


@pytest.mark.long
@needs_programs("tcpdump")
@pytest.mark.parametrize("mtu", ["65536", "1500"])
def test_scapy_sniffs_the_same_messages_as_tcpdump(peer, mtu):
    result, warned = joining(mtu)
    assert result["same"], result
    assert result["large"] >= 8
    assert result["sr1"] > 40_000
    assert result["sr"] == [[]]
    assert "ChitchatSession" not in warned


@pytest.mark.long
@needs_programs("tcpdump")
def test_small_conf_bufsize_is_respected_and_its_drops_are_reported(peer):
    result, warned = joining("1500", "4096")
    assert result["scapy"] < result["tcpdump"]
    assert "the kernel dropped" in warned
    assert "port filter" not in warned


@pytest.mark.parametrize(("asked", "expected"), [(None, 2**29), (2**29, 2**29), (50_000, 50_000)])
def test_enlarge_applies_conf_bufsize_unless_the_socket_has_its_own_size(monkeypatch, asked, expected):
    monkeypatch.setattr(type(conf), "bufsize", 2**29)
    with socket.socket(type=socket.SOCK_DGRAM) as receiver:
        if asked:
            receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, asked)
        buffers.enlarge(receiver)
        assert receiver.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) == 2 * expected  # Linux doubles it


BURST = """
import socket, sys
from scapy.all import conf, sniff
from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn

conf.use_pcap = True
own = socket.socket(type=socket.SOCK_DGRAM)
own.bind(("127.0.0.1", 7280))
burst = [bytes(Chitchat() / ChitchatSyn(cluster_id="c" * 60_000))] * int(sys.argv[1])
send = lambda: [own.sendto(data, own.getsockname()) for data in burst]
assert sniff(iface="lo", session=ChitchatSession, count=1, timeout=60, started_callback=send)
"""


@pytest.mark.long
@needs_programs("tcpdump")  # which brings libpcap
@pytest.mark.parametrize(("messages", "warnings"), [(1, 0), (500, 1)])
def test_session_warns_if_libpcap_drops_packets(messages, warnings):
    with namespace("libpcap") as inside:
        done = subprocess.run([*inside, sys.executable, "-c", BURST, str(messages)], capture_output=True, text=True)
    assert (done.returncode, done.stderr.count("libpcap dropped")) == (0, warnings), done.stderr
