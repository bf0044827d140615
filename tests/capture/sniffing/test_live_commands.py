# SPDX-License-Identifier: GPL-2.0-or-later
"""Every command that captures, through every mishap. The commands come from the program's own list."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest
from scapy.layers.inet import IP, TCP, UDP, fragment
from scapy.layers.l2 import Dot1AD, Dot1Q, Ether

import scapy_chitchat
from scapy_chitchat import encode
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.cli.declarations import options_of
from scapy_chitchat.cli.options.live import LiveOptions
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeOp
from tests.support.decompression_bombs import dense_ack
from tests.support.lab import Lab
from tests.support.options import ALL_OPTIONS
from tests.support.packets import syn_bytes
from tests.support.programs import needs_programs
from tests.support.sniffing import SNIFF_COMMAND
from tests.support.waiting import TIMEOUT, wait_until, wait_until_equal

LIVE_COMMANDS = [
    use.command for use in ALL_OPTIONS if use.option == ["-i"] and use.command != "replay"
]  # which sends there
pytestmark = [pytest.mark.long, pytest.mark.parametrize("command", [*LIVE_COMMANDS, "sniff --metrics 9117"])]
WITHOUT_NET_ADMIN = ["setpriv", "--bounding-set=-net_admin", "--inh-caps=-all"]
"""As in a container: the socket gets only a small buffer."""


def test_command_has_every_live_capture_option(command: str) -> None:
    own = {use.parameter.name for use in ALL_OPTIONS if use.command == command.split()[0]}
    assert own >= {option.name for option in options_of(LiveOptions)}


@needs_programs("tshark")
@pytest.mark.parametrize("interfaces", ["-i e1 -i e2", "-i any"])
def test_saved_file_has_each_frames_interface_and_direction(lab: Lab, command: str, interfaces: str) -> None:
    running = lab.start(command, f"{interfaces} -nn -l -U -s0")
    lab.send(syn_bytes("first"))
    lab.send(syn_bytes("second"), link=2, outgoing=True)
    running.stop()
    shown = lab.saved_fields("frame.interface_name", "frame.packet_flags_direction")
    assert [(name, int(direction, 0)) for name, direction in shown] == [("e1", 1), ("e2", 2)]


def test_capture_resumes_after_link_down_and_exits_1_when_link_is_removed(lab: Lab, command: str) -> None:
    running = lab.start(command, "-i e1")
    lab.send(syn_bytes("before"))
    lab.ip("link set e1 down")
    running.wait_for_output("e1 is down")
    lab.ip("link set e1 up")
    running.wait_for_output("e1 is up again")
    lab.send(syn_bytes("after"))
    lab.ip("link del e1")
    running.wait_for_output("e1: the interface was removed")
    assert (running.stop() if command == "watch" else running.process.wait(TIMEOUT)) == 1
    assert lab.saved_cluster_ids() == ["before", "after"]


@pytest.mark.parametrize("interface", ["e1", "any"])
def test_other_traffic_in_fragments_and_vlans_is_not_saved(lab: Lab, command: str, interface: str) -> None:
    running = lab.start(command, f"-i {interface}")
    large, ether, ip = "large" * 1000, Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02"), IP(dst="10.9.1.1")
    for version in (4, 6):
        lab.send(b"secret " * 1000, port=5353, version=version)
        lab.send(syn_bytes(large), version=version)
    gossip, foreign = (
        ip / UDP(sport=7280, dport=7280),
        IP(dst="10.9.1.1", id=9) / UDP(sport=5353, dport=5353) / (b"secret " * 500),
    )
    backwards = [*fragment(foreign), *fragment(gossip / syn_bytes("reversed" * 400))][::-1]
    lab.send_frames(*(ether / each for each in backwards))
    for name, tags in (("one", Dot1Q(vlan=5)), ("two", Dot1AD(vlan=6) / Dot1Q(vlan=7))):
        lab.send_frames(ether / tags / gossip / syn_bytes(name), ether / tags / ip / TCP() / b"secret")
    running.stop()
    assert lab.saved_cluster_ids() == [large, large, "reversed" * 400, "one", "two"]
    assert b"secret" not in lab.file.read_bytes()
    assert "missing" not in running.output


def test_lost_fragment_is_reported_during_the_capture(lab: Lab, command: str) -> None:
    running = lab.start(command, "-i e1")
    pieces = [fragment(IP(dst="10.9.1.1", id=id) / UDP(dport=7280) / syn_bytes("c" * 4000)) for id in (1, 2)]
    lab.send_frames(
        *(Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / each for each in pieces[0] + pieces[1][1:])
    )
    running.wait_for_output("1 datagram skipped: fragments are missing")
    assert running.process.poll() is None


@needs_programs("tshark")
def test_kernel_drops_are_reported_during_the_capture_and_saved_in_the_file(lab: Lab, command: str) -> None:
    running = lab.start(command, "-i e1", wrapper=WITHOUT_NET_ADMIN)
    sent = 2 * int(Path("/proc/sys/net/core/rmem_max").read_text("utf-8")) // 1000 + 100
    with running.suspended():
        lab.send(*[syn_bytes("c" * 1000)] * sent)
    running.wait_for_output("the kernel dropped")
    assert running.process.poll() is None
    running.stop()
    dropped = int(re.findall(r"the kernel dropped ([\d,]+)", running.output)[-1].replace(",", ""))
    assert (
        0 <= len(lab.saved_cluster_ids()) + dropped - sent < 20
    )  # the kernel's own multicast reports pass the filter, too
    blocks = ["tshark", "-X", "read_format:MIME Files Format", "-r", lab.file, "-V"]
    assert f"Number of Dropped Packets: {dropped}\n" in subprocess.run(blocks, capture_output=True, text=True).stdout


def test_frames_from_before_the_deadline_are_saved_after_a_suspension(lab: Lab, command: str) -> None:
    running = lab.start(command, "-i e1 --seconds 5")
    with running.suspended():
        lab.send(*[syn_bytes("in time")] * 30)
        time.sleep(5)
        lab.send(syn_bytes("late"))
    running.stop()
    assert lab.saved_cluster_ids() == ["in time"] * 30


@needs_programs("tcpdump", "mergecap")
def test_old_file_is_replaced_by_a_valid_empty_capture_at_the_start(lab: Lab, command: str) -> None:
    earlier = lab.start(command, "-i e1")
    lab.send(syn_bytes("earlier"))
    earlier.stop()
    lab.start(command, "-i e1 -i lo")
    assert lab.saved_cluster_ids() == []
    for judge in (["tcpdump", "-r", lab.file], ["mergecap", "-w", lab.folder / "merged", lab.file, lab.file]):
        subprocess.run(judge, check=True, capture_output=True)


@pytest.mark.parametrize("mode", [0o777, 0o700], ids=["folder of all", "folder of root"])
def test_files_rotate_after_privileges_are_dropped(lab: Lab, command: str, mode: int) -> None:
    lab.folder.chmod(mode)
    running = lab.start(command, "-i e1 -C 0.01 -W 3")
    sent = [f"{number:01000}" for number in range(95)]
    lab.send(*map(syn_bytes, sent))
    running.stop()
    files = sorted(lab.folder.iterdir())
    assert [file.name for file in files] == ["saved.pcapng0", "saved.pcapng1", "saved.pcapng2"]
    assert max(file.stat().st_size for file in files) < 11_500
    assert lab.saved_cluster_ids(*files) == sent[70:]


def test_sigusr1_prints_the_counts_and_sigusr2_flushes_the_file(lab: Lab, command: str) -> None:
    running = lab.start(command, "-i e1")
    lab.send(syn_bytes("one"), syn_bytes("two"))
    running.process.send_signal(signal.SIGUSR2)
    wait_until_equal(lab.saved_cluster_ids, ["one", "two"])
    running.process.send_signal(signal.SIGUSR1)
    running.wait_for_output("2 frames captured, 2 messages, 0 frames dropped")
    assert running.process.poll() is None


def test_sigterm_stops_a_command_that_is_blocked_on_its_capture_pipe(lab: Lab, command: str) -> None:
    os.mkfifo(lab.file, 0o666)
    lab.file.chmod(0o666)
    with open(os.open(lab.file, os.O_RDONLY | os.O_NONBLOCK), "rb"):
        running = lab.start(command, "-i e1")
        lab.send(*[syn_bytes("c" * 1000)] * 300)
        assert running.stop() >= 0


def test_sigterm_saves_everything_while_text_output_is_blocked(lab: Lab, command: str) -> None:
    reading, writing = os.pipe()
    with open(reading, "rb"), open(writing, "wb") as pipe:
        streams = {"stderr": pipe} if command == "watch" else {"stdout": pipe, "stderr": pipe}
        running = lab.start(command, "-i e1", wait=False, **streams)
        wait_until(lambda: lab.file.exists() and lab.file.stat().st_size)
        time.sleep(1)
        with subprocess.Popen(["head", "-c", "1000000", "/dev/zero"], stdout=pipe) as filling:
            lab.send(*[syn_bytes("c")] * 300)
            running.stop()
            filling.kill()
    assert len(lab.saved_cluster_ids()) == 300


@pytest.mark.parametrize("files", [0o644, 0o600], ids=["in a private folder", "private itself"])
def test_package_that_only_root_can_read_still_works_after_dropping_root(
    lab: Lab, command: str, files: int, tmp_path: Path
) -> None:
    shutil.copytree(Path(scapy_chitchat.__file__).parent, tmp_path / "scapy_chitchat")
    for path in tmp_path.rglob("*.py*"):
        path.chmod(files)
    tmp_path.chmod(0o700)
    options = "--cluster c -v --summary" if command.startswith("sniff") else ""
    running = lab.start(command, f"-i e1 {options}", env={"PYTHONPATH": str(tmp_path)}, cwd=tmp_path)
    status = Path(f"/proc/{running.process.pid}/status").read_text("utf-8")
    lab.send(syn_bytes("c"), syn_bytes("日本"), syn_bytes("c")[:-1])
    running.stop()
    assert re.search(r"Uid:\t65534\t65534\t65534", status)
    assert int(re.findall(r"CapPrm:\t(\w+)", status)[0], 16) == (0 if files == 0o644 else 4)
    assert ("keeps permission to read" in running.output) == (files == 0o600)


def test_user_option_accepts_a_numeric_uid_and_gid(lab: Lab, command: str) -> None:
    lab.start(command, "-i e1 --user 12345:54321").stop()
    assert (lab.file.stat().st_uid, lab.file.stat().st_gid) == (12345, 54321)


def test_root_in_a_user_namespace_can_only_capture_in_its_own_network(lab: Lab, command: str) -> None:
    lab.start(command, "-i any", wrapper=["unshare", "-rn"]).stop()
    with CaptureFile(lab.file) as frames:
        assert list(frames) == []
    refused = lab.start(command, "-i e1", wrapper=["unshare", "-r"], wait=False)
    refused.wait_for_output("user namespace")


def test_root_without_cap_net_raw_is_told_to_add_it(lab: Lab, command: str) -> None:
    refused = lab.start(command, "-i e1", wrapper=["setpriv", "--bounding-set=-net_raw"], wait=False)
    assert refused.process.wait(TIMEOUT) == 1
    assert (refused.output.count("\n"), "--cap-add NET_RAW" in refused.output) == (1, True), refused.output
    assert not lab.file.exists()


def test_tcpdump_filter_expression_exits_2_and_suggests_port_option(lab: Lab, command: str) -> None:
    refused = lab.start(command, "-i e1 udp port 7281", wait=False)
    assert refused.process.wait(TIMEOUT) == 2
    assert "use --port 7281 instead" in refused.output
    listing = subprocess.run([*lab.host, *SNIFF_COMMAND[:-1], *command.split(), "-D"], capture_output=True, text=True)
    assert re.search(r"(?m)^\d+\. e2$", listing.stdout)


def test_highly_compressed_message_is_read_while_bombs_are_skipped(lab: Lab, command: str) -> None:
    running = lab.start(command, "-i e1 -i e2")
    keys = [KeyValueOp(f"task:{number}", '{"a": 1}' * 220, number, "Set") for number in range(1, 300)]
    lab.send(*map(dense_ack, range(20)), link=2)
    lab.send(encode(Ack(delta=(NodeOp("n", 1, "10.9.1.2:7280", 0, 0), *keys))))
    running.wait_for_output("20 messages not read")
    running.stop()
    assert "21 messages not read" not in running.output


@needs_programs("dumpcap", "tcpdump", "setcap")
@pytest.mark.parametrize("program", ["dumpcap", "tcpdump"])
def test_ordinary_user_captures_through_a_privileged_dumpcap_or_tcpdump(lab: Lab, command: str, program: str) -> None:
    subprocess.run(
        ["setcap", "cap_net_raw,cap_net_admin=ep", shutil.copy(shutil.which(program), lab.folder)], check=True
    )
    # it may read all files, because Python may be in root's home
    user = "--reuid=65534 --regid=65534 --clear-groups --inh-caps=+dac_read_search --ambient-caps=+dac_read_search"
    running = lab.start(command, "-i e1", wrapper=["setpriv", *user.split(), "env", f"PATH={lab.folder}"])
    lab.send(b"secret " * 1000, port=5353)
    lab.send(syn_bytes("small"), syn_bytes("large" * 1000))
    running.stop()
    assert f"listening on e1 through {program}" in running.output
    assert lab.saved_cluster_ids() == ["small", "large" * 1000]
    assert b"secret" not in lab.file.read_bytes()
    assert lab.processes() == []
