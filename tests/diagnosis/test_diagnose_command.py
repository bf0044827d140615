# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the output, exit codes and options of the ``diagnose`` command.

It exits with 0 if the cluster is healthy, 1 if it can't tell, 2 for invalid arguments, and 3 if it finds a problem.
"""

import gzip
import subprocess
import time

import pytest

from scapy_chitchat import analyze_captures, read_messages
from scapy_chitchat.util import shell
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import COMMAND, run
from tests.support.diagnosing import diagnose_json
from tests.support.packets import SYN
from tests.support.processes import run_and_interrupt
from tests.support.systems import needs_linux, needs_root
from tests.support.watching import screenshot_text
from tools.diagnose_picture import PICTURE

NOT_ENOUGH_TRAFFIC = "not enough traffic to tell which nodes are alive"


@pytest.fixture(scope="module")
def story_result():
    """The result for a capture with six different faults."""
    return run("diagnose", STORY_PCAP)


def test_diagnose_exits_3_and_lists_the_most_severe_problems_first(story_result):
    assert story_result.returncode == 3
    severities = [line.split()[0] for line in story_result.stdout.splitlines() if not line.startswith(" ")]
    assert severities[:4] == ["problem", "problem", "warning", "warning"]


def test_output_for_six_faults_fits_in_20_lines_of_100_columns(story_result):
    lines = story_result.stdout.splitlines()
    assert len(lines) <= 20
    # Suggested commands aren't wrapped, so that they can be copied.
    assert [line for line in lines if len(line) > 100 and "scapy-chitchat" not in line] == []


def test_time_and_advice_get_their_own_lines_if_there_is_room():
    *_, when, advice, _command = run("diagnose", PCAPS / "quickwit-metastore-killed.pcap.gz").stdout.splitlines()
    assert when.strip().startswith("(since +")
    assert advice.strip().startswith("Check ")


def test_capture_without_a_syn_gets_the_same_explanation_everywhere(tmp_path):
    capture = tmp_path / "answers.pcapng"
    run("read", "--type", "SynAck,Ack", "-w", capture, THREE_NODES_PCAP)
    why = analyze_captures(capture).why_not_judged
    assert "there is no valid Syn" in why
    for command in (["diagnose"], ["state"], ["timeline"], ["follow", "key"], ["report", "-o", "-"]):
        assert why in " ".join(run(*command, capture).stderr.split()), command


def test_screenshot_in_the_docs_matches_the_current_output(story_result):
    screenshot = "".join(screenshot_text(PICTURE.read_text("utf-8")).split())
    output = "".join(story_result.stdout.replace(shell.join([str(STORY_PCAP)]), "pcaps/story.pcap.gz").split())
    assert screenshot.endswith(output), "update it with python -m tools.diagnose_picture"


def test_healthy_cluster_exits_0_with_an_all_clear():
    result = run("diagnose", THREE_NODES_PCAP)
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.startswith(
        "No problem found in 564 messages over 6.0 s (+0.000 to +6.000): all 3 members were live"
    )


def test_diagnose_exits_0_if_there_are_only_notes():
    result = run("diagnose", PCAPS / "v1-emptied-nodes.pcap.gz")  # a node restarts once
    assert "note" in result.stdout
    assert result.returncode == 0


def test_json_output_has_the_documented_keys():
    dead, split = diagnose_json(DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz")
    common_keys = {"kind", "severity", "cluster_id", "nodes", "since", "until", "from_start"}
    common_keys |= {"text", "evidence", "check", "next"}
    assert dead.keys() == common_keys
    assert split.keys() == common_keys | {"sides"}
    assert (dead["severity"], dead["until"]) == ("warning", None)
    assert split["since"] < split["until"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        pytest.param([], "specify either capture files or an interface with -i", id="no input"),
        pytest.param(["-i", "lo", THREE_NODES_PCAP], "specify either", id="interface and file"),
        pytest.param(["-w", "x.pcapng", THREE_NODES_PCAP], "cannot be used with files", id="-w with a file"),
    ],
)
def test_invalid_combination_of_inputs_exits_2(arguments, message):
    result = run("diagnose", *arguments)
    assert (result.returncode, result.stdout) == (2, "")
    assert message in result.stderr


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        pytest.param([__file__], "not a pcap or pcapng capture", id="not a capture"),
        pytest.param([DIAGNOSIS_CAPTURES / "without-times.pcap.gz"], "have no timestamps", id="no timestamps"),
        pytest.param(["--port", "9", THREE_NODES_PCAP], "no traffic to or from port 9", id="wrong port"),
    ],
)
def test_capture_that_cannot_be_judged_exits_1_without_an_all_clear(arguments, message):
    result = run("diagnose", *arguments)
    assert result.returncode == 1
    assert message in result.stderr + result.stdout
    assert "No problem" not in result.stdout


def truncated_story(tmp_path, *, size):
    path = tmp_path / "truncated.pcap"
    path.write_bytes(gzip.decompress(STORY_PCAP.read_bytes())[:size])
    return path


def test_truncated_capture_is_diagnosed_up_to_the_cut_with_a_warning(tmp_path):
    result = run("diagnose", truncated_story(tmp_path, size=900_000))  # this includes searcher-0's first pause
    assert result.returncode == 3
    assert "searcher-0 stalled" in result.stdout
    assert "cut off" in result.stderr


def test_capture_truncated_after_a_few_messages_exits_1(tmp_path):
    result = run("diagnose", truncated_story(tmp_path, size=5_000))
    assert (result.returncode, result.stdout) == (1, "")
    assert NOT_ENOUGH_TRAFFIC in result.stderr


@needs_linux("/proc")
def test_ctrl_c_exits_130_and_says_that_the_result_is_incomplete():
    exit_code, output = run_and_interrupt("diagnose", "-")
    assert exit_code == 130
    assert "interrupted: the result only covers what was read so far" in output


@pytest.mark.long
@needs_root
def test_diagnose_i_captures_for_the_given_seconds_and_saves_with_w(udp_receiver, tmp_path):
    saved = tmp_path / "saved.pcapng"
    options = ["-i", "lo", "--port", udp_receiver.port, "--seconds", 2, "--user", "root", "-w", saved]
    with subprocess.Popen([*COMMAND, "diagnose", *map(str, options)], stderr=subprocess.PIPE, text=True) as process:
        while process.poll() is None:
            udp_receiver.send(SYN)
            time.sleep(0.1)
        stderr = process.stderr.read()

    # The same Syn over and over doesn't make a cluster.
    assert NOT_ENOUGH_TRAFFIC in stderr
    assert process.returncode == 1
    first, *_, last = read_messages(saved)
    assert last.nanoseconds - first.nanoseconds < 2.5 * SECOND
