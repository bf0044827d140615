# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a replay never passes after its node has crashed, in whichever phase that happens."""

import os
import random
import re
import signal
import socket

import pytest

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest, probe, replay_captures
from scapy_chitchat.node.cluster_guard import ClusterGuard
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import run
from tests.support.peers import running_nodes
from tests.support.releases import NEWEST
from tests.support.spawning import DAVE, NO_ROUNDS, framed, introduces, is_running, picked, plain_node, script
from tests.support.systems import needs_linux
from tests.support.waiting import wait_until, wait_until_contains

pytestmark = [pytest.mark.usefixtures("private_network"), needs_linux("/proc")]


@pytest.fixture
def job_runner(peer):
    return lambda interval: f"{peer.with_name('job-runner')} --interval {interval} --listen {{listen}}"


def becomes_live(keys, name="dave"):
    """Return one case, in which a member gets these keys, and enough heartbeats to be live after the next round."""
    member = DAVE | {"node_id": name}
    first = introduces(keys)
    first.digest[0].node_id = first.delta[0].node_id = name
    digests = [[NodeDigest(**member, heartbeat=heartbeat)] for heartbeat in (2, 3, 4)]
    packets = [first, *(framed(ChitchatSyn(cluster_id="jobs", digest=digest)) for digest in digests)]
    for number, packet in enumerate(packets, 1):
        packet.comment = f"{name} message={number}/4".encode()
    return packets


FATAL_ONCE_LIVE = {"role": "a", "slots": "0"}


# --- the last gossip round ---


@pytest.mark.parametrize("options", [["--asap"], ["--asap", "--verify"], ["--each"]], ids=" ".join)
@pytest.mark.parametrize("cluster", [[], ["--cluster-id", "jobs"]], ids=["learned", "given"])
def test_fast_replay_fails_if_the_node_panics_in_its_next_round(job_runner, saved, options, cluster):
    capture = saved([framed(ChitchatSyn(cluster_id="jobs")), *becomes_live(FATAL_ONCE_LIVE)])
    result = run("replay", *options, *cluster, "--spawn", job_runner(1500), capture)
    assert "divide by zero" in result.stderr
    assert "verified " not in result.stdout
    assert result.returncode == 1


def heartbeats(*members):
    """Return Syns that make members without keys live, which is fatal to job-runner."""
    digests = [[NodeDigest(**member, heartbeat=heartbeat) for member in members] for heartbeat in range(1, 5)]
    return [framed(ChitchatSyn(cluster_id="jobs", digest=digest)) for digest in digests]


def test_allow_remote_does_not_skip_the_round(job_runner, saved):
    assert (
        run("replay", "--asap", "--allow-remote", "--spawn", job_runner(1500), saved(heartbeats(DAVE))).returncode == 1
    )


def test_member_with_the_nodes_address_is_not_taken_for_the_node(job_runner, saved):
    capture = saved(heartbeats(DAVE | {"port": 7290, "generation_id": 2**63}))
    assert run("replay", "--asap", "--to", "127.0.0.1:7290", "--spawn", job_runner(1500), capture).returncode == 1


def test_round_does_not_apply_the_fixtures_own_peer_check(peer, monkeypatch):
    with NodeUnderTest(plain_node(peer), cluster_id="demo") as node:
        monkeypatch.setattr("scapy_chitchat.fuzz.targets.prober.why_node_is_unsafe", lambda *_: "a remote peer")
        assert replay_captures([introduces({"role": "a"})], node, allow_remote=True).ok


@pytest.mark.long
def test_member_that_the_live_test_leaves_out_still_gets_its_round(job_runner):
    packets = [*picked(introduces({"role": "a"}), r"delta\[1\]\.value ")[:1], *heartbeats(DAVE | {"node_id": "erin"})]
    for packet in packets:
        packet.time = packets[0].time
    with NodeUnderTest(job_runner(1000), cluster_id="jobs") as node:
        assert "job-runner.rs:104" in replay_captures(packets, node, each=True).failures[0]


@pytest.mark.long
def test_a_peers_messages_do_not_pass_for_the_last_round(job_runner, saved):
    settings = {"version": NEWEST, "node_id": "peer", "cluster_id": "jobs", "listen": "127.0.0.1:7291", "interval": 20}
    with running_nodes(settings | {"seeds": ["127.0.0.1:7290"]}):
        options = "--asap", "--cluster-id", "jobs", "--to", "127.0.0.1:7290"
        result = run("replay", *options, "--spawn", job_runner(2000), saved(becomes_live(FATAL_ONCE_LIVE)))
    assert "the node stopped after the last message" in result.stderr


@pytest.mark.parametrize("fresh", [False, True])
def test_node_under_test_works_again_after_a_fatal_last_case(job_runner, fresh):
    with NodeUnderTest(job_runner(1000), cluster_id="jobs") as node:
        assert not replay_captures(becomes_live(FATAL_ONCE_LIVE), node, each=True, fresh=fresh).ok
        assert len(probe(node.address, "jobs").members) == 1


def test_case_that_has_not_had_its_round_is_not_restored(job_runner):
    crash = introduces({"api_addr": "?"})
    packets = [crash, *picked(introduces({"role": "a"}), r"delta\[1\]\.value ")[:1], *heartbeats(DAVE)]
    for packet in packets[2:]:
        packet.time = packets[1].time
    with NodeUnderTest(job_runner(100), cluster_id="jobs") as node:
        assert not replay_captures(packets, node, each=True).ok
        assert len(probe(node.address, "jobs").members) == 1


def test_node_that_wakes_up_late_still_has_its_round(job_runner, monkeypatch):
    monkeypatch.setattr(ClusterGuard, "_ask", lambda guard, _: guard._note_silence())
    with NodeUnderTest(job_runner(1500), cluster_id="jobs") as node:
        result = replay_captures(heartbeats(DAVE), node, asap=True, verify=False, allow_remote=True)
    assert "job-runner.rs:104" in result.failures[0]


def test_node_without_rounds_gets_a_note_that_is_not_raised(peer, monkeypatch, recwarn):
    monkeypatch.setattr("scapy_chitchat.fuzz.oracles.delayed_failures.LONGEST_ROUND", 0.2)
    with NodeUnderTest(plain_node(peer, NO_ROUNDS), cluster_id="demo") as node:
        result = replay_captures([introduces({"role": "a"})], node)
    (note,) = result.warnings
    assert note.startswith("no gossip round")
    assert (result.verified, list(recwarn)) == (True, [])


# --- closing a NodeUnderTest ---


def test_closing_warns_of_a_panic_that_nothing_has_reported(job_runner, tmp_path):
    node = NodeUnderTest(script(tmp_path, '"$@" 2>&1 | tee log') + job_runner(100), cluster_id="jobs")
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        host, port = node.address.split(":")
        udp.sendto(bytes(introduces({"api_addr": "?"})[Chitchat]), (host, int(port)))
        wait_until_contains((tmp_path / "log").read_text, "invalid api_addr")
    with pytest.warns(UserWarning, match="stopped during the test: panicked: invalid api_addr"), node:
        pass


def test_closing_warns_of_a_kill_without_failing(job_runner, tmp_path):
    node = NodeUnderTest(script(tmp_path, 'echo $$ >pid\nexec "$@"') + job_runner(100), cluster_id="jobs")
    pid = int((tmp_path / "pid").read_text())
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: not is_running(pid) and len(os.listdir(f"/proc/{pid}/task")) == 1)
    with pytest.warns(UserWarning, match="SIGKILL"), node:
        pass


@pytest.mark.parametrize("each", [False, True])
def test_closing_does_not_repeat_what_a_replay_has_reported(job_runner, recwarn, each):
    with NodeUnderTest(job_runner(100), cluster_id="jobs") as node:
        assert not replay_captures([introduces({"api_addr": "?"})], node, each=each).ok
    assert list(recwarn) == []


# --- random stops ---

BUGS = {
    "src/bin/job-runner.rs:79": {"role": "a", "api_addr": "?"},  # these two as soon as the key is stored
    "src/bin/job-runner.rs:91": {"role": "a", "build": "x"},
    "src/bin/job-runner.rs:104": {"zone": "a"},  # these two once the member is live
    "src/bin/job-runner.rs:106": FATAL_ONCE_LIVE,
}
AT_START = "src/start.rs:1"
ON_A_TIMER = "src/timer.rs:1"


@pytest.mark.parametrize("seed", [*range(4), *(pytest.param(seed, marks=pytest.mark.long) for seed in range(4, 60))])
def test_replay_fails_exactly_if_the_nodes_own_log_has_an_unknown_panic(job_runner, saved, tmp_path, seed):
    generator = random.Random(seed)
    mode = [["--asap"], ["--each"], ["--each", "--fresh"], ["--each", "--fresh"]][seed % 4]
    known = [place for place in (*BUGS, AT_START, ON_A_TIMER) if "--each" in mode and generator.random() < 0.6]
    packets = []
    for name in generator.sample(["adam", "dave", "zoe"], generator.randint(1, 3)):
        case = becomes_live(generator.choice([*BUGS.values(), {"role": "a"}]), name)
        packets += case[:1] if "--fresh" in mode else case
    # The timer's panic comes long after one message, and long before the end of a live test.
    has_timer = "--fresh" in mode and generator.random() < 0.2
    node = script(
        tmp_path,
        f"""panic() {{ printf 'panicked at %s:1:\\nboom\\n' "$1" | tee -a log; }}
        echo >>starts
        [ $(wc -l <starts) != {generator.randint(1, 12)} ] || panic {AT_START}
        {f"(sleep 0.8; panic {ON_A_TIMER}) &" if has_timer else ""}
        "$@" 2>&1 | tee -a log""",
    )
    (tmp_path / "known").write_text("\n".join(known))
    options = ["--known", tmp_path / "known"] if known else []
    result = run("replay", *mode, *options, "--cluster-id", "jobs", "--spawn", node + job_runner(300), saved(packets))
    unknown = set(re.findall(r"src/[\w/-]+\.rs:\d+", (tmp_path / "log").read_text())) - set(known)
    assert result.returncode == bool(unknown), (unknown, result.stderr)
    assert not unknown or any(place in result.stderr for place in unknown)
