# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that no signal loses a capture, whatever has become of the text that ``sniff`` prints."""

import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, NodeOp, read_messages
from tests.support.commands import COMMAND, PROGRAM
from tests.support.systems import needs_root
from tests.support.waiting import TIMEOUT, wait_until

pytestmark = [needs_root, pytest.mark.usefixtures("private_network")]

KEYS = [KeyValueOp(key=f"k{number}", value="v" * 40) for number in range(300)]
WORDY_ACK = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a"), *KEYS]))
"""With -v, a few of these fill a pipe."""
IMPATIENT = [sys.executable, "-c", f"from scapy_chitchat.util import signals; signals.IDLE_READER = 1; {PROGRAM}"]


def send(count):
    """Send messages to a socket of our own. The kernel has captured each by the time it has arrived."""
    with socket.socket(type=socket.SOCK_DGRAM) as own:
        own.bind(("127.0.0.1", 7280))
        for _ in range(count):
            own.sendto(WORDY_ACK, own.getsockname())
            own.recv(65535)


def read_all(pipe, chunks, pause):
    while chunk := pipe.read(4096):
        chunks.append(chunk)
        time.sleep(pause)


@contextmanager
def sniffing(*options, command=COMMAND, user="root", stdout=subprocess.PIPE):
    words = [*command, "sniff", "-i", "lo", "--port", "7280", "--user", user, *options]
    with subprocess.Popen(words, stdout=stdout, stderr=subprocess.PIPE, bufsize=0) as process:
        try:
            assert any(b"listening" in line for line in process.stderr)
            yield process
        finally:
            process.kill()


def await_blocked(process):
    wait_until(lambda: "pipe_write" in Path(f"/proc/{process.pid}/wchan").read_text())


def count_saved(path):
    return sum(1 for _ in read_messages(path))


LOST = b"some of the text was discarded"


@pytest.mark.parametrize("seed", [*range(6), *(pytest.param(seed, marks=pytest.mark.long) for seed in range(6, 200))])
def test_signal_at_a_random_moment_saves_every_frame_and_loses_no_text_in_silence(tmp_path, seed):
    generator = random.Random(seed)
    name = ["SIGINT", "SIGTERM", "SIGHUP"][seed % 3]
    reader = generator.choice(["fast", "slow", "blocked"])
    has_file = generator.random() < 0.7
    count = generator.randrange(1, 100)
    chunks = []
    with sniffing("--json", *(["-w", tmp_path / "saved"] if has_file else []), command=IMPATIENT) as process:
        reading = threading.Thread(target=read_all, args=(process.stdout, chunks, 0.01 if reader == "slow" else 0))
        if reader != "blocked":
            reading.start()
        send(count)
        time.sleep(generator.random() ** 3)
        thread = generator.choice(sorted(os.listdir(f"/proc/{process.pid}/task")))
        os.kill(int(thread), getattr(signal, name))  # Linux prefers the thread that we name
        if reader == "blocked" and name == "SIGINT" and not has_file:  # that waits for the reader
            with suppress(subprocess.TimeoutExpired):
                process.wait(3)  # on a busy machine, an earlier Ctrl-C could be taken for a repeat of the first
            process.send_signal(signal.SIGINT)
        code = process.wait(TIMEOUT)
        reading.run() if reader == "blocked" else reading.join()
        errors = process.stderr.read()
    lines = [json.loads(line) for line in b"".join(chunks).splitlines()]
    unread = re.search(rb"(\d+) frames? (saved, but )?not read", errors)
    assert (len(lines) + (int(unread[1]) if unread else 0) < count) == (LOST in errors)
    assert errors.count(LOST) <= 1
    assert code == (LOST in errors and not has_file)
    assert not has_file or count_saved(tmp_path / "saved") == count


@pytest.mark.parametrize("stop", ["Ctrl-C", "--seconds"])
def test_file_is_complete_before_a_paused_reader_gets_all_the_text(tmp_path, stop):
    with sniffing("--json", "-w", tmp_path / "saved", *(["--seconds", "2"] if stop == "--seconds" else [])) as process:
        send(30)
        await_blocked(process)
        if stop == "Ctrl-C":
            process.send_signal(signal.SIGINT)
        wait_until(
            lambda: not any(path.resolve().name == "saved" for path in Path(f"/proc/{process.pid}/fd").iterdir())
        )
        assert count_saved(tmp_path / "saved") == 30
        assert len(process.stdout.readall().splitlines()) == 30
        assert (process.wait(TIMEOUT), process.stderr.read()) == (0, b"")


def test_reader_that_takes_one_byte_at_a_time_is_not_idle(tmp_path):
    with sniffing("--json", "-w", tmp_path / "saved", command=IMPATIENT) as process:
        send(5)
        await_blocked(process)
        process.send_signal(signal.SIGINT)
        for _ in range(50):
            process.stdout.read(1)
            time.sleep(0.05)
        assert len(process.stdout.readall().splitlines()) == 5


def test_ctrl_c_shows_every_message_on_a_slow_terminal():
    terminal, output = os.openpty()
    with sniffing("--json", stdout=output) as process, open(terminal, "rb", buffering=0) as screen:
        os.close(output)
        send(20)
        process.send_signal(signal.SIGINT)
        chunks = []
        with suppress(OSError):  # the terminal has been closed
            read_all(screen, chunks, 0.03)
        assert (b"".join(chunks).count(b"\n"), process.wait(TIMEOUT)) == (20, 0)


def test_second_ctrl_c_only_waits_for_the_file(tmp_path):
    with sniffing("-v", "-w", tmp_path / "saved") as process:
        send(50)
        await_blocked(process)
        process.send_signal(signal.SIGINT)
        time.sleep(1.3)  # an earlier one would be ignored
        process.send_signal(signal.SIGINT)
        assert process.wait(4) in (0, -signal.SIGINT)
        assert LOST in process.stderr.read()
    assert count_saved(tmp_path / "saved") == 50


@pytest.mark.long
def test_one_ctrl_c_waits_for_the_reader_of_the_text_if_there_is_no_file():
    with sniffing("-v") as process:
        send(6)
        await_blocked(process)
        process.send_signal(signal.SIGINT)
        text = b""
        while chunk := process.stdout.read(8192):
            text += chunk
            time.sleep(0.1)
    assert text.count(b"k299") == 6


@pytest.mark.long
def test_one_ctrl_c_waits_for_the_reader_of_a_capture(tmp_path):
    with sniffing("-w", "-") as process:
        threading.Thread(target=process.stderr.read, daemon=True).start()
        send(300)
        await_blocked(process)
        process.send_signal(signal.SIGINT)
        time.sleep(7)
        (tmp_path / "saved").write_bytes(process.stdout.read())
        assert process.wait(TIMEOUT) == 0
    assert count_saved(tmp_path / "saved") == 300


@pytest.mark.long
def test_sigterm_fails_if_it_has_to_give_up_a_capture_pipe():
    with sniffing("-w", "-") as process:
        send(300)
        await_blocked(process)
        process.terminate()
        errors = process.stderr.read()
        assert b"lost the end of the capture" in errors
        assert b"saved" not in errors
        assert process.wait(TIMEOUT) == 1


def test_sigterm_ends_python_m_while_standard_error_is_blocked():
    with sniffing("--seconds", "1", command=[sys.executable, "-m", "scapy_chitchat"]) as process:
        filler = os.open(f"/proc/{process.pid}/fd/2", os.O_WRONLY | os.O_NONBLOCK)
        with suppress(BlockingIOError):
            while True:
                os.write(filler, bytes(4096))
        os.close(filler)
        wait_until(lambda: any("memfd" in str(path.resolve()) for path in Path(f"/proc/{process.pid}/fd").iterdir()))
        process.terminate()
        assert process.wait(TIMEOUT) in (0, 130)


def test_no_thread_keeps_a_capability():
    with sniffing(user="nobody") as process:
        statuses = [path.read_text() for path in Path(f"/proc/{process.pid}/task").glob("*/status")]
    permitted = {int(status.partition("CapPrm:")[2].split()[0], 16) for status in statuses}
    assert len(statuses) > 1
    assert len(permitted) == 1
