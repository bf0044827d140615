# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that no signal loses a capture, whatever has become of the text that ``sniff`` prints."""

import os
import random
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
from tests.support.commands import COMMAND
from tests.support.systems import needs_root
from tests.support.waiting import TIMEOUT, wait_until

pytestmark = [needs_root, pytest.mark.usefixtures("private_network")]

KEYS = [KeyValueOp(key=f"k{number}", value="v" * 40) for number in range(300)]
WORDY_ACK = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a"), *KEYS]))
"""With -v, a few of these fill a pipe."""


def send(count):
    """Send messages to a socket of our own. The kernel has captured each by the time it has arrived."""
    with socket.socket(type=socket.SOCK_DGRAM) as own:
        own.bind(("127.0.0.1", 7280))
        for _ in range(count):
            own.sendto(WORDY_ACK, own.getsockname())
            own.recv(65535)


def read_slowly(pipe):
    with suppress(ValueError, OSError):  # the test has closed it
        while pipe.read(4096):
            time.sleep(0.05)


@contextmanager
def sniffing(*options, reader="blocked", command=COMMAND, user="root"):
    words = [*command, "sniff", "-i", "lo", "--port", "7280", "--user", user, *options]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        try:
            assert any(b"listening" in line for line in process.stderr)
            if reader == "slow":
                threading.Thread(target=read_slowly, args=(process.stdout,), daemon=True).start()
            yield process
        finally:
            process.kill()


def await_blocked(process):
    wait_until(lambda: "pipe_write" in Path(f"/proc/{process.pid}/wchan").read_text())


def count_saved(path):
    return sum(1 for _ in read_messages(path))


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(1, 4))])
@pytest.mark.parametrize("reader", ["slow", "blocked"])
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP"])
def test_signal_at_a_random_moment_saves_every_frame(tmp_path, name, reader, seed):
    generator = random.Random(f"{name} {reader} {seed}")
    count = generator.randrange(1, 200)
    with sniffing("-v", "-w", tmp_path / "saved", reader=reader) as process:
        send(count)
        time.sleep(generator.random() ** 3)
        thread = generator.choice(sorted(os.listdir(f"/proc/{process.pid}/task")))
        os.kill(int(thread), getattr(signal, name))  # Linux prefers the thread that we name
        assert process.wait(TIMEOUT) == 0
    assert count_saved(tmp_path / "saved") == count


@pytest.mark.parametrize(("presses", "code"), [(1, 0), (2, -signal.SIGINT)])
def test_discarded_text_is_mentioned_and_a_second_ctrl_c_still_saves(tmp_path, presses, code):
    with sniffing("-v", "-w", tmp_path / "saved") as process:
        send(50)
        await_blocked(process)
        process.send_signal(signal.SIGINT)
        if presses == 2:
            time.sleep(1.3)  # an earlier one would be ignored
            process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT) == code
        assert b"some of the text was discarded" in process.stderr.read()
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
        assert b"lost the end of the capture" in process.stderr.read()
        assert process.wait(TIMEOUT) == 1


def test_sigterm_ends_python_m_while_standard_error_is_blocked():
    with sniffing("--seconds", "1", command=[sys.executable, "-m", "scapy_chitchat"]) as process:
        filler = os.open(f"/proc/{process.pid}/fd/2", os.O_WRONLY | os.O_NONBLOCK)
        with suppress(BlockingIOError):
            while True:
                os.write(filler, bytes(4096))
        os.close(filler)
        await_blocked(process)
        process.terminate()
        assert process.wait(TIMEOUT) in (0, 130)


def test_no_thread_keeps_a_capability():
    with sniffing(user="nobody") as process:
        statuses = [path.read_text() for path in Path(f"/proc/{process.pid}/task").glob("*/status")]
    permitted = {int(status.partition("CapPrm:")[2].split()[0], 16) for status in statuses}
    assert len(statuses) > 1
    assert len(permitted) == 1
