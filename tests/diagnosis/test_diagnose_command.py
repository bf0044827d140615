# SPDX-License-Identifier: GPL-2.0-or-later
"""``diagnose`` as a person and as a script use it, and the first line of ``state``."""

from __future__ import annotations

import gzip
import io
import json
import shlex
import subprocess
import time
from contextlib import redirect_stdout
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.cli.application import run as run_here
from scapy_chitchat.cli.options.shared import FileOptions
from scapy_chitchat.cli.printing.problems import capture_words
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import COMMAND, run
from tests.support.packets import SYN
from tests.support.peers import free_port
from tests.support.processes import run_and_interrupt
from tests.support.sniffing import send_udp
from tests.support.systems import needs_linux, needs_root
from tests.support.watching import screenshot_text
from tools.diagnose_picture import PICTURE

SPLIT = DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"


def test_diagnose_exits_3_and_lists_the_most_severe_problems_first() -> None:
    done = run("diagnose", STORY_PCAP)
    lines = done.stdout.splitlines()
    assert done.returncode == 3
    assert len(lines) <= 20
    severities = [line.split()[0] for line in lines if not line.startswith(" ")]
    assert severities[:4] == ["problem", "problem", "warning", "warning"]
    assert max(len(line) for line in lines if "scapy-chitchat" not in line) <= 100
    picture = "".join(screenshot_text(PICTURE.read_text("utf-8")).split())
    said = "".join(done.stdout.replace(str(STORY_PCAP), "pcaps/story.pcap.gz").split())
    assert picture.endswith(said), "python -m tools.diagnose_picture takes it anew"


@pytest.mark.long
def test_each_suggested_command_succeeds_and_starts_with_the_affected_node() -> None:
    problems = list(map(json.loads, run("diagnose", "--json", STORY_PCAP).stdout.splitlines()))
    assert len(problems) > 3
    for problem in problems:
        program, *arguments = shlex.split(problem["next"])
        assert program == "scapy-chitchat"
        with redirect_stdout(io.TextIOWrapper(io.BytesIO())) as shown:
            assert run_here(arguments) == 0
        shown.flush()
        first_line = shown.buffer.getvalue().decode().partition("\n")[0]
        is_about_it = arguments[0] == "read" or any(node in first_line for node in problem["nodes"])
        assert first_line, problem["next"]
        assert is_about_it, problem["next"]


def test_json_output_has_the_documented_keys() -> None:
    dead, split = map(json.loads, run("diagnose", "--json", SPLIT).stdout.splitlines())
    names = {"kind", "severity", "cluster_id", "nodes", "since", "until", "text", "evidence", "next", "from_start"}
    assert dead.keys() == names | {"check"}
    assert split.keys() == names | {"check", "sides"}
    assert (dead["severity"], dead["until"]) == ("warning", None)
    assert split["since"] < split["until"]


def test_healthy_cluster_exits_0_with_an_all_clear() -> None:
    done = run("diagnose", THREE_NODES_PCAP)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith(
        "No problem found in 564 messages over 6.0 s (+0.000 to +6.000): all 3 members were live"
    )
    assert run("diagnose", PCAPS / "v1-emptied-nodes.pcap.gz").returncode == 0, "a note is no problem"


@pytest.mark.parametrize(
    ("arguments", "code", "says"),
    [
        ([], 2, "specify either capture files or an interface with -i"),
        (["-i", "lo", THREE_NODES_PCAP], 2, "specify either capture files or an interface with -i"),
        (["-w", "x.pcapng", THREE_NODES_PCAP], 2, "cannot be used with files"),
        ([__file__], 1, "not a pcap or pcapng capture"),
        ([DIAGNOSIS_CAPTURES / "without-times.pcap.gz"], 1, "the packets have no timestamps"),
        (["--port", "9", THREE_NODES_PCAP], 1, "no traffic to or from port 9"),
    ],
)
def test_capture_that_cannot_be_judged_exits_1_without_an_all_clear(
    arguments: list[object], code: int, says: str
) -> None:
    done = run("diagnose", *arguments)
    assert done.returncode == code
    assert says in done.stderr + done.stdout
    assert "No problem" not in done.stdout


@needs_linux("/proc")
def test_ctrl_c_exits_130_and_says_that_the_result_is_incomplete() -> None:
    code, said = run_and_interrupt("diagnose", "-")
    assert code == 130
    assert "interrupted: the result only covers what was read so far" in said


def test_capture_words_repeats_the_reading_options_and_quotes_the_file() -> None:
    options = FileOptions(ports=[7281, 7283], dedup=True, skip_bytes=4)
    assert (
        capture_words(["a b.pcap"], options).replace('"', "'")
        == "--port 7281 --port 7283 --dedup --skip-bytes 4 'a b.pcap'"
    )
    assert capture_words(["-"], FileOptions()) == "FILE"


def test_state_begins_with_the_worst_ongoing_problem() -> None:
    first, second, *_ = run("state", SPLIT).stdout.splitlines()
    assert first.startswith("warning: quickwit-searcher-1 (10.244.1.13:7280) has been gone")
    assert second.startswith("Cluster quickwit-prod")
    during, *_ = run("state", "--at", "+50", SPLIT).stdout.splitlines()
    assert "(1 more: scapy-chitchat diagnose" in during
    assert run("state", THREE_NODES_PCAP).stdout.startswith("Cluster")


@pytest.mark.long
@needs_root
def test_diagnose_i_captures_for_the_given_seconds_and_saves_with_w(tmp_path: Path) -> None:
    kept, port = tmp_path / "kept.pcapng", free_port()
    wish = ["-i", "lo", "--port", port, "--seconds", 4, "--user", "root", "-w", kept]
    command = list(map(str, [*COMMAND, "diagnose", *wish]))
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        while process.poll() is None:
            send_udp(port, SYN)
            time.sleep(0.2)
        assert process.stderr
        assert "not enough traffic to tell which nodes are alive" in process.stderr.read()
    assert process.returncode == 1
    messages = list(read_messages(kept))
    assert len(messages) > 1
    assert messages[-1].datagram.nanoseconds - messages[0].datagram.nanoseconds < 4.5 * 10**9


def test_truncated_capture_is_diagnosed_up_to_the_cut_with_a_warning(tmp_path: Path) -> None:
    whole = gzip.decompress(STORY_PCAP.read_bytes())
    cut = tmp_path / "cut.pcap"
    cut.write_bytes(whole[:900_000])
    done = run("diagnose", cut)
    assert (done.returncode, "searcher-0 stalled" in done.stdout) == (3, True)
    assert "cut off" in done.stderr
    cut.write_bytes(whole[:5_000])
    done = run("diagnose", cut)
    assert (done.returncode, done.stdout) == (1, "")
    assert "not enough traffic to tell which nodes are alive" in done.stderr
