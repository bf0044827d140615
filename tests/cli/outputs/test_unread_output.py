# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for commands whose output loses its reader while they still have work to do.

A command that will finish by itself must keep going, so that its exit code and its files stay the same. One with
endless input must stop after a grace period, even if it never writes again. Every test here starts a real process.
"""

import gzip
import os
import re
import signal
import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE
from tempfile import mkdtemp

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.fuzz.findings.finding import write_finding
from tests.support import PCAPS
from tests.support.capture_files import write_payloads
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND, PROGRAM
from tests.support.fuzzing import sample_finding
from tests.support.options import ALL_OPTIONS
from tests.support.packets import SYN
from tests.support.replaying import mock_node, write_syns_at
from tests.support.systems import needs_linux, needs_root, needs_unix, unix_module
from tests.support.waiting import TIMEOUT, wait_until
from tools.reference.exit_codes import OWN as COMMANDS_WITH_OWN_EXIT_CODES

pytestmark = needs_unix("terminals and FIFOs")

UNHEALTHY_PCAP = PCAPS / "quickwit-metastore-killed.pcap.gz"


@pytest.fixture
def start(tmp_path, short_capture, udp_receiver):
    """A function that starts a command line, whose placeholders are filled in from ``placeholders`` below.

    ``grace`` replaces the grace period of 5 seconds. Other keywords are passed to Popen.
    """
    with ExitStack() as stack:
        node_address, _ = stack.enter_context(mock_node("c"))
        placeholders = {
            "capture": THREE_NODES_PCAP,
            "short": short_capture,
            "unhealthy": UNHEALTHY_PCAP,
            "node": node_address,
            "silent_node": udp_receiver.endpoint,
            "port": udp_receiver.port,
        }

        def start(command_line, *, grace=None, **keywords):
            command = COMMAND
            if grace is not None:
                setup = f"from scapy_chitchat.util.outputs import reader_watch; reader_watch.GRACE_SECONDS = {grace}"
                command = [sys.executable, "-c", f"{setup}; {PROGRAM}"]
            arguments = [word.format(**placeholders) for word in command_line.split()]
            environment = os.environ | {"HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path), "TERM": "xterm"}
            defaults = {"stdin": PIPE, "stdout": DEVNULL, "stderr": PIPE, "cwd": tmp_path, "env": environment}
            process = stack.enter_context(subprocess.Popen([*command, *arguments], **(defaults | keywords)))
            stack.callback(process.kill)
            return process

        yield start


@contextmanager
def closed(kind="pipe"):
    """Yield the descriptor of a "pipe" or a "terminal" whose other end is closed."""
    reader, writer = os.pipe() if kind == "pipe" else unix_module("pty").openpty()
    os.close(reader)
    yield writer
    os.close(writer)


def finish(process, stdin=None):
    """Send ``stdin``, close standard input, and wait for the command. Return its exit code and its standard error."""
    _, stderr = process.communicate(stdin, timeout=TIMEOUT)
    stderr = (stderr or b"").decode()
    assert "Traceback" not in stderr
    return process.returncode, stderr


def finish_with_open_input(process, capture):
    """Like ``finish``, but keep standard input open after the capture, as a live capture without traffic would."""
    with suppress(BrokenPipeError):
        process.stdin.write(capture)
    process.wait(TIMEOUT)
    return finish(process)


def message_count(path):
    return len(list(read_messages(path)))


# --- commands that finish by themselves ---

EXIT_CODES = {
    "read {capture}": 0,
    "read {short} -v -w out": 0,
    "read --as-given missing {capture}": 1,
    "read --no-such": 2,
    "state missing {short}": 1,
    "timeline --as-given missing {short}": 1,
    "follow * missing {short}": 1,
    "diagnose {unhealthy}": 3,
    "sniff -i lo --port {port} --seconds 0.1 --stats -w capture": 0,
    "watch {short}": 1,
    "report ../finding/finding.json {short} -o page": 1,
    "export {short} --jsonl -o out": 0,
    "anonymize {short} -o out": 0,
    "probe {node} --cluster-id c --watch 0": 0,
    "replay {short} -w out": 0,
    "replay {short} --to {node} --cluster-id c --asap --type Ack --verify -v": 1,
    "fuzz list": 0,
    "fuzz generate -c 20 -w out": 0,
    "fuzz run --to {silent_node} --cluster-id c --start-timeout 0.1 --junit - --sarif sarif": 3,
    "fuzz reproduce ../finding --to {silent_node} --spawn false": 3,
    "fuzz minimize ../finding --to {silent_node} --spawn false": 3,
    "fuzz corpus ../finding --to {silent_node} --spawn false": 3,
    "wireshark install --folder out": 0,
    "wireshark uninstall --folder out": 0,
    "wireshark where": 0,
    "wireshark generate -o out": 0,
    "wireshark build --source out -o ../finding/case.pcapng": 2,
}
"""An example of every command. Outputs named "out" are the same in every run, whereas the others contain times."""


def test_every_command_has_an_example_in_exit_codes():
    commands = {option.command for option in ALL_OPTIONS}.union(*COMMANDS_WITH_OWN_EXIT_CODES)
    first_words = {" ".join(example.split()[:count]) for example in EXIT_CODES for count in (1, 2)}
    assert commands - first_words == set()


@pytest.fixture
def files_written_by(start, tmp_path):
    """A function that runs an example from EXIT_CODES in a new folder, checks the code, and returns the new files."""
    write_finding(sample_finding((SYN,)), tmp_path / "finding")

    def files_written_by(command_line, **streams):
        folder = Path(mkdtemp(dir=tmp_path))
        code, stderr = finish(start(command_line, cwd=folder, **streams))
        assert code == EXIT_CODES[command_line], stderr
        assert "Broken pipe" not in stderr
        files = {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
        if re.search(r"(-[wo]| install --folder) (out|capture|page)", command_line):
            assert any(files.values())
        return {path: data if path.parts[0] == "out" else "not empty" for path, data in files.items() if data}

    return files_written_by


@pytest.mark.long
@pytest.mark.parametrize(
    "command_line", [pytest.param(line, marks=needs_root) if line.startswith("sniff") else line for line in EXIT_CODES]
)
def test_closed_output_changes_neither_exit_code_nor_written_files(command_line, files_written_by, tmp_path):
    with (tmp_path / "printed").open("wb") as printed:
        expected = files_written_by(command_line, stdout=printed, stderr=printed)
    output = (tmp_path / "printed").read_bytes()
    assert output or expected, "it neither printed nor wrote anything"
    assert b"Traceback" not in output
    with closed("pipe") as pipe, closed("terminal") as terminal:
        assert files_written_by(command_line, stdout=pipe) == expected
        assert files_written_by(command_line, stdout=terminal, stderr=terminal) == expected


@pytest.mark.long
@needs_linux("/dev/full")
@pytest.mark.parametrize(
    "command_line", ["read {short} -v -w out", "read --no-such", "report ../finding/finding.json {short} -o page"]
)
def test_closed_or_full_stderr_changes_neither_exit_code_nor_written_files(command_line, files_written_by):
    expected = files_written_by(command_line)
    with closed("pipe") as pipe, open("/dev/full", "wb") as full_disk:
        assert files_written_by(command_line, stderr=pipe) == expected
        assert files_written_by(command_line, stderr=full_disk) == expected


@pytest.mark.long
@needs_linux("/dev/full")
@pytest.mark.parametrize("unbuffered", ["", "1"], ids=["buffered", "unbuffered"])
@pytest.mark.parametrize(
    ("command_line", "expected_code"),
    [("read {capture}", 1), ("read -c 1 {capture}", 1), ("read missing", 1), ("read --no-such", 2)],
)
def test_full_disk_on_stdout_and_stderr_keeps_the_exit_code(
    command_line, expected_code, unbuffered, start, monkeypatch
):
    """Python would change the code to 120 if it couldn't flush standard output at exit."""
    monkeypatch.setenv("PYTHONUNBUFFERED", unbuffered)
    with open("/dev/full", "wb") as full_disk:
        code, _ = finish(start(command_line, stdout=full_disk, stderr=full_disk))
    assert code == expected_code


def test_write_to_stdout_succeeds_with_stderr_closed(start, tmp_path):
    with closed() as stderr, (tmp_path / "out").open("wb") as stdout:
        code, _ = finish(start("read {capture} -w -", stdout=stdout, stderr=stderr))
    assert code == 0
    assert message_count(tmp_path / "out") == message_count(THREE_NODES_PCAP)


@pytest.mark.long
@pytest.mark.parametrize("options", ["", "--jobs 2", "-w -"])
def test_read_reports_a_damaged_capture_after_stdout_is_closed(options, start, tmp_path):
    (tmp_path / "cut-off.pcap").write_bytes(THREE_NODES_PCAP.read_bytes()[:1001])
    with closed() as stdout:
        code, stderr = finish(start(f"read cut-off.pcap {options}", stdout=stdout))
    assert code == 1
    assert stderr.count("cut-off.pcap") == 1


@pytest.mark.long
@pytest.mark.parametrize("command", ["read", "replay"])
def test_finite_piped_input_is_saved_in_full_after_stdout_is_closed(command, start, tmp_path):
    with closed() as stdout:
        process = start(f"{command} - -w out", grace=TIMEOUT, stdout=stdout)
    code, stderr = finish(process, stdin=THREE_NODES_PCAP.read_bytes())
    assert code == 0, stderr
    assert message_count(tmp_path / "out") == message_count(THREE_NODES_PCAP)


@pytest.mark.long
@pytest.mark.parametrize("source", ["-", "fifo"])
def test_paced_replay_of_a_full_pipe_is_not_interrupted_by_closed_stdout(source, start, tmp_path):
    """The 3-second gap outlasts the grace period. The pipe is only still open because its writer is blocked."""
    syns = [(SYN, "127.0.0.1", "127.0.0.2")] * 3000  # several times as much as a pipe can hold
    capture = write_payloads(tmp_path / "in", syns, milliseconds=[0] + [3000] * 2999).read_bytes()
    os.mkfifo(tmp_path / "fifo")
    with closed() as stdout:
        process = start(f"replay {source} -v --to {{node}} --type Syn", grace=1, stdout=stdout)
    if source == "fifo":
        (tmp_path / "fifo").write_bytes(capture)
    code, stderr = finish(process, stdin=capture if source == "-" else None)
    assert code != 130, stderr


@pytest.mark.long
@pytest.mark.parametrize("source", ["file", "finished pipe", "open pipe with --seconds"])
def test_finite_replay_outlasts_the_grace_period(source, start, tmp_path):
    capture = write_syns_at(tmp_path / "in", 0, 1)
    read_end, write_end = os.pipe()
    with (
        open(read_end, "rb") as pipe,
        open(write_end, "wb", 0) as writer,
        capture.open("rb") as file,
        closed() as stdout,
    ):
        writer.write(capture.read_bytes())
        if source == "finished pipe":
            writer.close()
        limit = "--seconds 2" if source == "open pipe with --seconds" else ""
        stdin = file if source == "file" else pipe
        code, stderr = finish(start("replay - --json --to {node} " + limit, grace=0, stdin=stdin, stdout=stdout))
    assert code == 0, stderr
    assert "2 messages" in stderr


# --- commands that would otherwise run forever ---


@pytest.mark.long
@pytest.mark.parametrize(
    "command_line",
    [
        "read - --from nobody",
        "read - --from nobody -w -",
        "read - --summary",
        "timeline - --node nobody",
        "state -",
        "follow * -",
        "replay - -w -",
    ],
)
def test_endless_input_exits_0_after_stdout_is_closed_if_that_was_the_only_output(command_line, start, short_capture):
    with closed() as stdout:
        process = start(command_line, grace=0.1, stdout=stdout, bufsize=0)
    code, stderr = finish_with_open_input(process, short_capture.read_bytes())
    assert code == 0, stderr
    assert "standard output was closed" not in stderr


@pytest.mark.long
@pytest.mark.parametrize(
    "command_line",
    [
        "read - -w out",
        "diagnose -",
        "report - -o out",
        "export - --jsonl -o out",
        "replay - -w out",
        "replay - --to {node} --cluster-id c --type Syn",
        "replay - --to {node} --cluster-id c --type Syn --asap -v",
        "replay {short} --to {node} --cluster-id c --type Syn --loop 0",
    ],
)
def test_endless_input_exits_130_after_stdout_is_closed_if_work_is_left_undone(command_line, start, short_capture):
    with closed() as stdout:
        process = start(command_line, grace=0.1, stdout=stdout, bufsize=0)
    code, stderr = finish_with_open_input(process, short_capture.read_bytes())
    assert code == 130, stderr
    assert "standard output was closed" in stderr


@pytest.mark.long
@pytest.mark.parametrize("kind", ["pipe", "terminal"])
@pytest.mark.parametrize("command_line", ["read -", "timeline --json -", "fuzz generate -c 1000000000 -w -"])
def test_command_that_only_prints_exits_0_once_a_write_fails(command_line, kind, start):
    with closed(kind) as stdout:
        process = start(command_line, stdout=stdout, bufsize=0)
    assert finish_with_open_input(process, gzip.decompress(UNHEALTHY_PCAP.read_bytes())) == (0, "")


@pytest.mark.long
def test_read_waiting_for_a_fifo_exits_0_after_stdout_is_closed(start, tmp_path):
    os.mkfifo(tmp_path / "fifo")
    with closed() as stdout:
        assert finish(start("read fifo", grace=0.1, stdout=stdout)) == (0, "")


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "expected_code"),
    [("--to {node} --cluster-id c --type Syn --asap --loop 0 -v", 130), ("--loop 1000000 -w -", 0)],
    ids=["to a node", "to stdout"],
)
def test_looping_replay_stops_after_stdout_is_closed(options, expected_code, start):
    with closed() as stdout:
        code, stderr = finish(start("replay {capture} " + options, stdout=stdout))
    assert code == expected_code, stderr


# --- live captures ---


@pytest.mark.long
@needs_root
@pytest.mark.parametrize(("command", "expected_code"), [("sniff", 0), ("sniff -w out", 0), ("diagnose --seconds 0", 1)])
def test_capture_on_a_silent_interface_stops_after_stdout_is_closed(command, expected_code, start):
    with closed() as stdout:
        code, stderr = finish(start(command + " -i lo --port {port}", grace=0.1, stdout=stdout))
    assert code == expected_code, stderr
    assert "listening on lo" in stderr


def send_until_exit(process, udp_receiver):
    def send_and_poll():
        udp_receiver.send(SYN)
        return process.poll() is not None

    wait_until(send_and_poll, evidence=lambda: f"{process.args} is still running")
    return finish(process)


@pytest.mark.long
@needs_root
def test_sniff_with_closed_stdout_stops_saving_and_says_so(start, udp_receiver, tmp_path):
    with closed() as stdout:
        process = start("sniff -i lo --port {port} -w out", stdout=stdout)
    code, stderr = send_until_exit(process, udp_receiver)
    assert code == 0, stderr
    assert "the capture in out ends here" in stderr
    assert message_count(tmp_path / "out") >= 1


@pytest.mark.long
@needs_root
def test_sniff_with_closed_stdout_keeps_saving_until_its_count(start, udp_receiver, tmp_path):
    with closed() as stdout:
        process = start("sniff -i lo --port {port} -w out --count 20", stdout=stdout)
    code, stderr = send_until_exit(process, udp_receiver)
    assert code == 0, stderr
    assert "ends here" not in stderr
    assert message_count(tmp_path / "out") >= 20


# --- other outputs, and terminals that close later ---


@pytest.mark.long
@pytest.mark.parametrize(
    ("command_line", "expected_code"),
    [("read {unhealthy} -w", 1), ("replay {unhealthy} -w", 1), ("report {short} -o", 1), ("fuzz generate -w", 4)],
)
def test_output_fifo_that_loses_its_reader_is_an_error(command_line, expected_code, start, tmp_path):
    os.mkfifo(tmp_path / "fifo")
    process = start(f"{command_line} fifo")
    (tmp_path / "fifo").open("rb").close()
    code, stderr = finish(process)
    assert code == expected_code, stderr
    assert "fifo: Broken pipe" in stderr


@pytest.fixture
def read_blocked_on_terminal(start):
    """A ``read -w out`` that has filled its terminal, and the descriptor that closes that terminal."""
    controller, terminal = unix_module("pty").openpty()
    process = start("read {unhealthy} -w out", stdout=terminal, stderr=terminal)
    os.close(terminal)
    # Each message is printed before it's saved, so only the second line shows that the file has a packet.
    printed = b""
    while printed.count(b"\n") < 2:
        printed += os.read(controller, 1)
    return process, controller


@pytest.mark.long
def test_read_finishes_its_capture_if_the_terminal_closes_without_sighup(read_blocked_on_terminal, tmp_path):
    process, controller = read_blocked_on_terminal
    os.close(controller)
    assert process.wait(TIMEOUT) == 0
    assert message_count(tmp_path / "out") == message_count(UNHEALTHY_PCAP)


@pytest.mark.long
def test_read_leaves_a_valid_partial_capture_and_exits_130_after_sighup(read_blocked_on_terminal, tmp_path):
    process, controller = read_blocked_on_terminal
    process.send_signal(signal.SIGHUP)
    os.close(controller)
    assert process.wait(TIMEOUT) == 130
    assert message_count(tmp_path / "out") < message_count(UNHEALTHY_PCAP)


@pytest.mark.long
def test_watch_exits_0_when_its_terminal_closes_without_sighup(start):
    controller, terminal = unix_module("pty").openpty()
    process = start("watch {capture}", stdin=terminal, stdout=terminal, stderr=terminal)
    os.close(terminal)
    screen = b""
    while b"for help" not in screen:
        screen += os.read(controller, 65536)
    os.close(controller)
    assert process.wait(TIMEOUT) == 0
