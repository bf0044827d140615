# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``replay --each --spawn``, and ``replay_captures`` with a ``NodeUnderTest``, against real nodes."""

import multiprocessing
import signal
import subprocess
import time

import pytest
from scapy.utils import wrpcap, wrpcapng

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest, probe, read_messages, replay_captures
from scapy_chitchat.fuzz import mutations
from scapy_chitchat.replay.results.changes import Comparison
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import COMMAND, run
from tests.support.peers import running_nodes
from tests.support.releases import NEWEST
from tests.support.spawning import (
    DAVE,
    NO_ROUNDS,
    framed,
    introduces,
    is_running,
    outcomes_in,
    plain_node,
    replay,
    script,
)
from tests.support.systems import needs_linux
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.usefixtures("private_network", "no_closing_check"), needs_linux("/proc")]


@pytest.fixture
def node_command(peer):
    return plain_node(peer, NO_ROUNDS)


def sets(key="role", value="leader", comment=None):
    return introduces({key: value}, comment=comment)


def mutations_of(field, packet):
    return [case for case in mutations(packet) if case.comment.startswith(f"{field} = ".encode())]


# --- restarts ---


def test_crash_is_reported_with_its_panic_and_the_replay_carries_on(node_command, saved):
    rows, code, errors = replay(node_command, saved([sets(), sets(), crash(), sets()]))
    assert outcomes_in(rows) == ["stored", "answered", "stopped", "stored"]
    assert ["listener.rs" in row.get("cause", "") for row in rows] == [False, False, True, False]
    assert (code, errors[1:]) == (1, ["1 message stopped the node"])


def crash():
    packet = sets(key="é")
    packet.delta[1].version = 9
    return packet


def test_verify_works_if_the_node_was_never_restarted(node_command, saved):
    result = run("replay", "--each", "--verify", "--cluster-id", "demo", "--spawn", node_command, saved([sets()]))
    assert "verified " in result.stderr
    assert result.returncode == 0


@pytest.mark.parametrize("write", [wrpcapng, wrpcap])
def test_each_mutation_gets_a_fresh_node_without_being_asked(node_command, saved, write):
    cases = mutations_of("delta[1].key", sets())[:5]
    rows, code, _ = replay(node_command, saved(cases, write))
    assert (outcomes_in(rows), code) == (["stored"] * 3 + ["stopped", "stored"], 1)


def test_mutation_is_recognized_by_its_comment_too(node_command, saved):
    cases = mutations_of("delta[1].value", sets())[:3]
    for case in cases:
        case.time = 1_800_000_000
    rows, code, errors = replay(node_command, saved(cases), "--verify")
    assert (outcomes_in(rows), code) == (["stored"] * 3, 0)
    assert errors == ["nothing was verified, because the node was restarted for each mutation"]


def test_sweep_of_syns_from_another_cluster_fails(node_command, saved):
    cases = mutations_of(
        "digest[0].heartbeat", Chitchat() / ChitchatSyn(cluster_id="other", digest=[NodeDigest(**DAVE)])
    )
    result = run("replay", "--each", "--spawn", node_command, saved(cases))
    assert "is in another cluster" in result.stderr
    assert result.returncode == 1


def test_fresh_only_shares_a_node_among_the_messages_of_one_case(node_command, saved):
    comments = [b"a message=1/2", b"a message=2/2", b"b message=2/2", None, None]
    rows, _, _ = replay(node_command, saved([sets(comment=comment) for comment in comments]), "--fresh")
    assert outcomes_in(rows) == ["stored", "answered", "stored", "stored", "stored"]


@pytest.fixture
def panicking(node_command, tmp_path):
    """A node, and a function that makes it log a panic and carry on."""
    logs_panic = script(tmp_path, '(read line <ask; echo "panicked at /a-1.0/src/b.rs:3:1:"; : >done) &\nexec "$@"')
    subprocess.run(["mkfifo", tmp_path / "ask"], check=True)

    def panic():
        (tmp_path / "ask").write_text("now\n")
        wait_until((tmp_path / "done").exists)

    with NodeUnderTest(logs_panic + node_command, cluster_id="demo") as node:
        yield node, panic


def test_panic_counts_although_the_node_still_answers(panicking, monkeypatch):
    node, panic = panicking
    changes = Comparison.changes
    monkeypatch.setattr(Comparison, "changes", lambda *arguments, **options: panic() or changes(*arguments, **options))
    (outcome,) = replay_captures([sets()], node, cluster_id="demo", each=True).outcomes
    assert outcome.outcome == "stopped"
    assert "src/b.rs:3" in outcome.cause


def test_crash_between_two_messages_is_not_blamed_on_the_second(panicking):
    node, panic = panicking

    def packets():
        yield sets()
        panic()
        yield sets()

    result = replay_captures(packets(), node, cluster_id="demo", each=True)
    assert [outcome.outcome for outcome in result.outcomes] == ["stored", "stored"]
    (failure,) = result.failures
    assert failure.startswith("the node stopped some time after frame 1: panicked")


def test_sweep_finds_a_bug_of_the_application(peer):
    cases = mutations_of("delta[1].value", sets("api_addr", "127.0.0.1:8080"))[:2]
    with NodeUnderTest(f"{peer.with_name('job-runner')} --listen {{listen}}", cluster_id="jobs") as node:
        result = replay_captures(cases, node, each=True)
        assert len(probe(node.address, "jobs").members) == 1  # it has been restarted after the last crash too
    assert not result.ok
    assert all("invalid api_addr" in outcome.cause and "job-runner.rs" in outcome.cause for outcome in result.outcomes)
    assert [outcome.comment for outcome in result.outcomes] == [case.comment.decode() for case in cases]


def test_mutations_on_a_node_that_we_did_not_start_get_a_warning(peer, saved):
    capture = saved(mutations_of("delta[1].value", sets()))
    with running_nodes(
        {"version": NEWEST, "node_id": "dut", "cluster_id": "demo", "listen": "127.0.0.1:7290"}
    ) as nodes:
        nodes.wait_for_first_round("dut")
        for option in ("--each", "--asap"):
            result = run("replay", "--to", "127.0.0.1:7290", "--cluster-id", "demo", option, capture)
            assert result.stderr.count("--spawn") == 1
        with pytest.warns(UserWarning, match="shared one node"):
            replay_captures(capture, "127.0.0.1:7290", cluster_id="demo", each=True)


def test_own_packets_need_no_cluster_id_for_a_node_under_test(node_command):
    packets = [sets(value="a"), sets(value="b")]
    with NodeUnderTest(node_command, cluster_id="demo") as node:
        result = replay_captures(packets, node, each=True, fresh=True)
    assert [[op.value for op in outcome.keys] for outcome in result.outcomes] == [["a"], ["b"]]


@pytest.mark.long
@pytest.mark.parametrize("name", ["KILL", "STOP"])
def test_rate_gives_each_fresh_node_its_time_however_long_it_takes_to_start(node_command, saved, tmp_path, name):
    stops_later = script(tmp_path, f'sleep 2; (sleep 1; kill -{name} $$) &\nexec "$@"')
    capture = saved(mutations_of("delta[1].value", sets())[:3])
    _, code, errors = replay(stops_later + node_command, capture, "--rate", "0.5")
    assert [error.partition(":")[0] for error in errors] == [
        f"the node stopped some time after frame {frame}" for frame in (1, 2, 3)
    ]
    assert code == 1


# --- what a sweep hasn't tested ---


def test_fill_gaps_is_refused_for_mutations(node_command, saved):
    rows, code, errors = replay(
        node_command, saved(mutations_of("delta[1].key", introduces({"role": "a"}, after=17))), "--fill-gaps"
    )
    assert (rows, code) == ([], 1)
    assert "cannot be used with mutations" in errors[0]


def test_panic_during_the_start_fails_the_replay_unless_it_is_known(node_command, saved, tmp_path):
    node = script(tmp_path, 'echo "panicked at src/watcher.rs:3:1:"; echo boom\nexec "$@"') + node_command
    line = "while the node was starting: panicked: boom (src/watcher.rs:3)"
    capture = saved([sets(), sets()])
    assert replay(node, capture, "--fresh")[1:] == (1, [line])
    (tmp_path / "known").write_text("src/watcher.rs:3\n")
    assert replay(node, capture, "--known", tmp_path / "known")[1:] == (0, [f"known: {line}"])


# --- comments ---


@pytest.mark.parametrize("comment", [5, ["a"], {"a": 1}])
def test_comment_that_is_not_text_is_ignored(comment):
    assert len(list(read_messages([sets(comment=comment)]))) == 1


def test_comment_stays_text_and_says_if_the_message_was_rewritten(node_command, saved):
    packets = [sets(comment=b"two\nlines \x1b[31m \xff"), framed(ChitchatSyn(cluster_id="x"), b"other"), sets()]
    result = run("replay", "--each", "--cluster-id", "demo", "--spawn", node_command, saved(packets))
    comments = [line.partition("  # ")[2] for line in result.stdout.splitlines()]
    assert comments == ["two\\nlines \\x1b[31m \ufffd", "other (rewritten)", ""]


# --- failures ---


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("no-such-program {listen}", "No such file or directory"),
        ("sh -c 'echo bad config; exit 3' {listen}", "exit code 3: bad config"),
        ("true && node {listen}", "not run by a shell"),
    ],
)
def test_command_that_does_not_start_gets_one_sentence(saved, command, expected):
    result = run("replay", "--each", "--spawn", command, saved([sets()]))
    (error,) = result.stderr.splitlines()
    assert expected in error
    assert result.returncode == 1


def test_port_that_is_taken_gets_one_sentence_and_no_message(node_command, saved, udp_receiver):
    result = run(
        "replay", "--each", "--spawn", node_command, "--to", "{}:{}".format(*udp_receiver.address), saved([sets()])
    )
    (error,) = result.stderr.splitlines()
    assert "another process is listening" in error
    assert (result.returncode, udp_receiver.received()) == (1, [])


def test_node_that_does_not_survive_its_restart_ends_the_replay_with_its_last_words(node_command, saved, tmp_path):
    starts_once = script(tmp_path, '[ -e started ] && { echo "database is locked"; exit 4; }\n: >started\nexec "$@"')
    rows, code, errors = replay(starts_once + node_command, saved([crash(), sets()]))
    assert (outcomes_in(rows), code) == (["stopped"], 1)
    assert errors[0] == "the node exited before it answered, with exit code 4: database is locked"
    assert errors[2:] == ["1 message stopped the node"]


def test_peers_are_checked_after_each_start(node_command, saved, monkeypatch):
    verdicts = iter(["", "the second node has a remote peer"])
    monkeypatch.setattr("scapy_chitchat.replay.safety.node_checks.why_node_is_unsafe", lambda *_: next(verdicts))
    rows, code, errors = replay(node_command, saved([sets(), sets()]), "--fresh")
    assert (len(rows), code, errors) == (1, 1, ["the second node has a remote peer"])


def test_peer_that_a_node_gains_after_its_start_ends_the_replay(node_command, saved, monkeypatch):
    verdicts = iter(["", "the first node now has a remote peer"])
    monkeypatch.setattr("scapy_chitchat.replay.safety.node_checks.why_node_is_unsafe", lambda *_: next(verdicts))
    monkeypatch.setattr("scapy_chitchat.replay.spawned.restarts.addresses_elsewhere", lambda _: {"remote"})
    rows, code, errors = replay(node_command, saved([sets()]))
    assert (len(rows), code, errors) == (1, 1, ["the first node now has a remote peer"])


@pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")
def test_node_under_test_does_not_wait_for_a_forked_child(node_command):
    """The child inherits the pipe to the watchdog."""
    child = multiprocessing.get_context("fork").Process(target=time.sleep, args=(20,))
    with NodeUnderTest(node_command, cluster_id="demo") as node:
        replay_captures([sets()], node, cluster_id="demo", each=True, fresh=True)
        child.start()
    assert child.is_alive()
    child.kill()
    child.join()


@pytest.mark.parametrize(
    "options",
    [
        ["--spawn", "node {listen}", "--fresh"],
        ["--spawn", "node {listen}", "-i", "lo"],
        ["--each", "--spawn", "node"],
        ["--each", "--spawn", "", "--to", "127.0.0.1:7290"],
        ["--each", "--fresh", "--to", "127.0.0.1:7290"],
        ["--each", "--spawn", "node {listen}", "--fresh", "--verify"],
        ["--each", "--spawn", "node {listen}", "--fresh", "--fill-gaps"],
        ["--each", "--spawn", "node {listen}", "-w", "out.pcapng"],
    ],
    ids=" ".join,
)
def test_options_that_cannot_work_are_refused(saved, options):
    assert run("replay", *options, saved([sets()])).returncode == 2


def test_python_refuses_what_cannot_work(node_command):
    with pytest.raises(ValueError, match="fresh needs"):
        replay_captures([sets()], "127.0.0.1:7290", each=True, fresh=True)
    with NodeUnderTest(node_command, cluster_id="demo") as node, pytest.raises(ValueError, match="fill_gaps"):
        replay_captures([sets()], node, each=True, fresh=True, fill_gaps=True)
    with pytest.raises(ValueError, match="inside its with block"):
        replay_captures([sets()], node, each=True)


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP", "SIGKILL"])
def test_no_signal_leaves_a_node_running(node_command, saved, tmp_path, name):
    """The node's input is a FIFO, because it would exit by itself if that was closed."""
    subprocess.run(["mkfifo", tmp_path / "input"], check=True)
    noting_pids = script(tmp_path, 'echo $$ >>pids\nexec "$@" <>input')
    words = [
        "replay",
        "--each",
        "--fresh",
        "--loop",
        "0",
        "--cluster-id",
        "demo",
        "--spawn",
        noting_pids + node_command,
    ]
    with subprocess.Popen(
        [*COMMAND, *words, saved([sets()])], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as process:
        for _ in range(3):
            assert b"stored" in process.stdout.readline()
        process.send_signal(getattr(signal, name))
        process.communicate()
    wait_until(lambda: not any(map(is_running, (tmp_path / "pids").read_text().split())))
