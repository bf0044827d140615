# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks in a guest that every command can write to SMB, NFS and a mounted bucket. The servers run on its loopback.

We look at the results in the server's own folder, so that a client's cache can't hide anything.
"""

import os
import shutil
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pytest
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat import read_messages
from scapy_chitchat.export.folders import locked
from tests.machines.commands import capturing
from tests.support.capture_files import write_datagrams
from tests.support.captures import PCAPS
from tests.support.commands import run
from tests.support.packets import SYN
from tests.support.sniffing import run_sniff
from tests.support.waiting import wait_until

SMB_SETTINGS = """
[global]
interfaces = lo
bind interfaces only = yes
smb ports = 445
map to guest = bad user
load printers = no
[share]
path = {folder}
guest ok = yes
read only = no
force user = root
"""


class Share(NamedTuple):
    kind: str
    mounted: Path
    stored: Path


def shell(script):
    subprocess.run(["sh", "-e", "-c", script], check=True)


def mount_smb(stored, mounted):
    Path("/run/smb.conf").write_text(SMB_SETTINGS.format(folder=stored))
    shell("modprobe -a cifs nls_utf8 cmac gcm ccm sha512_generic; mkdir -p /run/samba; smbd -D -s /run/smb.conf")
    wait_until(lambda: "127.0.0.1:445" in subprocess.check_output(["ss", "-ltn"], text=True))
    shell(f"mount -t cifs -o guest //127.0.0.1/share {mounted}")


def mount_nfs(stored, mounted):
    shell(f"""
        modprobe -a nfsd nfsv4
        mount -t nfsd nfsd /proc/fs/nfsd
        exportfs -o rw,fsid=0,root_squash,no_subtree_check 127.0.0.1:{stored}
        rpc.mountd --no-nfs-version 3
        rpc.nfsd --no-nfs-version 3 --grace-time 10 --lease-time 10
        mount -t nfs4 127.0.0.1:/ {mounted}
    """)


def mount_bucket(stored, mounted):
    """By default, rclone applies the limits of a bucket even to a local folder."""
    shell(f"modprobe fuse; rclone mount --config /dev/null {stored} {mounted} </dev/null >/dev/null 2>&1 &")
    wait_until(mounted.is_mount)


MOUNTS = {"SMB": mount_smb, "NFS": mount_nfs, "bucket": mount_bucket}


@pytest.fixture(scope="module", params=MOUNTS)
def share(request):
    folder = Path("/run", request.param)
    stored, mounted = folder / "stored", folder / "mounted"
    shell(f"""
        mkdir -p {stored} {mounted}
        modprobe -a loop ext4
        truncate -s 100M {folder}/disk
        mkfs.ext4 -q -m 0 {folder}/disk
        mount -o loop {folder}/disk {stored}
        chmod 777 {stored}
    """)
    MOUNTS[request.param](stored, mounted)
    return Share(request.param, mounted, stored)


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    """Captures with 9 and with 5 messages, by that number."""
    paths = {count: tmp_path_factory.mktemp("inputs") / "input.pcapng" for count in (9, 5)}
    for count, path in paths.items():
        assert run("read", "-c", count, "-w", path, PCAPS / "guide.pcapng.gz").returncode == 0
    return paths


def count_messages(path):
    return len(list(read_messages(path)))


def assert_refused(result, reason):
    assert (result.returncode, reason in result.stderr) == (2, True), result.stderr


@pytest.fixture
def save(inputs, udp_receiver):
    """A function that makes a command save a capture with 9 or 5 messages."""

    def save(command, count, path, *options):
        if command == "sniff":
            arguments = ["-i", "lo", "--port", udp_receiver.port, "-w", path, *options]
            return run_sniff(*arguments, traffic=lambda: udp_receiver.send(*[SYN] * count))
        if command == "fuzz generate":
            return run("fuzz", "generate", "--strategy", "mutation", "-c", count, "-w", path, *options)
        return run(command, inputs[count], "-o" if command == "anonymize" else "-w", path, *options)

    return save


CAPTURE_COMMANDS = ("read", "sniff", "replay", "anonymize", "fuzz generate")


@pytest.mark.parametrize("command", CAPTURE_COMMANDS)
def test_capture_is_created_and_only_replaced_with_force(share, save, command):
    path, stored = share.mounted / command, share.stored / command
    result = save(command, 9, path)
    assert (result.returncode, count_messages(stored)) == (0, 9), result.stderr
    assert_refused(save(command, 5, path), "already exists")
    assert count_messages(stored) == 9
    result = save(command, 5, path, "--force")
    assert (result.returncode, count_messages(stored)) == (0, 5), result.stderr


@pytest.mark.parametrize("command", ["report", "wireshark generate"])
def test_file_is_created_and_only_replaces_another_kind_with_force(share, inputs, command):
    arguments = ["report", inputs[9]] if command == "report" else command.split()
    path, stored = share.mounted / command, share.stored / command
    assert run(*arguments, "-o", path).returncode == 0
    assert "chitchat" in stored.read_text()
    path.write_text("my notes")
    assert run(*arguments, "-o", path).returncode == 2
    assert stored.read_text() == "my notes"
    assert run(*arguments, "-o", path, "--force").returncode == 0
    assert "chitchat" in stored.read_text()


def test_export_creates_and_replaces_its_tables_but_not_those_of_a_running_export(share, inputs):
    def export(count, *options):
        return run("export", inputs[count], "--jsonl", "--tables", "messages", "-o", share.mounted / "tables", *options)

    def rows():
        return sum(len(path.read_bytes().splitlines()) for path in share.stored.glob("tables/messages/*/*/*"))

    assert (export(9).returncode, rows()) == (0, 9)
    with locked(str(share.mounted / "tables")):
        assert_refused(export(5, "--force"), "another run is writing")
    assert (export(5, "--force").returncode, rows()) == (0, 5)


def test_no_command_replaces_a_live_capture(share, save, inputs, udp_receiver):
    path = share.mounted / "live"
    with capturing("-i", "lo", "--port", str(udp_receiver.port), "-w", path):
        udp_receiver.send(*[SYN] * 3)
        if share.kind != "bucket":  # a bucket only shows a file once it's finished
            wait_until(lambda: os.path.getsize(path) and count_messages(path) == 3)
        for command in CAPTURE_COMMANDS:
            assert_refused(save(command, 5, path, "--force"), "another run is writing")
        for arguments in (["report", inputs[9]], ["wireshark", "generate"]):
            assert_refused(run(*arguments, "-o", path, "--force"), "another run is writing")
    assert count_messages(share.stored / "live") == 3


def test_ring_wraps_around_and_a_restart_loses_nothing(share, save):
    def counts():
        return sorted(count_messages(path) for path in share.stored.glob("ring?"))

    two_messages_per_file = ["-C", "0.0002", "-W", "3"]
    assert save("sniff", 9, share.mounted / "ring", *two_messages_per_file).returncode == 0
    assert counts() == [1, 2, 2]
    result = save("sniff", 1, share.mounted / "ring", *two_messages_per_file)
    if share.kind == "bucket":
        assert_refused(result, "can't add to a file")
        assert counts() == [1, 2, 2]
    else:
        assert result.returncode == 0
        assert sum(counts()) >= 4


def test_recent_capture_that_is_cut_off_may_have_a_writer_on_another_machine(share):
    write_datagrams(share.stored / "growing", [SYN] * 2)
    packets = rdpcap(str(share.stored / "growing"))
    for packet in packets:
        packet.time = time.time() + 30  # the guest is slow
    wrpcap(str(share.stored / "growing"), packets)
    os.truncate(share.stored / "growing", os.path.getsize(share.stored / "growing") - 1)
    if share.kind == "bucket":  # rclone remembers what a folder has
        shutil.copy(share.stored / "growing", share.mounted / "growing-copy")
    on_share = share.mounted / ("growing-copy" if share.kind == "bucket" else "growing")
    assert run("read", on_share).returncode == 0
    assert run("read", share.stored / "growing").returncode == 1


@pytest.fixture
def nearly_full(share):
    """The share, with room for about 300 KB."""
    with suppress(OSError), open(share.stored / "filler", "wb", buffering=0) as filler:
        shell(f"fallocate -l 300K {share.stored}/room")
        for size in (1 << 20, 1 << 10):
            with suppress(OSError):
                while True:
                    os.posix_fallocate(filler.fileno(), os.fstat(filler.fileno()).st_size, size)
    (share.stored / "room").unlink()
    yield share
    (share.stored / "filler").unlink()


def test_capture_that_fills_the_share_fails_and_stays_readable(nearly_full, udp_receiver):
    share = nearly_full
    arguments = ["-i", "lo", "--port", udp_receiver.port, "-c", 100, "-w", share.mounted / "full"]
    result = run_sniff(*arguments, traffic=lambda: udp_receiver.send(*[SYN + bytes(7001)] * 100))
    assert (result.returncode, "full: " in result.stderr) == (1, True), result.stderr
    if share.kind == "bucket":  # it only keeps a file that was finished
        assert not (share.stored / "full").exists()
    else:
        assert count_messages(share.stored / "full") > 0
