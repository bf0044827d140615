# SPDX-License-Identifier: GPL-2.0-or-later
"""An output that nobody reads any more changes no exit code and loses no file. Commands send only to our socket."""

from __future__ import annotations

import gzip
import os
import shlex
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.fuzz.findings.finding import write_finding
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND, PROGRAM, run
from tests.support.fuzzing import sample_finding
from tests.support.options import ALL_OPTIONS
from tests.support.packets import SYN
from tests.support.replaying import write_syns_at
from tests.support.sniffing import send_udp
from tests.support.systems import IS_ROOT, needs_linux, needs_root, needs_unix, unix_module
from tests.support.waiting import TIMEOUT, wait_until
from tools.reference.exit_codes import OWN

pytestmark = needs_unix("terminals and FIFOs")

KILLED = PCAPS / "quickwit-metastore-killed.pcap.gz"
EMPTY_SYN_ACK = b"\x53\xb0\0\1\0\0\0"
FULL_DISK = Path("/dev/full")

CODES = {
    "read {three}": 0,
    "read {three} -v -w out": 0,
    "read --as-given missing {three}": 1,
    "read --no-such": 2,
    "state missing {three}": 1,
    "timeline --as-given missing {three}": 1,
    "follow * missing {three}": 1,
    "diagnose {killed}": 3,
    "sniff -i lo --port {port} --seconds 0.1 --stats -w capture": 0,
    "watch {three}": 1,
    "report missing {three} -o page": 1,
    "export {three} --jsonl -o out": 0,
    "probe {node} --cluster-id c --watch 0": 0,
    "replay {three} -w out": 0,
    "replay {three} --to {node} --cluster-id c --asap --type Ack --verify -v": 1,
    "fuzz list": 0,
    "fuzz generate -c 20 -w out": 0,
    "fuzz run --to {silent} --cluster-id c --start-timeout 0.1 --junit - --sarif sarif": 3,
    "fuzz reproduce ../finding --to {silent} --spawn false": 3,
    "fuzz minimize ../finding --to {silent} --spawn false": 3,
    "fuzz corpus ../finding --to {silent} --spawn false": 3,
    "wireshark install --folder out": 0,
    "wireshark uninstall --folder out": 0,
    "wireshark where": 0,
    "wireshark generate -o out": 0,
    "wireshark build --source out -o ../finding/case.pcapng": 1,
}
"""Command lines with their exit codes. What they write to ``out`` is the same in each run."""

Start = Callable[..., "subprocess.Popen[bytes]"]


def command_with_grace(seconds: float) -> list[str]:
    setup = f"from scapy_chitchat.util import reader_watch; reader_watch.GRACE_SECONDS = {seconds}"
    return [sys.executable, "-c", f"{setup}; {PROGRAM}"]


@pytest.fixture
def port() -> Iterator[int]:
    """The port of a node that answers each Syn, and never learns anything."""
    with socket.socket(type=socket.SOCK_DGRAM) as node:
        node.bind(("127.0.0.1", 0))
        node.settimeout(0.1)
        ended = threading.Event()

        def answer() -> None:
            while not ended.is_set():
                with suppress(TimeoutError):
                    data, peer = node.recvfrom(1 << 16)
                    if data[3:4] == b"\0" and data != SYN:  # whose sender waits for no answer
                        node.sendto(EMPTY_SYN_ACK, peer)

        thread = threading.Thread(target=answer)
        thread.start()
        yield node.getsockname()[1]
        ended.set()
        thread.join()


@pytest.fixture
def start(port: int, tmp_path: Path) -> Iterator[Start]:
    """A function that starts a command line, with another GRACE_SECONDS as ``grace``, and arguments for Popen."""
    with ExitStack() as stack:
        silent = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        silent.bind(("127.0.0.1", 0))
        names = {"three": THREE_NODES_PCAP, "killed": KILLED, "port": port, "node": f"127.0.0.1:{port}"}
        names["silent"] = f"127.0.0.1:{silent.getsockname()[1]}"

        def start(line: str, *, grace: float | None = None, **given: Any) -> subprocess.Popen[bytes]:
            command = COMMAND if grace is None else command_with_grace(grace)
            words = [word.format(**names) for word in shlex.split(line)]
            env = os.environ | {"HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path), "TERM": "xterm"}
            usual = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE, "cwd": tmp_path}
            process = stack.enter_context(subprocess.Popen([*command, *words], env=env, **usual | given))
            stack.callback(process.kill)
            return process

        yield start


@contextmanager
def closed(kind: str = "pipe") -> Iterator[int]:
    """Yield a "pipe" or a "terminal" whose other end is closed."""
    ours, theirs = os.pipe() if kind == "pipe" else unix_module("pty").openpty()
    os.close(ours)
    yield theirs
    os.close(theirs)


def end_of(process: subprocess.Popen[bytes]) -> tuple[int, str]:
    """Wait for a command. Return its exit code and its standard error."""
    said = process.communicate(timeout=TIMEOUT)[1] or b""
    return process.returncode, said.decode()


def count_of(path: Path) -> int:
    return len(list(read_messages(path)))


def test_every_command_has_an_example_command_line() -> None:
    commands = {use.command for use in ALL_OPTIONS} | {name for names in OWN for name in names}
    assert [name for name in commands if not any(f"{line} ".startswith(f"{name} ") for line in CODES)] == []


@pytest.mark.long
@pytest.mark.parametrize("line", CODES)
def test_closed_output_changes_neither_exit_code_nor_written_files(line: str, start: Start, tmp_path: Path) -> None:
    if line.startswith("sniff") and not IS_ROOT:
        pytest.skip("capturing on an interface needs root")
    write_finding(sample_finding((SYN,)), tmp_path / "finding")

    def files_with(**streams: int) -> dict[Path, bytes | bool]:
        folder = Path(mkdtemp(dir=tmp_path))
        code, said = end_of(start(line, cwd=folder, **streams))
        assert (code, "Traceback" in said or "Broken pipe" in said) == (CODES[line], False), said
        found = {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
        return {path: data if path.parts[0] == "out" else bool(data) for path, data in found.items()}

    expected = files_with()
    with closed() as pipe, closed("terminal") as terminal:
        assert files_with(stdout=pipe) == expected
        assert files_with(stderr=pipe) == expected
        assert files_with(stdout=terminal, stderr=terminal) == expected
    if FULL_DISK.exists():
        with FULL_DISK.open("wb") as full:
            assert files_with(stderr=full.fileno()) == expected


@pytest.mark.long
@needs_linux("/dev/full")
@pytest.mark.parametrize("unbuffered", ["", "1"])
@pytest.mark.parametrize(
    ("line", "code"), [("read {three}", 1), ("read -c 1 {three}", 1), ("read missing", 1), ("read --no-such", 2)]
)
def test_full_disk_on_stdout_and_stderr_keeps_the_exit_code(
    line: str, code: int, unbuffered: str, start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHONUNBUFFERED", unbuffered)
    with FULL_DISK.open("wb") as full:
        assert end_of(start(line, stdout=full, stderr=full))[0] == code


def feed(process: subprocess.Popen[bytes]) -> None:
    """Write a whole capture to a command's standard input, and leave the pipe open like a silent live capture."""
    assert process.stdin
    with suppress(BrokenPipeError):
        process.stdin.write(THREE_NODES_PCAP.read_bytes())


@pytest.mark.long
@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("read - --from nobody", 0),
        ("read - --from nobody -w -", 0),
        ("read - --summary", 0),
        ("timeline - --node nobody", 0),
        ("state -", 0),
        ("follow * -", 0),
        ("replay - -w -", 0),
        ("read - -w out", 130),
        ("diagnose -", 130),
        ("report - -o out", 130),
        ("export - --jsonl -o out", 130),
        ("replay - -w out", 130),
        ("replay - --to {node} --cluster-id c --type Syn", 130),
        ("replay - --to {node} --cluster-id c --type Syn --asap -v", 130),
        ("replay {three} --to {node} --cluster-id c --type Syn --loop 0", 130),
    ],
)
def test_command_with_endless_input_stops_after_stdout_is_closed(line: str, code: int, start: Start) -> None:
    with closed() as output:
        process = start(line, grace=0.1, stdout=output, bufsize=0)
    feed(process)
    process.wait(TIMEOUT)
    ended, said = end_of(process)
    assert "Traceback" not in said
    assert (ended, "standard output was closed" in said) == (code, code == 130), said


@pytest.mark.long
def test_read_waiting_for_a_fifo_exits_0_after_stdout_is_closed(start: Start, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "fifo")
    with closed() as output:
        assert end_of(start("read fifo", grace=0.1, stdout=output)) == (0, "")


@pytest.mark.long
@pytest.mark.parametrize("command", ["read -v", "replay"])
def test_finite_piped_input_is_saved_in_full_after_stdout_is_closed(command: str, start: Start, tmp_path: Path) -> None:
    with closed() as output:
        process = start(f"{command} - -w out", grace=TIMEOUT, stdout=output)
    process.communicate(THREE_NODES_PCAP.read_bytes(), timeout=TIMEOUT)
    assert (process.returncode, count_of(tmp_path / "out")) == (0, count_of(THREE_NODES_PCAP))


@pytest.mark.long
@pytest.mark.parametrize("is_named", [False, True])
def test_paced_replay_of_a_full_pipe_is_not_interrupted_by_closed_stdout(
    is_named: bool, start: Start, tmp_path: Path
) -> None:
    capture = write_syns_at(tmp_path / "in", 0, *[3] * 5000).read_bytes()
    if is_named:
        os.mkfifo(tmp_path / "pipe")
    with closed() as output:
        process = start(f"replay {'pipe' if is_named else '-'} -v --to {{node}} --type Syn", grace=1, stdout=output)
    if is_named:
        (tmp_path / "pipe").write_bytes(capture)
    _, errors = process.communicate(b"" if is_named else capture, timeout=TIMEOUT)
    assert process.returncode != 130, errors


@pytest.mark.long
@pytest.mark.parametrize("source", ["file", "finished pipe", "live pipe with a limit"])
def test_finite_replay_outlasts_the_grace_period(source: str, start: Start, tmp_path: Path) -> None:
    capture = write_syns_at(tmp_path / "in", 0, 1)
    reading, writing = os.pipe()
    with open(reading, "rb") as pipe, open(writing, "wb", 0) as writer, capture.open("rb") as file, closed() as output:
        writer.write(capture.read_bytes())
        if source == "finished pipe":
            writer.close()
        limit = "--seconds 2" if source == "live pipe with a limit" else ""
        stdin = file if source == "file" else pipe
        assert end_of(start("replay - -v --to {node} " + limit, grace=0, stdin=stdin, stdout=output))[0] == 0


@pytest.mark.long
@needs_root
@pytest.mark.parametrize(("line", "code"), [("sniff", 0), ("sniff -w out", 0), ("diagnose --seconds 0", 1)])
def test_capture_on_a_silent_interface_stops_after_stdout_is_closed(line: str, code: int, start: Start) -> None:
    with closed() as output:
        ended, said = end_of(start(line + " -i lo --port {port}", grace=0.1, stdout=output))
    assert (ended, "listening on lo" in said, "Traceback" in said) == (code, True, False)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["pipe", "terminal"])
@pytest.mark.parametrize("line", ["read -", "timeline --json -", "fuzz generate -c 1000000000 -w -"])
def test_command_that_only_prints_exits_0_once_a_write_fails(line: str, kind: str, start: Start) -> None:
    with closed(kind) as output:
        process = start(line, stdout=output, bufsize=0)
    assert process.stdin
    with suppress(BrokenPipeError):
        process.stdin.write(gzip.decompress(KILLED.read_bytes()))
    process.wait(TIMEOUT)
    assert end_of(process) == (0, "")


@pytest.mark.long
@pytest.mark.parametrize("options", ["", "--jobs 2", "-w -"])
def test_read_reports_a_damaged_capture_after_stdout_is_closed(options: str, start: Start, tmp_path: Path) -> None:
    (tmp_path / "cut.pcap").write_bytes(THREE_NODES_PCAP.read_bytes()[:1001])
    with closed() as output:
        code, said = end_of(start(f"read cut.pcap {options}", stdout=output))
    assert (code, said.count("cut.pcap")) == (1, 1)


def test_write_to_stdout_succeeds_with_stderr_closed(start: Start, tmp_path: Path) -> None:
    with closed() as errors, (tmp_path / "out").open("wb") as out:
        assert end_of(start("read -v {three} -w -", stdout=out, stderr=errors))[0] == 0
    assert count_of(tmp_path / "out") == count_of(THREE_NODES_PCAP)


@pytest.mark.long
@pytest.mark.parametrize(
    ("line", "code"),
    [("read {killed} -w", 1), ("replay {killed} -w", 1), ("report {three} -o", 1), ("fuzz generate -w", 4)],
)
def test_output_fifo_that_loses_its_reader_is_an_error(line: str, code: int, start: Start, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "fifo")
    process = start(f"{line} fifo")
    (tmp_path / "fifo").open("rb").close()
    ended, said = end_of(process)
    assert (ended, "fifo: Broken pipe" in said) == (code, True), said


@pytest.mark.long
@needs_root
@pytest.mark.parametrize("limit", ["", "-c 20"])
def test_sniff_with_closed_stdout_stops_early_unless_it_has_a_count(
    limit: str, start: Start, port: int, tmp_path: Path
) -> None:
    with closed() as output:
        process = start(f"sniff -i lo --port {port} -w out {limit}", stdout=output)

    def has_ended() -> bool:
        send_udp(port, SYN)
        return process.poll() is not None

    wait_until(has_ended)
    code, said = end_of(process)
    assert (code, "the capture in out ends here" in said) == (0, not limit)
    assert count_of(tmp_path / "out") >= (20 if limit else 1)


@pytest.mark.long
@pytest.mark.parametrize("has_signal", [False, True])
def test_closing_the_terminal_interrupts_read_only_with_sighup(has_signal: bool, start: Start, tmp_path: Path) -> None:
    ours, theirs = unix_module("pty").openpty()
    process = start("read -v {killed} -w out", stdout=theirs, stderr=theirs)
    os.close(theirs)
    os.read(ours, 1)  # the terminal is too small for the rest, so the command cannot end
    if has_signal:
        process.send_signal(signal.SIGHUP)
    os.close(ours)
    assert end_of(process)[0] == (130 if has_signal else 0)
    assert (count_of(tmp_path / "out") < count_of(KILLED)) == has_signal


@pytest.mark.long
def test_watch_exits_0_when_its_terminal_closes_without_sighup(start: Start) -> None:
    ours, theirs = unix_module("pty").openpty()
    process = start("watch {three}", stdin=theirs, stdout=theirs, stderr=theirs)
    os.close(theirs)
    shown = b""
    while b"for help" not in shown:
        shown += os.read(ours, 1 << 16)
    os.close(ours)
    assert end_of(process)[0] == 0


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "code"), [("--to {node} --cluster-id c --type Syn --asap --loop 0 -v", 130), ("--loop 1000000 -w -", 0)]
)
def test_looping_replay_stops_after_stdout_is_closed(options: str, code: int, start: Start) -> None:
    with closed() as output:
        assert end_of(start("replay {three} " + options, stdout=output))[0] == code


@pytest.mark.parametrize("command", [use.command for use in ALL_OPTIONS if use.option == ["-w"]])
def test_write_warns_if_the_file_name_suggests_compression(command: str, tmp_path: Path) -> None:
    rest = ["-c", "1"] if command == "fuzz generate" else ["missing"]
    for name, notes in (("a.pcap.gz", 1), ("a.ZST", 1), ("a.gz.pcapng", 0)):
        assert run(*command.split(), *rest, "-w", tmp_path / name).stderr.count("will not be compressed") == notes
