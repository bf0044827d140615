# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the live test that follows ``replay --each --spawn``, against real nodes and applications."""

import re
import signal
import socket
import subprocess
import sys
import threading

import pytest

from scapy_chitchat import Chitchat, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp, decode, probe, replay_captures
from scapy_chitchat.fuzz import mutations
from scapy_chitchat.fuzz.search.live_test_runner import LiveTestRunner
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import COMMAND, run
from tests.support.namespaces import linked_namespaces
from tests.support.peers import running_nodes
from tests.support.private_network import enter_namespace
from tests.support.releases import NEWEST
from tests.support.shard_router import CLUSTER_ID, captured_syn_ack, router_command
from tests.support.spawning import (
    DAVE,
    NO_ROUNDS,
    framed,
    introduces,
    is_running,
    picked,
    plain_node,
    replay,
    script,
)
from tests.support.systems import needs_linux
from tests.support.waiting import TIMEOUT, wait_until

pytestmark = [pytest.mark.usefixtures("private_network"), needs_linux("/proc")]

ROLE = introduces({"role": "worker"})
VALUES = r"delta\[1\]\.value "


@pytest.fixture
def job_runner(peer):
    return f"{peer.with_name('job-runner')} --interval 100 --listen {{listen}}"


@pytest.fixture
def observed_node(peer, tmp_path):
    """A function that returns the command for a node whose application runs some code whenever it looks at its members.

    The code sees ``live`` and ``before``, which map the name of each live member to its keys.
    """

    def command(code):
        (tmp_path / "app.py").write_text(f"""
import json, subprocess, sys, time
node = subprocess.Popen(sys.argv[1:], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
node.stdout.readline()
before = {{}}
def fail():
    node.kill()
    sys.exit("Error: boom")
while True:
    time.sleep(0.05)
    print('{{"op": "state"}}', file=node.stdin, flush=True)
    state = json.loads(node.stdout.readline())
    names = {{member["node_id"] for member in state["live"]}} - {{"dut"}}
    members = [member for member in state["nodes"] if member["node_id"] in names]
    live = {{m["node_id"]: {{key["key"]: key["value"] for key in m["key_values"]}} for m in members}}
    {code}
    before = live
""")
        return f"{sys.executable} {tmp_path / 'app.py'} {plain_node(peer)}"

    return command


# --- a node that survives ---


def test_summary_counts_the_members_that_the_node_itself_saw_live_and_leave(observed_node, saved, tmp_path):
    log = tmp_path / "left"
    node = observed_node(f"print(*before.keys() - live.keys(), file=open({str(log)!r}, 'a'), flush=True)")
    capture = saved([introduces({"rank": rank}, others=["erin"]) for rank in "1233"])
    result = run("replay", "--each", "--fresh", "--cluster-id", "demo", "--spawn", node, capture)
    assert "survived    3 members that became live and went silent\n            they shared nodes" in result.stderr
    assert (result.returncode, len(result.stdout.splitlines())) == (0, 4)
    assert sorted(log.read_text().split()) == ["dave", "dave", "dave-2"]  # the first case has a node to itself


def test_a_members_own_address_never_hears_of_the_other_cases(peer, saved):
    with socket.socket(type=socket.SOCK_DGRAM) as neighbor:
        neighbor.bind(("127.0.0.1", DAVE["port"]))
        assert replay(plain_node(peer), saved(picked(ROLE, VALUES)[:5])).code == 0
        neighbor.sendto(b"end", neighbor.getsockname())
        heard = {entry.node_id for data in iter(lambda: neighbor.recv(65535), b"end") for entry in decode(data).digest}
    assert heard <= {"dave", "dut"}


@pytest.mark.long
def test_names_that_would_overflow_one_digest_get_several_nodes_even_without_a_cluster_id(peer, saved):
    syns = [ChitchatSyn(cluster_id="demo", digest=[NodeDigest(**DAVE | {"node_id": name * 16000})]) for name in "abcde"]
    result = run("replay", "--each", "--fresh", "--spawn", plain_node(peer), saved(list(map(framed, syns))))
    assert "survived    5 members" in result.stderr
    assert result.returncode == 0


def test_node_under_test_ends_up_with_only_the_last_case(peer):
    with NodeUnderTest(plain_node(peer), cluster_id="demo") as node:
        assert replay_captures([introduces({"rank": rank}) for rank in "12"], node, each=True, fresh=True).ok
        members = {member.node_id: member for member in probe(node.address, "demo").members}
    assert members.keys() == {"dave", "dut"}
    assert [key.value for key in members["dave"].keys] == ["2"]


@pytest.mark.long
def test_sweep_of_a_correct_application_passes_with_the_crates_bugs_accepted(peer):
    with NodeUnderTest(router_command(peer), cluster_id=CLUSTER_ID) as node:
        result = replay_captures(mutations(captured_syn_ack(peer)), node, each=True, known="crate")
    assert result.failures == []


# --- a node that fails ---


@pytest.mark.long
@pytest.mark.parametrize(
    ("bug", "label", "step"),
    [
        ("weight", "'NaN'", "once its member was live"),
        ("backup", "'router-1'", "once its member was live"),
        ("rack", "", "after its member went silent"),
    ],
)
def test_sweep_of_a_captured_message_names_the_case(peer, saved, bug, label, step):
    cases = picked(captured_syn_ack(peer), rf"delta\[\d\]\.value .*\(key '{bug}'\)")
    rows, code, errors = replay(router_command(peer, bug), saved(cases), cluster_id=CLUSTER_ID)
    found = re.fullmatch(rf"frame (\d+) stopped the node {step}.*: panicked: invalid {bug} .*  # (.*)", errors[0])
    assert found, errors
    assert found[2] == rows[int(found[1]) - 1]["comment"]
    assert label in found[2]
    assert (code, len(rows)) == (1, len(cases))


@pytest.mark.long
def test_handwritten_packets_get_the_same_test(job_runner):
    packets = [introduces({"role": "a", "slots": slots}) for slots in "1402"]
    with NodeUnderTest(job_runner, cluster_id="jobs") as node:
        result = replay_captures(packets, node, each=True, fresh=True)
    assert result.failures[0].startswith("frame 3 stopped the node once its member was live: panicked: attempt to div")
    assert [outcome.outcome for outcome in result.outcomes] == ["stored"] * 4


def test_message_that_is_fatal_without_any_change_is_not_just_blamed_on_a_mutation(job_runner, saved):
    _, code, errors = replay(job_runner, saved(picked(introduces({"zone": "a"}), VALUES)[:4]), cluster_id="jobs")
    assert errors[1].startswith("your message may crash the node without any change")
    assert code == 1


def test_harmless_change_is_not_blamed_for_another_member_of_the_message(job_runner, saved):
    packet = introduces({"role": "a", "zone": "b"}, others=["erin"])
    packet.delta += [NodeOp(**DAVE | {"node_id": "erin"}), KeyValueOp(key="zone", value="c", version=1)]  # no role
    _, _, errors = replay(job_runner, saved(picked(packet, r"delta\[2\]\.value ")[:4]), cluster_id="jobs")
    assert errors[1].startswith("your message may crash the node without any change")


def test_node_that_fails_by_itself_gets_no_frame_blamed(job_runner, saved, tmp_path):
    node = script(tmp_path, '(sleep 1; echo "panicked at src/db.rs:1:1:"; echo timeout) &\nexec "$@"') + job_runner
    _, code, errors = replay(node, saved([ROLE]), "--fresh", cluster_id="jobs")
    assert (code, errors) == (1, ["the node also fails when it's left alone: panicked: timeout (src/db.rs:1)"])


@pytest.mark.parametrize("shares_node", [True, False])
def test_known_cause_does_not_keep_an_unknown_one_from_being_reported(job_runner, saved, tmp_path, shares_node):
    """dave has no role, which is known. adam divides by zero, either first on the same node, or on a later one."""
    adam = introduces({"role": "a", "slots": "0"})
    adam.digest[0].node_id = adam.delta[0].node_id = "adam"
    (tmp_path / "known").write_text("src/bin/job-runner.rs:104\n")
    closest = introduces({"role": "a", "slots": "1", "c": ""})
    capture = saved([introduces({"a": "", "b": ""}), adam, *[closest] * shares_node])
    _, code, errors = replay(job_runner, capture, "--fresh", "--known", tmp_path / "known", cluster_id="jobs")
    assert errors[1].startswith("frame 2 stopped the node once its member was live: panicked: attempt to divide")
    assert code == 1


@pytest.mark.long
def test_failure_that_takes_two_members_is_not_blamed_on_one(observed_node, saved):
    node = observed_node("len(live) > 1 and fail()")
    _, code, errors = replay(node, saved([introduces({"rank": rank}) for rank in "123"]), "--fresh")
    assert errors[0].startswith("the node stopped during the live test, and no single case")
    assert code == 1


def test_known_cause_fails_a_sweep_if_it_hides_other_cases(job_runner, saved, tmp_path):
    (tmp_path / "known").write_text("src/bin/job-runner.rs:*\n")
    cases = picked(introduces({"zone": "a"}), VALUES)
    _, code, errors = replay(job_runner, saved(cases[:2]), "--known", tmp_path / "known", cluster_id="jobs")
    assert errors[-1].startswith("a known cause cut part of the live test short")
    assert code == 1
    _, code, (warning,) = replay(job_runner, saved(cases[:1]), "--known", tmp_path / "known", cluster_id="jobs")
    assert warning.startswith("known: frame 1 stopped the node once its member was live")
    assert code == 0


def test_time_limit_during_the_control_does_not_fail_a_known_case(job_runner, monkeypatch):
    monkeypatch.setattr("scapy_chitchat.fuzz.search.live_test_runner.HEADROOM", 60)
    cases = picked(introduces({"zone": "a"}), VALUES)[:1]
    with NodeUnderTest(job_runner, cluster_id="jobs") as node:
        assert replay_captures(cases, node, each=True, known="src/bin/job-runner.rs:104", seconds=3).ok


def test_members_that_the_node_does_not_take_fail_the_test(peer, saved, monkeypatch):
    monkeypatch.setattr("scapy_chitchat.fuzz.targets.target.Target.play", lambda *_: None)
    _, code, errors = replay(plain_node(peer), saved([ROLE]), "--fresh")
    assert errors == ["the node ignored the keys or the heartbeats of 1 member in the live test"]
    assert code == 1


# --- what the user's choices leave untested ---


def test_node_without_gossip_rounds_gets_a_warning(peer, monkeypatch):
    monkeypatch.setattr("scapy_chitchat.fuzz.oracles.delayed_failures.LONGEST_ROUND", 0.2)
    node = NodeUnderTest(plain_node(peer, NO_ROUNDS), cluster_id="demo")
    with node, pytest.warns(UserWarning, match="had no gossip round"):
        assert replay_captures([ROLE], node, each=True, fresh=True).ok


def test_a_peers_messages_do_not_pass_for_rounds_and_its_leftovers_get_a_warning(peer, saved):
    settings = {"version": NEWEST, "node_id": "peer", "cluster_id": "demo", "listen": "127.0.0.1:7291", "interval": 50}
    capture = saved([introduces({"rank": "1"}, others=others) for others in (["erin"], [])])
    with running_nodes(settings | {"seeds": ["127.0.0.1:7290"]}):
        options = "--fresh", "--rate", "2", "--to", "127.0.0.1:7290"
        _, code, warnings = replay(plain_node(peer, NO_ROUNDS), capture, *options)
    assert [warning.partition(",")[0] for warning in warnings] == [
        "a peer gave the node members from earlier cases",
        "the members never became live",
    ]
    assert code == 0


def test_time_limit_ends_the_live_test_with_a_warning(peer):
    node = NodeUnderTest(plain_node(peer, NO_ROUNDS), cluster_id="demo")
    with node, pytest.warns(UserWarning, match="weren't tested while live, because the replay ended early"):
        assert replay_captures([ROLE], node, each=True, fresh=True, seconds=2).ok


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP", "SIGKILL"])
def test_no_signal_during_the_live_test_leaves_a_node_running(peer, saved, tmp_path, name):
    """The node's input is a FIFO, because it would exit by itself if that was closed."""
    subprocess.run(["mkfifo", tmp_path / "input"], check=True)
    node = script(tmp_path, 'echo $$ >>pids\nexec "$@" <>input') + plain_node(peer, NO_ROUNDS)
    words = ["replay", "--each", "--fresh", "--cluster-id", "demo", "--spawn", node, saved([ROLE])]
    pids = tmp_path / "pids"
    with subprocess.Popen([*COMMAND, *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        wait_until(lambda: pids.exists() and len(pids.read_text().split()) == 2)
        process.send_signal(getattr(signal, name))
        _, errors = process.communicate()
    wait_until(lambda: not any(map(is_running, pids.read_text().split())))
    assert name == "SIGKILL" or "weren't tested while live" in errors


# --- safety ---


@pytest.mark.usefixtures("namespaces")
def test_peer_on_another_machine_ends_the_live_test(peer, monkeypatch):
    """The node listens on all addresses, and the peer introduces itself once the members are live."""
    is_live = threading.Event()
    count_live = LiveTestRunner._count_live
    monkeypatch.setattr(LiveTestRunner, "_count_live", lambda *arguments: is_live.set() or count_live(*arguments))
    with linked_namespaces(["10.77.0.1/24"], ["10.77.0.2/24"]) as (here, there):
        with enter_namespace(there):
            remote = socket.socket(type=socket.SOCK_DGRAM)
            remote.bind(("10.77.0.2", 7280))
        command = (
            f"sh -c 'exec {peer} node --version {NEWEST} --node-id dut --cluster-id demo --interval 100 "
            "--listen 0.0.0.0:${0##*:} --advertise $0' {listen}"
        )
        with remote, enter_namespace(here), NodeUnderTest(command, cluster_id="demo") as node:
            syn = Chitchat() / ChitchatSyn(cluster_id="demo", digest=[NodeDigest(ip="10.77.0.2", port=7280)])
            port = int(node.address.rpartition(":")[2])
            joining = threading.Thread(
                target=lambda: is_live.wait(TIMEOUT) and remote.sendto(bytes(syn), ("10.77.0.1", port))
            )
            joining.start()
            result = replay_captures([ROLE], node, each=True, fresh=True)
            joining.join()
            members = [member.node_id for member in probe(node.address, "demo").members]
    (failure,) = result.failures
    assert "has a peer on another machine (10.77.0.2:7280)" in failure
    assert members == ["dut"]


def test_cause_that_is_only_known_for_another_key_is_not_called_known(job_runner, saved, tmp_path):
    (tmp_path / "known").write_text('The node panics at src/bin/job-runner.rs:106 (key "role")\n')
    cases = picked(introduces({"role": "a", "slots": "8"}), r"delta\[2\]\.value = '[09]'")
    _, code, errors = replay(job_runner, saved(cases), "--known", tmp_path / "known", cluster_id="jobs")
    assert any("attempt to divide by zero" in line for line in errors)
    assert not any(line.startswith("known") for line in errors)
    assert code == 1


def test_one_fatal_mutation_says_nothing_about_the_unchanged_message(job_runner, saved):
    _, code, errors = replay(job_runner, saved(picked(ROLE, r"delta\[1\]\.key = 'é'")), cluster_id="jobs")
    assert not any("without any change" in line for line in errors)
    assert code == 1


def test_known_cause_on_several_nodes_is_only_traced_to_its_first_case(job_runner, saved, tmp_path):
    (tmp_path / "known").write_text("src/bin/job-runner.rs:104\n")
    cases = picked(introduces({"a": "1", "b": "1"}), r"delta\[\d\]\.value = '[02]'")
    _, _, errors = replay(job_runner, saved(cases), "--known", tmp_path / "known", cluster_id="jobs")
    assert errors[0].startswith("known: frame 1 stopped the node")


def test_entry_for_another_key_does_not_hide_a_panic_that_follows_a_known_one(job_runner, saved, tmp_path):
    entries = 'src/bin/job-runner.rs:106\nThe node panics at src/bin/job-runner.rs:104 (key "slots")\n'
    (tmp_path / "known").write_text(entries)
    message = introduces({"slots": "8", "role": "a"})
    cases = [*picked(message, r"delta\[1\]\.value = '[90]'"), *picked(message, r"delta\[2\] left out")]
    _, code, errors = replay(job_runner, saved(cases), "--known", tmp_path / "known", cluster_id="jobs")
    assert any(line.startswith("frame 3 stopped the node") and "job-runner.rs:104" in line for line in errors)
    assert code == 1
