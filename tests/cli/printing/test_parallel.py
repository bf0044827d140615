# SPDX-License-Identifier: GPL-2.0-or-later
"""``read --jobs``: several processes print what one prints, and end as one does."""

from __future__ import annotations

import gc
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from scapy_chitchat.cli.printing import parallel
from scapy_chitchat.util.workers import Worker, WorkerDied, Workers
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP, UNUSUAL_CAPTURES
from tests.support.commands import COMMAND, run
from tests.support.rotated import split_capture

pytestmark = pytest.mark.long

MIXED = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"

OPTIONS = [
    ["--json"],
    [],
    ["-v", "--limit", "5"],
    ["--findings"],
    ["--fields", "frame,time,type,digest.node_id"],
    ["--rows", "--fields", "time,delta.key,delta.value", "--status", "Set"],
    ["--summary", "--json"],
    ["--key", "key-*", "--type", "SynAck"],
    ["--since", "+3", "--until", "+9.5"],
    ["--from", "node-1"],
    ["--to", "node-2", "--since", "+5", "--summary"],
    ["--cluster", "prod", "--type", "Ack", "--json"],
    ["--cluster", "nobody"],
    ["--from", "nobody", "--findings"],
    ["--key", "nothing", "--until", "+9"],
    ["-c", "7"],
]
"""Ways to choose and to show messages; some in which one message decides about those behind it."""


@pytest.fixture
def small_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    """Batches of which even small captures have many."""
    monkeypatch.setattr(parallel, "MAX_BYTES", 20_000)


@pytest.mark.usefixtures("small_batches")
@pytest.mark.parametrize("options", OPTIONS, ids=" ".join)
def test_jobs_output_equals_single_process_output(options: list[str]) -> None:
    assert run("read", "--jobs", 3, *options, THREE_NODES_PCAP, MIXED) == run("read", *options, THREE_NODES_PCAP, MIXED)


@pytest.mark.usefixtures("small_batches")
def test_jobs_reports_damaged_files_like_a_single_process() -> None:
    found = run("read", "--jobs", 2, "--json", UNUSUAL_CAPTURES, THREE_NODES_PCAP)
    assert found == run("read", "--json", UNUSUAL_CAPTURES, THREE_NODES_PCAP)
    assert found.returncode == 1


@pytest.mark.usefixtures("small_batches")
def test_jobs_reassembles_fragments_across_rotated_files(tmp_path: Path) -> None:
    parts = split_capture(MIXED, tmp_path)
    fields = ("--fields", "time,source,type,length")  # not the frame, because each file numbers its own
    assert run("read", "--jobs", 2, *fields, *parts) == run("read", *fields, MIXED)
    assert run("read", "--jobs", 2, "--summary", *parts) == run("read", "--summary", *parts)


@pytest.mark.usefixtures("small_batches")
@pytest.mark.parametrize("options", [["--type", "SynAck"], ["--from", "node-1"]], ids=" ".join)
def test_jobs_writes_the_same_capture_as_a_single_process(tmp_path: Path, options: list[str]) -> None:
    one, several = tmp_path / "one.pcapng", tmp_path / "several.pcapng"
    run("read", *options, "-w", one, MIXED)
    run("read", *options, "-w", several, "--jobs", 2, MIXED)
    assert several.read_bytes() == one.read_bytes()
    assert len(one.read_bytes()) > 10_000


@pytest.mark.parametrize("wrong", ["0", "-1", "many", "1.5", "99999"])
def test_invalid_jobs_value_exits_2(wrong: str) -> None:
    done = run("read", "--jobs", wrong, THREE_NODES_PCAP)
    assert done.returncode == 2
    assert "not a number from 1 to" in done.stderr


# --- ends of all kinds ---

READ = [*COMMAND, "read", "--json", "--jobs", "2"]


@pytest.fixture
def reading(tmp_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Two jobs at work on a capture of many seconds, in the middle of it; nobody reads what they print any more."""
    large = tmp_path / "large.pcap"
    data = THREE_NODES_PCAP.read_bytes()
    large.write_bytes(data[:24] + data[24:] * 400)
    with subprocess.Popen([*READ, large], stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        assert process.stdout
        assert process.stdout.read(1000)
        yield process
        process.kill()


def _children(process: subprocess.Popen[bytes]) -> list[int]:
    """The workers; Python also starts a process that looks after what they share."""
    children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text("utf-8").split()
    return [int(process) for process in children if b"spawn_main" in Path(f"/proc/{process}/cmdline").read_bytes()]


def _are_gone(processes: list[int]) -> bool:
    until = time.monotonic() + 10
    while any(Path(f"/proc/{process}").exists() for process in processes):
        if time.monotonic() > until:
            return False
        time.sleep(0.02)
    return True


def test_ctrl_c_stops_all_workers_and_exits_130(reading: subprocess.Popen[bytes]) -> None:
    workers = _children(reading)
    assert len(workers) == 2
    for process in (*workers, reading.pid):  # a terminal sends it to all of them
        os.kill(process, signal.SIGINT)
    out, told = reading.communicate(timeout=20)
    assert (reading.returncode, told) == (130, b"")
    assert out.endswith(b"\n")
    assert _are_gone(workers)


def test_closed_stdout_stops_all_workers_and_exits_0(reading: subprocess.Popen[bytes]) -> None:
    workers = _children(reading)
    assert reading.stdout
    reading.stdout.close()
    assert reading.wait(20) == 0
    assert reading.stderr
    assert reading.stderr.read() == b""
    assert _are_gone(workers)


def test_killed_worker_exits_1_with_one_line(reading: subprocess.Popen[bytes]) -> None:
    workers = _children(reading)
    os.kill(workers[0], signal.SIGKILL)
    _, told = reading.communicate(timeout=20)
    assert reading.returncode == 1
    assert told.decode() == (
        "scapy-chitchat: a worker process was killed by signal 9, possibly because memory ran out: try fewer --jobs\n"
    )
    assert _are_gone(workers)


def test_workers_exit_when_the_main_process_is_killed(reading: subprocess.Popen[bytes]) -> None:
    workers = _children(reading)
    reading.kill()
    assert _are_gone(workers)


# --- the workers themselves ---


class Sums:
    """Something to ask."""

    def __init__(self, start: int) -> None:
        self._sum = start

    def add(self, number: int) -> int:
        self._sum += number
        return self._sum

    def fail(self) -> None:
        raise ValueError("as asked")

    def end(self) -> None:
        os._exit(3)


def test_in_order_yields_results_in_task_order_and_reraises_errors() -> None:
    with Workers(Worker(Sums, 0) for _ in range(3)) as workers:

        def asked(number: int) -> int:
            return number

        def slow(number: int, worker: Worker) -> int:
            time.sleep(0.01 * (number % 3))
            worker.ask("add", number)
            return asked(number)

        tasks = (lambda worker, number=number: slow(number, worker) for number in range(20))
        assert list(workers.in_order(tasks)) == list(range(20))
        with pytest.raises(ValueError, match="as asked"):
            list(workers.in_order([lambda worker: worker.ask("fail")]))
        with pytest.raises(WorkerDied, match="exited with code 3"):
            list(workers.in_order([lambda worker: worker.ask("end")]))


def test_asking_a_dead_worker_raises_worker_died_and_nothing_else(monkeypatch: pytest.MonkeyPatch) -> None:
    complaints: list[object] = []
    monkeypatch.setattr(sys, "unraisablehook", complaints.append)
    worker = Worker(Sums, 0)
    worker.end()
    try:
        worker.ask("add", 1)
    except WorkerDied as error:
        error.args = (error,)  # a cycle, as threads leave one
    else:
        raise AssertionError("nobody was there to answer")
    gc.collect()
    assert not complaints
