# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``replay --spawn`` keeps a case on one node, misses no crash, and only blames a message on evidence."""

import os
import random
import signal
import subprocess
import time

import pytest
from scapy.utils import rdpcap, wrpcap, wrpcapng

from scapy_chitchat import Chitchat, replay_captures
from scapy_chitchat.capture.files.pcapng_options import comment_of
from scapy_chitchat.capture.files.reader import CaptureFile
from scapy_chitchat.fuzz.coverage.corpus import write_case
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import COMMAND, output_of, run
from tests.support.programs import needs_programs
from tests.support.spawning import NO_ROUNDS, introduces, is_running, outcomes_in, picked, plain_node, replay, script
from tests.support.systems import needs_linux
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.usefixtures("private_network", "no_closing_check"), needs_linux("/proc")]

ROLE = {"role": "a"}
FRESH, SHARED = "stored", "answered"
"""The outcomes of a message that has been sent before, depending on its node."""


@pytest.fixture
def node(peer):
    return plain_node(peer, NO_ROUNDS)


def with_comments(*comments):
    return [introduces(ROLE, comment=comment.encode()) for comment in comments]


def crash():
    packet = introduces({"é": "x"})
    packet.delta[1].version = 9
    return packet


# --- a case stays on one node ---


def test_findings_messages_share_a_node_but_each_loop_gets_its_own(node, saved):
    capture = saved(with_comments(*["keys seed=1: The node panics"] * 2))
    rows, _, warnings = replay(node, capture, "--fresh", "--loop", "2")
    assert (outcomes_in(rows), warnings) == ([FRESH, SHARED] * 2, [])


@pytest.fixture
def corpus(tmp_path):
    messages = [bytes(introduces({"role": role})[Chitchat]) for role in "ab"]
    return [write_case(tmp_path / "corpus", (message, message), "kept") for message in messages]


def test_each_file_of_a_corpus_is_one_case_even_if_they_are_joined(node, corpus, saved):
    rows, _, warnings = replay(node, corpus[1], "--fresh", corpus[0])
    assert (outcomes_in(rows), warnings) == ([FRESH, SHARED] * 2, [])
    rows, _, warnings = replay(node, saved([*rdpcap(str(corpus[0])), *rdpcap(str(corpus[1]))]), "--fresh")
    assert (outcomes_in(rows), warnings) == ([FRESH, SHARED] * 2, [])


def test_python_reads_the_files_of_a_corpus_one_after_the_other(node, corpus):
    with NodeUnderTest(node, cluster_id="demo") as started:
        result = replay_captures(corpus, started, each=True, fresh=True)
    assert [outcome.outcome for outcome in result.outcomes] == [FRESH, SHARED] * 2


def test_cases_that_alternate_get_a_warning_in_python_too(node):
    packets = with_comments("a message=1/2", "b message=1/2", "a message=2/2")
    with NodeUnderTest(node, cluster_id="demo") as started, pytest.warns(UserWarning, match="alternate with others"):
        replay_captures(packets, started, each=True, fresh=True)


def test_two_sweeps_without_labels_stay_apart_although_they_have_the_same_times(node, saved):
    sweeps = [picked(introduces({key: "x"}), r"delta\[1\]\.value ")[:3] for key in "ab"]
    merged = [case for pair in zip(*sweeps, strict=True) for case in pair]
    rows, _, warnings = replay(node, saved(merged, wrpcap))
    assert ([row["keys"][0]["key"] for row in rows if row["keys"]], warnings) == (["a", "b"] * 3, [])


def test_reused_version_stays_on_its_node_and_gets_one_warning(node, saved):
    rows, code, (warning,) = replay(node, saved([introduces({"role": role}) for role in "aabc"]))
    assert (outcomes_in(rows), code) == ([FRESH, SHARED, SHARED, SHARED], 0)
    assert "frame 3" in warning
    assert "--fresh" in warning


def test_late_copy_of_an_overwritten_value_is_ordinary_gossip(node, saved):
    newer = introduces({"role": "b"})
    newer.delta[1].version = 2
    assert replay(node, saved([newer, introduces(ROLE)]))[1:] == (0, [])


def test_cases_without_their_comments_get_a_warning(node, corpus, saved):
    (warning,) = replay(node, saved(rdpcap(str(corpus[0])), wrpcap), "--fresh").errors
    assert "have lost the comments" in warning


def test_cases_whose_times_are_all_the_same_get_a_warning(node, corpus, tmp_path):
    output_of("replay", "--topspeed", "-w", tmp_path / "at once", corpus[0])
    (warning,) = replay(node, tmp_path / "at once", "--fresh").errors
    assert "their times don't show where each case begins" in warning


def comments_in(path):
    with CaptureFile(path) as capture:
        return [comment_of([frame]) for frame in capture]


@pytest.mark.parametrize("options", [[], ["--keep-headers"]])
def test_saving_keeps_comments_and_notes_a_rewrite_once(node, saved, tmp_path, options):
    capture = saved(with_comments("a message=1/2", "a message=2/2", "x" * 65535))
    for name, protocol in (("same", "0"), ("once", "1"), ("twice", "0")):
        output_of("replay", "-w", tmp_path / name, "--protocol", protocol, *options, capture)
        capture = tmp_path / name
    assert comments_in(tmp_path / "same") == ["a message=1/2", "a message=2/2", "x" * 65535]
    assert comments_in(capture)[:2] == ["a message=1/2 (rewritten)", "a message=2/2 (rewritten)"]
    assert outcomes_in(replay(node, capture, "--fresh").rows) == [FRESH, SHARED, FRESH]


def test_rewritten_mutation_is_still_one(node, saved):
    cases = picked(introduces(ROLE), r"delta\[1\]\.value ")[:2]
    for case in cases:
        case.time, case.comment = 1_800_000_000, case.comment + b" (rewritten)"
    assert outcomes_in(replay(node, saved(cases)).rows) == [FRESH, FRESH]


def test_old_datagram_from_a_pipe_is_not_taken_for_an_echo(node, saved, monkeypatch):
    monkeypatch.setattr("scapy_chitchat.replay.results.outcomes.OutcomeChannel.is_echo", lambda *_: True)
    old, new = with_comments("old", "new")
    new.time += 3600
    result = run("replay", "--each", "--cluster-id", "demo", "--spawn", node, "-", stdin=saved([old, new]).read_bytes())
    assert [line.split()[-1] for line in result.stdout.splitlines()] == ["old"]


# --- who is to blame ---


def test_stop_is_only_certain_if_the_node_has_had_no_other_case(node, saved):
    first, second = introduces(ROLE, comment=b"a message=1/2"), crash()
    second.comment = b"a message=2/2"
    rows, _, errors = replay(node, saved([first, second, crash(), introduces(ROLE), crash()]))
    assert [("incomplete" in row) for row in rows if row["outcome"] == "stopped"] == [False, False, True]
    assert "--fresh" in rows[-1]["incomplete"]
    assert "at or before frame 2 and 2 more" in errors[0]


# --- the log and the process ---


def test_script_that_reopens_standard_error_cannot_hide_a_panic(peer, saved, tmp_path):
    node = script(tmp_path, 'seq 1000 >/dev/stderr\nexec "$@"') + f"{peer.with_name('job-runner')} --listen {{listen}}"
    rows, code, _ = replay(node, saved([introduces({"api_addr": "?"})]), cluster_id="jobs")
    assert "invalid api_addr" in rows[0]["cause"]
    assert code == 1


@needs_programs("flock", "setsid")
def test_next_node_only_starts_once_even_a_detached_helper_is_gone(node, saved, tmp_path):
    locks = 'exec 9>lock; flock -n 9 || { echo "it is locked"; exit 1; }\n(setsid sleep 60 &)\nexec "$@"'
    rows, code, errors = replay(script(tmp_path, locks) + node, saved(with_comments(*"abcd")), "--fresh")
    assert (len(rows), code, errors) == (4, 0, [])


@pytest.mark.long
@pytest.mark.parametrize("seed", range(8))
def test_sigkill_at_a_random_moment_leaves_no_node_running(peer, tmp_path, seed):
    """job-runner doesn't exit by itself if its input is closed."""
    node = script(tmp_path, 'echo $$ >>pids\n"$@" &\necho $! >>pids\nwait')
    node += f"{peer.with_name('job-runner')} --listen {{listen}}"
    wrpcapng(str(tmp_path / "sweep"), picked(introduces(ROLE), r"delta\[1\]\.value "))
    words = ["replay", "--each", "--loop", "0", "--cluster-id", "jobs", "--spawn", node, tmp_path / "sweep"]
    with subprocess.Popen([*COMMAND, *words], stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        time.sleep(random.Random(seed).random() / 10)
        process.kill()
    wait_until(lambda: not any(map(is_running, (tmp_path / "pids").read_text().split())))


# --- without --each ---


@pytest.mark.parametrize(
    ("address", "code", "expected"), [("127.0.0.1:1", 0, "verified "), ("?", 1, "invalid api_addr")]
)
def test_spawn_without_each_runs_the_node_once_and_fails_on_a_panic(peer, saved, address, code, expected):
    node = f"{peer.with_name('job-runner')} --listen {{listen}}"
    capture = saved([introduces({"api_addr": address})])
    result = run("replay", "--verify", "-v", "--cluster-id", "jobs", "--spawn", node, capture)
    assert expected in result.stdout + result.stderr
    assert "no effect" not in result.stderr
    assert result.returncode == code


def test_panic_fails_a_plain_replay_although_the_node_has_everything(node, tmp_path):
    subprocess.run(["mkfifo", tmp_path / "ask"], check=True)
    panics = script(tmp_path, '(read line <ask; echo "panicked at src/b.rs:3:1:"; echo boom; : >done) &\nexec "$@"')
    with NodeUnderTest(panics + node, cluster_id="demo") as started:
        (tmp_path / "ask").write_text("now\n")
        wait_until((tmp_path / "done").exists)
        result = replay_captures([introduces(ROLE)], started, cluster_id="demo")
    assert (result.failures, result.verified) == (["the node stopped: panicked: boom (src/b.rs:3)"], False)


def test_ctrl_c_does_not_hide_a_panic_in_a_plain_replay(node, saved, tmp_path):
    subprocess.run(["mkfifo", tmp_path / "ask"], check=True)
    panics = script(tmp_path, '(read line <ask; echo "panicked at src/b.rs:3:1:"; echo boom; : >done) &\nexec "$@"')
    words = ["replay", "-v", "--loop", "0", "--rate", "50", "--cluster-id", "demo", "--spawn", panics + node]
    command = [*COMMAND, *words, saved([introduces(ROLE)])]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        process.stdout.readline()
        (tmp_path / "ask").write_text("now\n")
        wait_until((tmp_path / "done").exists)
        process.send_signal(signal.SIGINT)
        assert "the node stopped: panicked: boom" in process.communicate()[1]


def test_summary_quotes_the_end_of_a_log_that_only_we_can_see(node, saved, tmp_path):
    pid = tmp_path / "pid"
    logs = script(tmp_path, 'echo $$ >pid; seq 5; printf "disk \\033[2J full\\n"\nexec "$@" >/dev/null')

    def packets():
        yield introduces(ROLE)
        yield introduces(ROLE)
        os.kill(int(pid.read_text()), signal.SIGSTOP)

    with NodeUnderTest(logs + node, cluster_id="demo") as started:
        result = replay_captures(packets(), started, cluster_id="demo", verify=False)
    assert r'stopped answering during the replay: its log ends with "4 | 5 | disk \x1b[2J full"' in result.failures[0]
