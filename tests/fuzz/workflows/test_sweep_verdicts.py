# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what makes a sweep pass or fail before its live test: causes, ``--known``, and the evidence for each key."""

import pytest
from scapy.utils import wrpcap, wrpcapng

from scapy_chitchat import ChitchatAck, ChitchatSyn, NodeDigest, replay_captures
from scapy_chitchat.fuzz import mutations
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import run
from tests.support.spawning import DAVE, framed, introduces, outcomes_in, picked, plain_node, replay, script
from tests.support.systems import needs_linux

pytestmark = [pytest.mark.usefixtures("private_network", "no_closing_check"), needs_linux("/proc")]

ROLE = introduces({"role": "worker"})
ADDRESS = introduces({"api_addr": "127.0.0.1:7281"})
CRATE_BUG = r"delta\[1\]\.key = 'é'"


@pytest.fixture
def job_runner(peer):
    return f"{peer.with_name('job-runner')} --listen {{listen}}"


# --- causes ---


def test_summary_has_one_line_per_cause_and_sets_the_crates_bug_apart(job_runner, saved):
    cases = picked(ADDRESS, r"delta\[1\]\.value ")[:3] + picked(ADDRESS, CRATE_BUG)
    _, code, (crate, own, total, _) = replay(job_runner, saved(cases), cluster_id="jobs")
    assert crate.startswith("a bug in chitchat itself, which --known crate accepts: frame 4: panicked")
    assert own.startswith("frame 1 and 2 more: panicked: invalid api_addr")
    assert (code, total) == (1, "4 messages stopped the node")


@pytest.mark.parametrize("option", ["", " --exit-on-panic"])
def test_accepted_stop_passes_even_if_the_node_never_answered(peer, saved, option):
    rows, code, (warning,) = replay(plain_node(peer) + option, saved(picked(ROLE, CRATE_BUG)), "--known", "crate")
    assert (outcomes_in(rows), code) == (["stopped"], 0)
    assert warning.startswith("known: frame 1: panicked")


def test_crate_does_not_accept_the_applications_panic(job_runner):
    cases = picked(ADDRESS, r"delta\[1\]\.value = '' ")
    with NodeUnderTest(job_runner, cluster_id="jobs") as node:
        assert not replay_captures(cases, node, each=True, known="crate").ok
        assert replay_captures(cases, node, each=True, known=["src/bin/job-runner.rs:*"]).ok


@pytest.mark.parametrize(("key", "code"), [("api_addr", 0), ("role", 1)])
def test_known_entry_about_a_key_only_accepts_that_keys_mutations(job_runner, saved, tmp_path, key, code):
    exits = script(tmp_path, '"$@" | { grep -q "invalid api_addr"; kill -KILL 0; }') + job_runner
    (tmp_path / "known").write_text(f'The node ends with signal SIGKILL (key "{key}")\n')
    cases = picked(ADDRESS, r"delta\[1\]\.value = '' ")
    result = replay(exits, saved(cases), "--known", tmp_path / "known", cluster_id="jobs")
    assert (outcomes_in(result.rows), result.code) == (["stopped"], code), result.errors


def test_replay_capture_accepts_what_its_hint_suggests(peer, saved):
    capture = saved([introduces({"é": "x"})])
    with NodeUnderTest(plain_node(peer), cluster_id="demo", findings=capture.parent / "findings") as node:
        assert node.replay_capture(capture, known="crate").cases == 1


def test_known_needs_a_node_that_we_have_started(saved):
    assert run("replay", "--each", "--known", "crate", "--to", "127.0.0.1:7290", saved([ROLE])).returncode == 2
    with pytest.raises(ValueError, match="known needs"):
        replay_captures([ROLE], "127.0.0.1:7290", each=True, known="crate")


def test_verdict_waits_for_a_thread_that_is_still_working_on_the_message(job_runner, saved, tmp_path):
    counts = "i=0; while [ $i -lt 20000 ]; do i=$((i + 1)); done"
    panics = f'{counts}; echo "panicked at src/a.rs:1:1:"; echo late'
    node = script(tmp_path, f'"$@" | while read -r line; do case $line in *:666*) {panics};; esac; done') + job_runner
    packets = [introduces({"api_addr": f"127.0.0.1:{port}"}) for port in (1, 666, 2)]
    rows, _, _ = replay(node, saved(packets), "--fresh", cluster_id="jobs")
    assert outcomes_in(rows) == ["stored", "stopped", "stored"]


@pytest.mark.parametrize(("known", "code"), [("src/bin/job-runner.rs:79", 1), ("src/*", 0)])
def test_known_panic_does_not_hide_another_one_in_the_same_log(job_runner, saved, tmp_path, known, code):
    appends = """while read -r line; do case $line in
        *ERROR*) printf '%s\\npanicked at src/a.rs:1:1:\\nsecond\\n' "$line";; esac; done"""
    node = script(tmp_path, f'"$@" 2>&1 | {appends}') + job_runner
    (tmp_path / "known").write_text(known)
    result = replay(node, saved([introduces({"api_addr": "?"})]), "--known", tmp_path / "known", cluster_id="jobs")
    assert (result.code, "src/a.rs:1" in result.rows[0]["cause"]) == (code, bool(code))


# --- the control ---


def test_sweep_of_a_fatal_message_says_so_once_and_is_abandoned(job_runner, saved):
    cases = list(mutations(introduces({"api_addr": "?"})))
    rows, code, errors = replay(job_runner, saved(cases), cluster_id="jobs")
    assert rows[-1]["comment"].startswith("digest[0].max_version = ")
    assert sum("without any change" in error for error in errors) == 1
    assert code == 1


def test_message_is_not_doubted_once_a_node_has_stored_its_keys(job_runner, saved):
    cases = picked(ADDRESS, r"digest\[0\]\.heartbeat ")[:1] + picked(ADDRESS, r"delta\[1\]\.value = '' ")
    _, _, errors = replay(job_runner, saved(cases), cluster_id="jobs")
    assert errors[1:] == ["1 message stopped the node"]


# --- evidence ---

IGNORED = {"gap": introduces({"role": "a"}, after=17), "Ack": framed(ChitchatAck(delta=ROLE.delta))}


@pytest.mark.parametrize("write", [wrpcapng, wrpcap])
@pytest.mark.parametrize("name", IGNORED)
def test_sweep_fails_if_no_node_stored_its_key(peer, saved, name, write):
    cases = picked(IGNORED[name], r"delta\[1\]\.value ")
    _, code, (failure,) = replay(plain_node(peer), saved(cases[:3], write))
    assert failure.startswith("the sweep didn't test 1 key ('role'), which no node stored")
    assert code == 1
    assert replay(plain_node(peer), saved(cases[:3] + cases[-1:], write))[1:] == (0, [])


@pytest.mark.parametrize("field", ["key", "version", "status"])
def test_any_field_of_a_later_key_needs_the_rebuilt_mutations_and_passes_with_them(peer, saved, field):
    cases = picked(introduces({"a": "1", "b": "2"}, after=17), rf"delta\[2\]\.{field} ")
    as_captured = [case for case in cases if b"SynAck" not in case.comment]
    assert "1 key ('b')" in replay(plain_node(peer), saved(as_captured)).errors[0]
    assert replay(plain_node(peer), saved(cases), "--known", "crate").code == 0


def test_key_that_is_stored_unchanged_is_no_evidence_for_its_mutations(peer, saved):
    packet = introduces({"a": "1", "b": "2"}, after=17)
    cases = picked(packet, r"delta\[1\]\.value ")[:1] + picked(packet, r"delta\[2\]\.value ")[-1:]
    _, code, (failure,) = replay(plain_node(peer), saved(cases))
    assert "1 key ('a')" in failure
    assert code == 1


def test_known_cause_that_stops_every_mutation_is_no_evidence(peer, saved):
    cases = picked(introduces({"a": "1", "b": "2", "é": "3"}), r"delta\[[12]\]\.value = '' ")
    _, code, errors = replay(plain_node(peer), saved(cases), "--known", "crate")
    assert errors[-1].startswith("the sweep didn't test 2 keys ('a', 'b'), because a known cause stopped the node")
    assert code == 1


def test_sweep_that_mutates_no_key_can_pass(peer, saved):
    assert replay(plain_node(peer), saved(picked(IGNORED["gap"], r"digest\[0\]\.heartbeat ")))[1:] == (0, [])


def test_key_that_has_only_had_one_value_is_just_a_warning_without_labels(peer, saved):
    cases = picked(ROLE, r"delta\[0\]\.from_version_excluded ")
    _, code, (warning,) = replay(plain_node(peer), saved(cases, wrpcap))
    assert (code, warning[:27]) == (0, "the sweep didn't test 1 key")


def test_limit_turns_untested_keys_into_a_warning(peer, saved):
    _, code, warnings = replay(plain_node(peer), saved(picked(IGNORED["Ack"], r"delta\[1\]\.value ")), "--limit", "2")
    assert [warning[:23] for warning in warnings] == ["the sweep was cut short", "the sweep didn't test 1"]
    assert code == 0


@pytest.mark.long
@pytest.mark.parametrize("write", [wrpcapng, wrpcap])
@pytest.mark.parametrize("packet", [introduces(dict.fromkeys(["a", "b:1", "b:2", "b:3"], "x"), after=9), ROLE])
def test_whole_sweep_has_evidence_for_every_key(peer, saved, packet, write):
    assert replay(plain_node(peer), saved(list(mutations(packet)), write), "--known", "crate").code == 0


# --- which messages are mutations ---


@pytest.mark.parametrize("write", [wrpcapng, wrpcap])
@pytest.mark.parametrize("delay", [0, 0.0001])
def test_message_that_borrows_the_time_of_a_mutation_reaches_the_same_node(peer, saved, write, delay):
    first, second = picked(ROLE, r"delta\[1\]\.value ")[:2]
    heartbeat = framed(ChitchatSyn(cluster_id="demo", digest=[NodeDigest(**DAVE, heartbeat=2)]))
    heartbeat.time = first.time + delay
    rows, _, _ = replay(plain_node(peer), saved([first, heartbeat, second], write))
    assert outcomes_in(rows) == ["stored", "answered", "stored"]
