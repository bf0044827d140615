# SPDX-License-Identifier: GPL-2.0-or-later
"""The rights of ``scapy-chitchat sniff``: what it wants, and what it gives up."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    NodeOp,
    read_messages,
)
from scapy_chitchat.capture.sniffing import privileges
from scapy_chitchat.wire.protocol import BlockType
from tests.support.legacy_zstd import legacy_frame
from tests.support.packets import SYN
from tests.support.peers import free_port
from tests.support.programs import needs_programs
from tests.support.sniffing import LARGE_ACK, SNIFF_COMMAND, read_lines, running_sniff, send_udp
from tests.support.systems import IS_ROOT, needs_root, unix_module
from tests.support.waiting import TIMEOUT

pytestmark = pytest.mark.long


@needs_root
@pytest.mark.parametrize(("sudo", "option", "uid"), [("", [], None), ("1", [], 1), ("1", ["--user", "bin"], 2)])
def test_sniff_switches_user_and_drops_all_capabilities(
    sudo: str, option: list[str], uid: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SUDO_UID", sudo)
    wanted = unix_module("pwd").getpwnam("nobody").pw_uid if uid is None else uid
    port = free_port()
    with tempfile.TemporaryDirectory() as folder:  # those of pytest are root's alone
        Path(folder).chmod(0o777)
        kept = Path(folder) / "kept.pcapng"
        arguments = ["-i", "lo", "--port", str(port), "--summary", "-v", "-w", str(kept), *option]
        with running_sniff(*arguments) as process:
            send_udp(port, SYN)
            read_lines(process, 1)
            status = Path(f"/proc/{process.pid}/status").read_text("utf-8")
            process.send_signal(signal.SIGINT)
            said = process.communicate(timeout=TIMEOUT)[1]
        assert process.returncode == 0, said
        assert re.findall(r"Uid:\t(\d+)\t(\d+)\t(\d+)", status) == [(str(wanted),) * 3]
        assert set(re.findall(r"Cap(?:Prm|Eff|Inh):\t(\w+)", status)) == {"0" * 16}
        assert kept.stat().st_uid == wanted
        assert len(list(read_messages(kept))) == 1


def legacy_ack() -> bytes:
    """An Ack with a block of zstd 0.7, which another library reads than all others."""
    items = Chitchat(bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a")]))).delta_blocks[0].data
    block = Block(type=BlockType.Compressed, data=legacy_frame(items))
    return bytes(Chitchat() / ChitchatAck(delta_blocks=[block, Block(type=BlockType.NoMoreBlocks)]))


@needs_root
@pytest.mark.parametrize("options", ["", "-v", "--json", "--fields cluster_id,delta.key,error", "--summary --stats"])
def test_every_output_format_works_after_dropping_root(options: str) -> None:
    """Where Python lies in a home of root's, nobody else can read it."""
    odd = bytes(Chitchat() / ChitchatSyn(cluster_id="\x1b[2J\u202e\x85 日本 \U0001f525 [red]"))
    port = free_port()
    with running_sniff("-i", "lo", "--port", str(port), "-c", "6", *options.split()) as process:
        send_udp(port, SYN, odd, LARGE_ACK, LARGE_ACK[:-5], b"no gossip", legacy_ack())
        shown, said = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0, said
    assert shown
    assert "Error" not in said


@needs_root
@pytest.mark.parametrize("command", ["sniff", "diagnose"])
def test_file_in_a_root_only_folder_is_saved_and_belongs_to_root(command: str, tmp_path: Path) -> None:
    tmp_path.chmod(0o700)
    kept = tmp_path / "kept.pcapng"
    done = subprocess.run(
        [*SNIFF_COMMAND[:-1], command, "-i", "lo", "--port", str(free_port()), "--seconds", "0.1", "-w", str(kept)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert "listening on lo" in done.stderr
    assert kept.owner() == "root"
    assert list(read_messages(kept)) == []


@needs_root
@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["-w", "/nowhere/kept.pcapng"], "/nowhere/kept.pcapng: No such file or directory"),
        (["--user", "no-such-user"], "there is no user no-such-user: specify one with --user"),
    ],
)
def test_bad_output_path_or_unknown_user_exits_1_with_one_line(arguments: list[str], says: str) -> None:
    done = subprocess.run([*SNIFF_COMMAND, "-i", "lo", *arguments], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (1, "", f"scapy-chitchat: {says}\n")


# --- without the right to capture ---


@needs_programs("setpriv")
@pytest.mark.skipif(not IS_ROOT, reason="setpriv takes the right from root only")
def test_sniff_without_cap_net_raw_exits_1_with_one_line() -> None:
    taken = ["setpriv", "--bounding-set", "-net_raw", "--inh-caps", "-net_raw"]
    done = subprocess.run([*taken, *SNIFF_COMMAND, "-i", "lo"], capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("scapy-chitchat: capturing needs root or CAP_NET_RAW: ")
    assert done.stderr.count("\n") == 1


@pytest.mark.parametrize(
    ("system", "has_sudo", "remedy"),
    [
        ("linux", True, "run sudo "),
        ("linux", False, "run it as root, or install Wireshark and join the wireshark group"),
        ("darwin", True, "ChmodBPF"),
        ("win32", False, "Npcap"),
    ],
)
def test_permission_advice_depends_on_the_operating_system(
    monkeypatch: pytest.MonkeyPatch, system: str, has_sudo: bool, remedy: str
) -> None:
    monkeypatch.setattr(privileges, "is_root", lambda: False)
    monkeypatch.setattr(sys, "platform", system)
    monkeypatch.setattr(shutil, "which", lambda name: has_sudo)
    assert remedy in privileges.how_to_get_the_right()
