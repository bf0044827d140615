# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that no command works on a part of its input without saying so."""

import errno
import json
import os
import shutil
import time

import pytest

from scapy_chitchat.capture.files import feed
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import output_of, run
from tests.support.packets import SYN
from tests.support.systems import needs_unix


@pytest.mark.parametrize(("name", "code"), [("ring2", 1), ("outage.pcapng", 1), ("nohup.out", 0)])
def test_forbidden_file_in_a_folder_is_an_error_if_it_is_named_like_a_capture(tmp_path, monkeypatch, name, code):
    for path in (tmp_path / "ring1", tmp_path / name):
        shutil.copy(THREE_NODES_PCAP, path)

    def open_unless_forbidden(path, *args, **kwargs):  # root may read any file, whatever its mode
        if str(path).endswith(name):
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), path)
        return open(path, *args, **kwargs)

    monkeypatch.setattr(feed, "open", open_unless_forbidden, raising=False)
    result = run("state", tmp_path)
    assert result.returncode == code
    assert name in result.stderr


@needs_unix("changing the time zone")
def test_date_in_local_time_is_explained_even_if_it_selects_some_messages():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1")
        time.tzset()
        times = output_of("read", "--fields", "time", PCAPS / "quickwit-healthy.pcap.gz").split()
        middle = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(float(times[len(times) // 2])))
        result = run("read", "--since", middle, PCAPS / "quickwit-healthy.pcap.gz")
    time.tzset()
    assert 0 < len(result.stdout.splitlines()) < len(times)
    assert "because it is local time (CET, UTC+0100)" in result.stderr


@pytest.mark.parametrize("date", ["2026-12-26+01:00", "2026-12-26-05", "20261226+0100", "2026-12-26+01:00:00"])
def test_offset_without_a_time_is_refused(date):
    result = run("read", "--since", date, THREE_NODES_PCAP)
    assert result.returncode == 2
    assert "has an offset but no time" in result.stderr


@pytest.mark.parametrize("date", ["2026-11-25-10:50:30Z", "20261125-1650"])
def test_time_after_a_hyphen_is_accepted_if_it_cannot_be_an_offset(date):
    assert run("read", "--since", date, THREE_NODES_PCAP).returncode == 0


def test_unknown_version_on_an_unusual_port_is_counted(tmp_path):
    newer = SYN[:2] + b"\x63" + SYN[3:]
    with CaptureWriter(tmp_path / "in.pcapng") as writer:
        for index, (port, data) in enumerate([(9411, newer), (9411, newer), (9412, newer), (9411, SYN)]):
            writer.datagram(("192.0.2.1:40000", f"192.0.2.2:{port}"), data, index)
    printed = run("read", tmp_path / "in.pcapng").stderr
    assert "2 datagrams with an unknown type or version skipped" in printed
    assert "--port 9411" in printed


def test_follow_knows_that_a_node_has_the_key_that_it_passes_on(tmp_path):
    addresses = {name: f"192.0.2.{number}:7280" for number, name in enumerate(["alice", "bob", "carol"], 1)}
    key = NodeOp("bob", 1, addresses["bob"], 0, 0), KeyValueOp("config", "new", 1, "Set")
    heartbeats = dict.fromkeys(addresses, 1)

    def digest(version):
        return tuple(
            NodeDigest(name, 1, addresses[name], heartbeats[name], 0, version * (name == "bob")) for name in addresses
        )

    with CaptureWriter(tmp_path / "in.pcapng") as writer:

        def send(milliseconds, sender, receiver, message):
            writer.datagram((addresses[sender], addresses[receiver]), encode(message), 10**18 + milliseconds * 10**6)
            heartbeats[receiver] += 1

        def handshake(milliseconds, first, second, version):
            send(milliseconds, first, second, Syn(cluster_id="c", digest=digest(version)))
            send(milliseconds + 1, second, first, SynAck(digest=digest(version)))
            send(milliseconds + 2, first, second, Ack())

        for second, pair in enumerate([("alice", "bob"), ("bob", "carol"), ("carol", "alice")]):
            handshake(1000 * second, *pair, version=0)
        for peer in ("carol", "bob"):
            send(3000, "alice", peer, Syn(cluster_id="c", digest=digest(0)))
        send(3001, "bob", "alice", SynAck(digest=digest(1), delta=key))
        send(3002, "carol", "alice", SynAck(digest=digest(0)))
        send(3003, "alice", "carol", Ack(delta=key))
        handshake(3300, "bob", "carol", version=1)
        handshake(3500, "bob", "alice", version=1)

    change = json.loads(output_of("follow", "config", "--json", tmp_path / "in.pcapng").splitlines()[0])
    seconds = {observer["node_id"]: observer["seconds"] for observer in change["observers"]}
    assert seconds["alice"] == pytest.approx(0.002)
