# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the installed commands on Windows, through cmd.exe and in a real console.

These tests only run under wine.sh, which provides the console and starts two real nodes in the cluster "demo".
"""

import asyncio
import ctypes
import io
import json
import msvcrt
import os
import re
import shutil
import signal
import struct
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from threading import Thread

import pytest
from pip._vendor.distlib.scripts import ScriptMaker

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import NodeDigest, Syn
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.waiting import TIMEOUT, wait_until
from tests.support.watching import pause_at, running_watch, table_widget

NODE = "127.0.0.1:17280"
EXPENDABLE_NODE = "127.0.0.1:17281"
"""The fuzzer crashes this one."""
THREE_NODES_MESSAGES = 564
HANG_SECONDS = 90


@pytest.fixture(autouse=True)
def working_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Change to a folder with two captures. One has a space in its path, which commands must quote."""
    monkeypatch.chdir(tmp_path)
    Path("my files").mkdir()
    shutil.copy(PCAPS / "quickwit-metastore-killed.pcap.gz", "my files/killed.pcap.gz")
    shutil.copy(THREE_NODES_PCAP, "three.pcap")


def run_in_cmd(line: str, exit_code: int = 0) -> str:
    """Run a line in cmd.exe, check its exit code, and return what it prints on both streams."""
    result = subprocess.run(line, shell=True, capture_output=True, encoding="utf-8", timeout=120)
    assert "Traceback" not in result.stderr
    assert result.returncode == exit_code, result
    return result.stdout + result.stderr


def start(arguments: str, stdin=None, stdout=subprocess.PIPE) -> subprocess.Popen[bytes]:
    return subprocess.Popen(f"scapy-chitchat {arguments}", stdin=stdin, stdout=stdout, stderr=subprocess.PIPE)


def assert_finishes(wait: Callable[[], object], process: subprocess.Popen[bytes]) -> None:
    """Fail with a list of the live processes if ``wait`` hangs. pytest's own timeout would end the whole run."""
    thread = Thread(target=wait, daemon=True)
    thread.start()
    thread.join(HANG_SECONDS)
    if thread.is_alive():
        culprit = f"the command (PID {process.pid})" if process.poll() is None else "a worker of the command"
        alive = subprocess.run("tasklist", capture_output=True, text=True, timeout=20).stdout
        process.kill()
        pytest.fail(f"{culprit} is still alive: {process.args}\npytest has PID {os.getpid()}\n{alive}")


def press_ctrl_c(process: subprocess.Popen[bytes]) -> str:
    """Press Ctrl-C, which reaches every process in the console, including ours. Return the remaining output."""
    previous_handler = signal.signal(signal.SIGINT, lambda *_: None)
    try:
        os.kill(0, signal.CTRL_C_EVENT)
        output = b"".join(filter(None, process.communicate(timeout=TIMEOUT))).decode()
    finally:
        process.kill()
        signal.signal(signal.SIGINT, previous_handler)
    assert "Traceback" not in output
    return output


def test_probe_replay_and_fuzz_talk_to_a_real_node() -> None:
    members = json.loads(run_in_cmd(f"scapy-chitchat probe {NODE} --cluster demo --json"))["members"]
    assert {member["node_id"] for member in members} >= {"node-0", "node-1"}
    assert "is not in cluster" in run_in_cmd(f"scapy-chitchat probe {NODE} --cluster other", exit_code=1)
    options = "--cluster-id demo --to-loopback --fill-gaps --speed 30 --verify"
    run_in_cmd(f'scapy-chitchat replay --to {NODE} {options} "my files\\killed.pcap.gz"')
    assert "quickwit-indexer-0" in run_in_cmd(f"scapy-chitchat probe {NODE} --cluster demo")
    assert "200 cases" in run_in_cmd(f"scapy-chitchat fuzz run --to {NODE} --cluster demo --strategy truncation -c 200")


def test_reproduce_command_in_a_findings_readme_works_in_cmd() -> None:
    output = run_in_cmd(
        f'scapy-chitchat fuzz run --to {EXPENDABLE_NODE} --cluster demo --seed 1 --seconds 60 -o "my files\\found"',
        exit_code=1,
    )
    assert "my files\\found\\" in output
    assert "\\\\" not in output
    readme = next(Path("my files/found").glob("*/01-*/README.txt")).read_text("utf-8")
    command = re.search(r"scapy-chitchat fuzz reproduce .*", readme)[0]
    # The node has crashed. To get as far as noticing that, the command must have found the finding's folder.
    assert "nothing answers" in run_in_cmd(command, exit_code=3)


def test_unsupported_features_explain_what_they_need() -> None:
    assert "only works on Linux" in run_in_cmd("scapy-chitchat replay --as-captured -i lo three.pcap", exit_code=1)
    assert "can only start nodes on Linux and macOS" in run_in_cmd(
        "scapy-chitchat fuzz run --to 127.0.0.1:17290 --spawn node", exit_code=3
    )
    assert "install Wireshark" in run_in_cmd("scapy-chitchat sniff -i Ethernet", exit_code=1)


def test_commands_suggested_by_diagnose_work_in_cmd() -> None:
    output = run_in_cmd('scapy-chitchat diagnose "my files\\killed.pcap.gz"', exit_code=3)
    commands = re.findall(r"^ +(scapy-chitchat .*)", output, re.MULTILINE)
    assert commands
    for command in commands:
        assert "quickwit-" in run_in_cmd(command)


def test_redirected_output_is_utf8_with_unix_line_endings() -> None:
    with CaptureWriter("names.pcapng") as writer:
        entry = NodeDigest("é", 1, "10.0.0.1:7280", heartbeat=1, last_gc_version=0, max_version=0)
        syn = Syn(cluster_id="日本", digest=(entry,))
        writer.datagram(Endpoints("10.0.0.1", 7280, "10.0.0.2", 7280), encode(syn), 10**18)
    for command in ("read", "read --json", "read --jobs 2", "state", "state --json", "timeline"):
        run_in_cmd(f"scapy-chitchat {command} names.pcapng > out.txt")
        written = Path("out.txt").read_bytes()
        assert "日本".encode() in written or "é".encode() in written, command
        assert b"\r" not in written, command


@pytest.mark.parametrize("command", ["read", "read -w -", "read --jobs 2", "timeline --json"])
def test_closing_the_output_pipe_early_is_not_an_error(command: str) -> None:
    process = start(f'{command} "my files\\killed.pcap.gz"')
    output = []

    def read_a_little() -> None:
        with process:
            output.append(process.stdout.read(10))
            process.stdout.close()
            output.append(process.stderr.read())  # this also waits for any workers, which share the pipe

    assert_finishes(read_a_little, process)
    first_bytes, errors = output
    assert (len(first_bytes), process.returncode) == (10, 0)
    assert b"scapy-chitchat: Inv" not in errors  # Windows reports this as "Invalid argument"


def test_asking_a_worker_that_was_killed_while_starting_does_not_hang() -> None:
    script = "from scapy_chitchat.util.workers import Worker; worker = Worker(dict); worker.end(); worker.ask('copy')"
    process = subprocess.Popen([sys.executable, "-c", script], stderr=subprocess.PIPE)
    assert_finishes(process.wait, process)
    assert b"WorkerDied" in process.communicate()[1]


def test_export_force_replaces_earlier_tables_unless_one_is_open() -> None:
    for options in ("--csv", "--csv --force", "--force --jobs 2"):
        run_in_cmd(f"scapy-chitchat export three.pcap -o tables {options}")
    assert {path.suffix for path in Path("tables").rglob("*.*")} == {".parquet"}
    with open(next(Path("tables/messages").rglob("*.parquet")), "rb"):  # Windows can't delete an open file
        assert "have been deleted" in run_in_cmd("scapy-chitchat export three.pcap -o tables --force", exit_code=1)


def test_report_replaces_a_page_that_another_program_has_open() -> None:
    run_in_cmd("scapy-chitchat report three.pcap -o page.html")
    with open("page.html", "rb"):
        run_in_cmd('scapy-chitchat report "my files\\killed.pcap.gz" -o page.html')
    assert "metastore" in Path("page.html").read_text("utf-8")


@pytest.mark.parametrize("command", ["diagnose -", "export - -o tables --jobs 2", "report - -o page.html"])
def test_ctrl_c_keeps_what_was_read(command: str) -> None:
    process = start(command, stdin=subprocess.PIPE)
    process.stdin.write(Path("three.pcap").read_bytes())  # more than the pipe holds, so the command is reading
    process.stdin.flush()
    time.sleep(1)  # There's no way to tell when it has emptied the pipe.
    assert "interrupted" in press_ctrl_c(process)
    assert process.returncode == 130


def test_ctrl_c_stops_replay_and_prints_its_counts() -> None:
    process = start(f"replay --to {NODE} --cluster-id demo --to-loopback --type Syn --loop 0 --json three.pcap")
    process.stdout.readline()
    assert "sent " in press_ctrl_c(process)
    assert process.returncode == 130


FAKE_DUMPCAP = '''
import pathlib, sys, time

def main():
    """Like the real dumpcap, accept a prefix of an interface's name. Wine has no Ctrl-Break, so this gets killed."""
    if "-D" in sys.argv:
        sys.stdout.buffer.write("1. \\\\Device\\\\NPF_{1} (Conexión de área local)\\n".encode())
        return
    pathlib.Path("arguments.txt").write_text("\\n".join(sys.argv))
    print("Capturing on 'Local Area Connection* 1'", file=sys.stderr, flush=True)
    sys.stdout.buffer.write(pathlib.Path("three.pcap").read_bytes())
    sys.stdout.buffer.flush()
    time.sleep(300)
'''


@pytest.fixture
def dumpcap(monkeypatch: pytest.MonkeyPatch) -> None:
    """A stand-in for dumpcap.exe, where Wireshark's installer puts it."""
    Path("Wireshark").mkdir()
    Path("Wireshark/stand_in.py").write_text(FAKE_DUMPCAP, "utf-8")
    ScriptMaker(None, "Wireshark").make("dumpcap = stand_in:main")
    for name in ("PROGRAMFILES", "PROGRAMW6432"):  # Windows resets the first from the second in a new process
        monkeypatch.setenv(name, os.getcwd())
    monkeypatch.setenv("PYTHONPATH", os.path.abspath("Wireshark"))


def test_sniff_captures_through_dumpcap(dumpcap: None) -> None:
    assert "Conexión de área local" in run_in_cmd("scapy-chitchat sniff -D")
    process = start("sniff -i lo -w saved.pcapng")
    for _ in range(THREE_NODES_MESSAGES):
        assert process.stdout.readline()
    output = press_ctrl_c(process)
    assert "listening on Local Area Connection* 1 through dumpcap" in output
    assert len(list(read_messages("saved.pcapng"))) == THREE_NODES_MESSAGES
    assert "udp" in Path("arguments.txt").read_text("utf-8")
    assert "No problem" in run_in_cmd("scapy-chitchat diagnose -i 1 --seconds 2")


Q_KEY_DOWN = struct.pack("<IIHHHHI", 1, 1, 1, ord("Q"), 0, ord("q"), 0)
"""An INPUT_RECORD: KEY_EVENT, bKeyDown, wRepeatCount, wVirtualKeyCode, wVirtualScanCode, uChar, dwControlKeyState."""


def open_console(name: str) -> io.FileIO:
    return io.FileIO(os.open(name, os.O_RDWR), "r+")


def test_watch_draws_in_the_console_and_quits_on_q() -> None:
    kernel = ctypes.WinDLL("kernel32")
    with open_console("CONIN$") as keyboard, open_console("CONOUT$") as screen:

        def screen_contents() -> str:
            text, count = ctypes.create_unicode_buffer(2000), ctypes.c_ulong()
            kernel.ReadConsoleOutputCharacterW(
                msvcrt.get_osfhandle(screen.fileno()), text, 1999, 0, ctypes.byref(count)
            )
            return text.value

        process = start("watch three.pcap", stdin=keyboard, stdout=screen)
        try:
            # Wine's console shows escape sequences as text, so just wait for a colour. The next test checks the table.
            wait_until(lambda: "48;5;" in screen_contents() or process.poll() is not None, evidence=screen_contents)
            assert process.poll() is None, process.stderr.read().decode()
            kernel.WriteConsoleInputW(
                msvcrt.get_osfhandle(keyboard.fileno()), Q_KEY_DOWN, 1, ctypes.byref(ctypes.c_ulong())
            )
            assert process.wait(TIMEOUT) == 0
        finally:
            process.kill()


def test_watch_shows_the_members() -> None:
    async def members() -> list[str]:
        async with running_watch(Path("three.pcap"), (110, 36)) as pilot:
            await pause_at(pilot, 5)
            return [row.plain[0] for row in table_widget(pilot, "members").shown]

    assert asyncio.run(members()) == ["node-0", "node-1", "node-2"]


def test_wireshark_install_puts_the_dissector_in_appdata() -> None:
    run_in_cmd("scapy-chitchat wireshark install --profile")
    assert Path(os.environ["APPDATA"], "Wireshark/plugins/chitchat.lua").exists()
    run_in_cmd("scapy-chitchat wireshark uninstall")
