# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``read --jobs`` behaves like a single process, and never leaves its workers behind."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from scapy_chitchat.cli.printing import parallel
from tests.support import PCAPS
from tests.support.capture_files import pcap_header
from tests.support.captures import THREE_NODES_PCAP, UNUSUAL_CAPTURES
from tests.support.commands import COMMAND, run
from tests.support.rotated import split_capture
from tests.support.waiting import TIMEOUT, wait_until_equal

FRAGMENTED_PCAP = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"


@pytest.fixture(autouse=True)
def _small_batches(monkeypatch):
    """Make sure that even small captures are spread over several workers."""
    monkeypatch.setattr(parallel, "MAX_BYTES", 20_000)


@pytest.mark.parametrize("jobs", ["0", "-1", "many", "1.5", "99999"])
def test_invalid_jobs_value_exits_2(jobs):
    result = run("read", "--jobs", jobs, THREE_NODES_PCAP)
    assert result.returncode == 2
    assert "not a number from 1 to" in result.stderr


# --- the same results as one process ---


def test_jobs_applies_filters_that_depend_on_earlier_batches():
    """Node IDs, clusters and the time of the first message all come from messages that another worker has seen."""
    arguments = ["--from", "node-1", "--cluster", "prod", "--since", "+3", THREE_NODES_PCAP]
    expected = run("read", *arguments)
    assert expected.stdout != ""
    assert run("read", "--jobs", 2, *arguments) == expected


@pytest.mark.long
@pytest.mark.parametrize(
    "options",
    [
        # formats
        "",
        "--json",
        "-v --limit 5 --until +2",
        "--findings",
        "--fields frame,time,type,digest.node_id",
        "--rows --fields time,delta.key,delta.value --status Set",
        "--summary --json",
        # filters
        "--key key-* --type SynAck",
        "--since +3 --until +9.5",
        "--from node-1",
        "--to node-2 --since +5 --summary",
        "--cluster prod --type Ack --json",
        "-c 7",
        # filters that match nothing, so that the workers have to collect values for the hint
        "--cluster nobody",
        "--from nobody --findings",
        "--key nothing --until +9",
    ],
)
def test_jobs_output_equals_single_process_output(options):
    arguments = [*options.split(), THREE_NODES_PCAP, FRAGMENTED_PCAP]
    expected = run("read", *arguments)
    assert expected.stdout or "messages match" in expected.stderr
    assert run("read", "--jobs", 3, *arguments) == expected


@pytest.mark.long
def test_jobs_reports_damaged_files_like_a_single_process():
    expected = run("read", "--json", UNUSUAL_CAPTURES, THREE_NODES_PCAP)
    assert expected.returncode == 1
    assert "SynAck" in expected.stdout
    assert run("read", "--jobs", 2, "--json", UNUSUAL_CAPTURES, THREE_NODES_PCAP) == expected


@pytest.mark.long
def test_jobs_reassembles_fragments_across_rotated_files(tmp_path):
    files = split_capture(FRAGMENTED_PCAP, tmp_path)
    fields = ["--fields", "time,source,type,length"]  # Frame numbers would differ, since each file starts at 1.
    expected = run("read", *fields, FRAGMENTED_PCAP)
    assert "SynAck" in expected.stdout
    assert run("read", "--jobs", 2, *fields, *files) == expected
    assert run("read", "--jobs", 2, "--summary", *files) == run("read", "--summary", *files)


@pytest.mark.long
@pytest.mark.parametrize("options", ["--type SynAck", "--from node-1"])
def test_jobs_writes_the_same_capture_as_a_single_process(tmp_path, options):
    single, several = tmp_path / "single.pcapng", tmp_path / "several.pcapng"
    run("read", *options.split(), "-w", single, FRAGMENTED_PCAP)
    run("read", *options.split(), "-w", several, "--jobs", 2, FRAGMENTED_PCAP)
    assert single.stat().st_size > 10_000
    assert several.read_bytes() == single.read_bytes()


# --- stopping early ---


@pytest.fixture
def process(tmp_path):
    """A ``read --jobs 2`` that is stuck in the middle of a large capture, because nobody reads its output."""
    capture = THREE_NODES_PCAP.read_bytes()
    records = capture[len(pcap_header()) :]
    (tmp_path / "large.pcap").write_bytes(capture + records * 100)
    command = [*COMMAND, "read", "--json", "--jobs", "2", tmp_path / "large.pcap"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        assert process.stdout.read(1000) != b""
        yield process
        process.kill()


@pytest.fixture
def worker_pids(process):
    children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text("utf-8").split()
    # Python's resource tracker is a child too.
    workers = [int(pid) for pid in children if b"spawn_main" in Path(f"/proc/{pid}/cmdline").read_bytes()]
    assert len(workers) == 2
    return workers


def wait_until_gone(pids):
    wait_until_equal(lambda: [pid for pid in pids if Path(f"/proc/{pid}").exists()], [])


@pytest.mark.long
def test_ctrl_c_stops_all_workers_and_exits_130(process, worker_pids):
    for pid in (*worker_pids, process.pid):  # A terminal signals the whole process group.
        os.kill(pid, signal.SIGINT)
    stdout, stderr = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, stderr) == (130, b"")
    assert stdout.endswith(b"\n")
    wait_until_gone(worker_pids)


@pytest.mark.long
def test_closed_stdout_stops_all_workers_and_exits_0(process, worker_pids):
    process.stdout.close()
    assert process.wait(TIMEOUT) == 0
    assert process.stderr.read() == b""
    wait_until_gone(worker_pids)


@pytest.mark.long
def test_killed_worker_exits_1_with_one_line(process, worker_pids):
    os.kill(worker_pids[0], signal.SIGKILL)
    _, stderr = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 1
    assert stderr.decode() == (
        "scapy-chitchat: a worker process was killed by signal 9, possibly because memory ran out: try fewer --jobs\n"
    )
    wait_until_gone(worker_pids)


@pytest.mark.long
def test_workers_exit_when_the_main_process_is_killed(process, worker_pids):
    process.kill()
    wait_until_gone(worker_pids)
