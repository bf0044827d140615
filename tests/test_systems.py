# SPDX-License-Identifier: GPL-2.0-or-later
"""Rules of macOS and Windows, imitated. Each test names the source of its rule. tests/windows runs Windows' Python."""

from __future__ import annotations

import errno
import os
import shutil
import socket
import subprocess
import sys
from unittest.mock import Mock

import pytest

from scapy_chitchat import GossipSocket
from scapy_chitchat.capture.sniffing import dumpcap_tcpdump, privileges
from scapy_chitchat.fuzz.process import Process
from scapy_chitchat.net.udp import BUFFER_SIZE, Line
from scapy_chitchat.util import shell
from scapy_chitchat.util.output_files import write_whole
from tests.support import ROOT
from tests.support.systems import needs_unix


@needs_unix("groups")
def test_acting_as_sets_at_most_16_groups_on_macos(monkeypatch):
    """xnu, bsd/sys/syslimits.h: NGROUPS_MAX is 16. CPython's manual of os.getgroups: macOS reports more."""
    given = []
    monkeypatch.setattr(os, "sysconf", lambda name: 16)
    monkeypatch.setattr(os, "getgroups", lambda: [*range(24)])
    monkeypatch.setattr(os, "setgroups", given.append)
    for name in ("setegid", "seteuid"):
        monkeypatch.setattr(os, name, lambda _: None)
    with privileges.acting_as(privileges.Account("me", 501, 20, [*range(20, 40)])):
        pass
    assert given == [[*range(20, 36)], [*range(16)]]


@needs_unix("process groups")
def test_ending_a_crashed_node_tolerates_eperm_on_macos(monkeypatch):
    """xnu, killpg1 in bsd/kern/kern_sig.c: EPERM if the group has only a zombie."""
    node = Process("false")
    monkeypatch.setattr(os, "killpg", Mock(side_effect=PermissionError(errno.EPERM, "Operation not permitted")))
    node.terminate(1)
    node.end()
    with pytest.raises(ChildProcessError):
        os.waitpid(node.pid, os.WNOHANG)


def test_chmodbpf_is_not_enough_for_the_any_interface_on_macos(monkeypatch):
    """Apple's libpcap, pcap_setup_pktap_interface in pcap-darwin.c: any creates an interface, which only root may."""
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(privileges, "is_root", lambda: False)
    assert privileges.how_to_get_the_right().endswith("ChmodBPF")
    assert privileges.how_to_get_the_right(on_any=True).endswith("specify one interface, such as en0")


def test_gossip_socket_requests_a_large_send_buffer(monkeypatch):
    """xnu, udp_sendspace in udp_usrreq.c: without it, no datagram may have more than 9,216 bytes."""
    monkeypatch.setattr(socket.socket, "setsockopt", asked := Mock())
    GossipSocket("127.0.0.1:0").close()
    asked.assert_any_call(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_SIZE)


def test_write_whole_keeps_the_inode_where_it_cannot_copy_attributes(tmp_path, monkeypatch):
    """CPython's manual of os.listxattr: Linux only. The list belongs to the inode, so that must stay."""
    monkeypatch.delattr(os, "listxattr", raising=False)
    (path := tmp_path / "page").write_bytes(b"old contents")
    before = path.stat().st_ino
    write_whole(path, b"new")
    assert (path.stat().st_ino, path.read_bytes(), [*tmp_path.iterdir()]) == (before, b"new", [path])


@needs_unix("shell scripts")
def test_cluster_sh_explains_loopback_aliases_on_macos_and_stops_its_nodes(tmp_path):
    """macOS's lo0 has only 127.0.0.1 (ifconfig(8), alias), so a node cannot listen at 127.0.0.2."""
    (tmp_path / "examples").mkdir()
    script = shutil.copy(ROOT / "examples" / "cluster.sh", tmp_path / "examples")
    node = """case "$*" in *--listen\\ 127.0.0.1:*) echo '"ready"'; read -r order ;; *) exit 1 ;; esac"""
    for name, text in (("uname", "echo Darwin"), ("ifconfig", "echo 'inet 127.0.0.1 '"), ("node", node)):
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}", "CHITCHAT_PEER": str(tmp_path / "node")}
    done = subprocess.run([script, "start"], env=environment, capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (1, "alice listens on 127.0.0.1:7280\n")
    assert "ifconfig lo0 alias 127.0.0.2 && ifconfig lo0 alias 127.0.0.3" in done.stderr
    assert not any(path.is_fifo() for path in (tmp_path / "build" / "cluster").iterdir())


@needs_unix("shell scripts")
def test_cluster_sh_points_to_the_simulated_node_if_rust_is_missing(tmp_path):
    (tmp_path / "dirname").symlink_to(shutil.which("dirname"))
    environment = {"PATH": str(tmp_path), "CHITCHAT_PEER": str(tmp_path / "none")}
    done = subprocess.run([ROOT / "examples" / "cluster.sh", "start"], env=environment, capture_output=True, text=True)
    (line,) = done.stderr.splitlines()
    assert (done.returncode, "'Without Rust' in docs/guide.md" in line) == (1, True)


@pytest.mark.parametrize("program", dumpcap_tcpdump.PROGRAMS)
def test_promiscuous_mode_is_not_requested_on_the_any_interface(program, monkeypatch):
    """libpcap 1.10.5, pcap_activate_linux in pcap-linux.c: it warns of that."""
    monkeypatch.setattr(dumpcap_tcpdump, "find_program", lambda name: name)
    on = {
        name: dumpcap_tcpdump.commands(program, [name], [], tunnels=False, promiscuous=True)[0]
        for name in ("any", "en0")
    }
    assert ("-p" in on["any"], "-p" in on["en0"]) == (True, False)


def test_a_closed_port_is_recognized_on_windows(monkeypatch):
    """Microsoft's manual of recvfrom: on a UDP socket, WSAECONNRESET means an ICMP "port unreachable"."""
    with GossipSocket("127.0.0.1:0") as listening, Line(listening.ins.getsockname()) as line:
        monkeypatch.setattr(socket.socket, "recvfrom", Mock(side_effect=ConnectionResetError))
        assert listening.recv() is None
        with pytest.raises(ConnectionRefusedError):
            line.receive()


@pytest.mark.parametrize(
    ("word", "quoted"),
    [
        (r"C:\captures\a.pcap", r"C:\captures\a.pcap"),
        ("my files\\", r'"my files\\"'),
        ("[::1]:7280", '"[::1]:7280"'),
        ('a" & calc $(calc) %PATH% `n', '"a? & calc ?(calc) ?PATH? ?n"'),
    ],
)
def test_words_are_quoted_for_both_shells_of_windows(word, quoted, monkeypatch):
    """PowerShell's about_Quoting_Rules, and cmd /?: $, `, % and ! act between double quotes."""
    monkeypatch.setattr(sys, "platform", "win32")
    assert shell.quote(word) == quoted


def test_examples_of_the_help_suit_the_shell(monkeypatch):
    example = "sudo scapy-chitchat sniff -i eth0 \\\n    --node 'indexer-*'"
    monkeypatch.setattr(sys, "platform", "win32")
    assert shell.example(example) == 'scapy-chitchat sniff -i Ethernet --node "indexer-*"'
    monkeypatch.setattr(sys, "platform", "linux")
    assert shell.example(example).startswith('sudo "$(which scapy-chitchat)" sniff -i eth0 \\\n')
