# SPDX-License-Identifier: GPL-2.0-or-later
"""``state``, ``timeline`` and ``follow``, as a person and as a script use them."""

from __future__ import annotations

import os
import re
import signal
import struct
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.formatting.events import SENTENCES
from scapy_chitchat.analysis.formatting.times import parse_moment
from scapy_chitchat.cli.commands.timeline import KINDS
from scapy_chitchat.records.classes import BadCluster, NodeDigest, Syn
from scapy_chitchat.records.codec import encode
from tests.support import PCAPS, ROOT
from tests.support.capture_files import write_payloads
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP, UNUSUAL_CAPTURES
from tests.support.commands import COMMAND, json_output_of, run
from tests.support.systems import needs_unix

TWO_CLUSTERS = PCAPS / "v0-bad-cluster.pcap"
ALL = [["state"], ["timeline"], ["follow", "*"]]


# --- JSON ---


def test_state_json_has_the_documented_keys() -> None:
    (state,) = json_output_of("state", THREE_NODES_PCAP)
    assert list(state) == ["cluster_id", "time", "messages", "predicted", "nodes", "observers"]
    node = state["nodes"][0]
    assert list(node) == [
        "node_id", "generation_id", "gossip_advertise_addr", "run", "heartbeat", "last_gc_version", "max_version",
        "complete", "key_values", "first_seen", "last_seen", "last_spoke", "heartbeat_rate", "stuck", "rules",
    ]  # fmt: skip
    observer = state["observers"][0]
    assert list(observer) == ["node_id", "generation_id", "gossip_advertise_addr", "replicas"]
    assert {name for replica in observer["replicas"] for name in replica} - {"presumed"} == {
        "node_id", "generation_id", "gossip_advertise_addr", "heartbeat", "last_gc_version", "max_version", "alive",
        "phi", "in_digest", "key_values", "unknown_versions",
    }  # fmt: skip
    key_value = next(iter(node["key_values"].values()))
    assert list(key_value) == ["value", "version", "status", "since", "certain"]
    assert any(run_of(replica) == run_of(observer) for replica in observer["replicas"]), "its own run is among them"


def run_of(part: dict[str, Any]) -> tuple[Any, ...]:
    return part["node_id"], part["generation_id"], part["gossip_advertise_addr"]


@pytest.mark.long
def test_json_times_are_epoch_seconds_with_the_capture_precision() -> None:
    first = next(iter(read_messages(THREE_NODES_PCAP)))
    assert f'"time":{first.time_text},' in run("timeline", "--json", THREE_NODES_PCAP).stdout.splitlines()[0]
    assert re.search(r'"since":\d{10}\.\d{6}[,}]', run("state", "--json", THREE_NODES_PCAP).stdout)
    assert re.search(
        r'"time":\d{10}\.\d{6},"since":\d{10}\.\d{6},', run("follow", "key-1", "--json", THREE_NODES_PCAP).stdout
    )


@pytest.mark.long
def test_timeline_json_events_of_one_kind_have_the_same_keys() -> None:
    assert set(KINDS) == SENTENCES.keys()
    common = {"time", "frame", "event", "cluster_id", "observer", "observer_generation_id", "node_id", "generation_id"}
    seen: dict[str, set[str]] = {}
    for event in json_output_of("timeline", STORY_PCAP):
        assert common - {"observer_generation_id"} <= event.keys()
        added = event.keys() - common - {"until", "from_start"}  # only some splits have these two
        assert seen.setdefault(event["event"], added) == added, event
    assert len(seen) > 12


def test_follow_json_has_the_documented_keys() -> None:
    step = json_output_of("follow", "key-*", THREE_NODES_PCAP)[0]
    assert list(step) == [
        "cluster_id", "node_id", "generation_id", "gossip_advertise_addr", "key", "value", "version", "status", "time",
        "since", "observers",
    ]  # fmt: skip
    assert {name for observer in step["observers"] for name in observer} == {
        "node_id", "generation_id", "gossip_advertise_addr", "time", "seconds", "why",
    }  # fmt: skip
    for observer in step["observers"]:
        assert observer["seconds"] == pytest.approx(observer["time"] - step["time"], abs=1e-6)


# --- times and filters ---


@pytest.mark.long
def test_state_at_accepts_offset_epoch_date_and_time_of_day() -> None:
    first = next(iter(read_messages(THREE_NODES_PCAP))).time
    from_start = json_output_of("state", "--at", "+3", THREE_NODES_PCAP)
    assert 0 < from_start[0]["messages"] < 564
    assert json_output_of("state", "--at", str(first + 3), THREE_NODES_PCAP) == from_start
    date = subprocess.run(["date", "-u", "-d", f"@{first + 3}", "+%Y-%m-%dT%H:%M:%S.%6NZ"], capture_output=True)
    assert json_output_of("state", "--at", date.stdout.decode().strip(), THREE_NODES_PCAP) == from_start
    clock = subprocess.run(["date", "-u", "-d", f"@{first + 3}", "+%H:%M:%S.%6N"], capture_output=True)
    assert json_output_of("state", "--at", clock.stdout.decode().strip(), THREE_NODES_PCAP) == from_start
    assert parse_moment("2026-11-25T16:30:00+02:00") == parse_moment("2026-11-25T14:30:00Z")
    assert parse_moment("2026-11-25T14:30:00.25Z").nanoseconds % 10**9 == 250_000_000


def test_time_of_day_resolves_to_the_day_nearest_the_capture_start() -> None:
    begins = parse_moment("2026-11-25T23:59:50Z").nanoseconds
    assert parse_moment("23:59:55").since_epoch(begins) == parse_moment("2026-11-25T23:59:55Z").nanoseconds
    assert parse_moment("0:00:05.5").since_epoch(begins) == parse_moment("2026-11-26T00:00:05.5Z").nanoseconds
    assert parse_moment("23:59").since_epoch(begins) == parse_moment("2026-11-25T23:59:00Z").nanoseconds


def test_timeline_from_and_to_are_hidden_aliases_of_since_and_until() -> None:
    assert json_output_of("timeline", "--from", "+1", "--to", "+2", THREE_NODES_PCAP) == json_output_of(
        "timeline", "--since", "+1", "--until", "+2", THREE_NODES_PCAP
    )
    assert "--from" not in run("timeline", "-h").stdout


@pytest.mark.long
def test_timeline_since_and_until_keep_only_events_in_the_period() -> None:
    everything = json_output_of("timeline", THREE_NODES_PCAP)
    first = everything[0]["time"]
    span = json_output_of("timeline", "--since", "+5", "--until", "+15", THREE_NODES_PCAP)
    assert span
    ends = {"alive", "dead"}  # the verdicts of the last rounds are known when the span ends
    assert [event for event in span if event["event"] not in ends] == [
        event for event in everything if first + 5 <= event["time"] <= first + 15 and event["event"] not in ends
    ]


@pytest.mark.long
def test_timeline_prints_relative_utc_or_local_times() -> None:
    line = run("timeline", THREE_NODES_PCAP).stdout.splitlines()[0]
    assert line.split()[0] == "+0.000"
    assert run("timeline", "--utc", THREE_NODES_PCAP).stdout.startswith("2026-11-24 06:24:56.380Z")
    command = [*COMMAND, "timeline", "--local", str(THREE_NODES_PCAP)]
    done = subprocess.run(command, capture_output=True, text=True, env={**os.environ, "TZ": "Asia/Kolkata"})
    assert done.stdout.startswith("2026-11-24 11:54:56.380 ")


@pytest.mark.long
def test_timeline_filters_keep_only_matching_events() -> None:
    everything = json_output_of("timeline", THREE_NODES_PCAP)
    assert json_output_of("timeline", "--kind", "changed,joined", "--kind", "Deleted", THREE_NODES_PCAP) == [
        event for event in everything if event["event"] in ("changed", "joined", "deleted")
    ]
    assert json_output_of("timeline", "--node", "*-1", THREE_NODES_PCAP) == [
        event for event in everything if event["node_id"] == "node-1"
    ]
    assert json_output_of("timeline", "--key", "key-1*", THREE_NODES_PCAP) == [
        event for event in everything if (event.get("key") or "").startswith("key-1")
    ]
    assert json_output_of("timeline", "--observer", "node-2", THREE_NODES_PCAP) == [
        event for event in everything if event["observer"] == "node-2"
    ]
    assert len(everything) > len(json_output_of("timeline", "--node", "node-1", THREE_NODES_PCAP)) > 0


@pytest.mark.long
def test_state_filters_keep_only_matching_nodes_keys_and_observers() -> None:
    (whole,) = json_output_of("state", THREE_NODES_PCAP)
    (state,) = json_output_of("state", "--node", "node-1", "--key", "key-1*", "--observer", "node-2", THREE_NODES_PCAP)
    assert [node["node_id"] for node in state["nodes"]] == ["node-1"]
    assert [observer["node_id"] for observer in state["observers"]] == ["node-2"]
    (node,) = (node for node in whole["nodes"] if node["node_id"] == "node-1")
    kept = {key: value for key, value in node["key_values"].items() if key.startswith("key-1")}
    assert 0 < len(kept) < len(node["key_values"])
    assert state["nodes"][0]["key_values"] == kept
    assert [[one["node_id"] for one in observer["replicas"]] for observer in state["observers"]] == [["node-1"]]


@pytest.mark.long
def test_cluster_option_selects_one_of_two_clusters() -> None:
    names = {state["cluster_id"] for state in json_output_of("state", TWO_CLUSTERS)}
    assert len(names) == 2
    for name in names:
        assert [state["cluster_id"] for state in json_output_of("state", "--cluster", name, TWO_CLUSTERS)] == [name]
        assert {event["cluster_id"] for event in json_output_of("timeline", "--cluster", name, TWO_CLUSTERS)} == {name}


@pytest.mark.long
def test_state_differences_lists_every_outdated_replica() -> None:
    (whole,) = json_output_of("state", "--cluster", "prod", "--at", "+29", STORY_PCAP)
    (state,) = json_output_of("state", "--cluster", "prod", "--differences", "--at", "+29", STORY_PCAP)
    has = {run_of(node): node["max_version"] for node in whole["nodes"]}
    true = {
        (observer["node_id"], one["node_id"])
        for observer in whole["observers"]
        for one in observer["replicas"]
        if one["max_version"] < has[run_of(one)]
    }
    shown = {(observer["node_id"], one["node_id"]) for observer in state["observers"] for one in observer["replicas"]}
    assert true <= shown
    assert len(shown) < len(true) + 5


@pytest.mark.long
def test_unknown_node_prints_only_a_hint() -> None:
    for arguments in (["state", "--node"], ["state", "--observer"], ["timeline", "--node"]):
        done = run(*arguments, "nobody", THREE_NODES_PCAP)
        assert (done.returncode, done.stdout) == (0, "")
        assert re.fullmatch(
            r"scapy-chitchat: no.* in 564 messages; there is no node .nobody.: the nodes seen are .*\n", done.stderr
        )


# --- what goes wrong ---


@pytest.mark.parametrize(
    ("arguments", "code", "says"),
    [
        (["state", "nowhere.pcap"], 1, "nowhere.pcap: No such file or directory"),
        (["timeline", __file__], 1, "not a pcap or pcapng capture"),
        (["follow", "k", "nowhere.pcap"], 1, "nowhere.pcap: No such file"),
        (
            ["state", "--at", "yesterday", THREE_NODES_PCAP],
            2,
            "'yesterday' is not a valid time: use 2026-11-25T16:30:00Z, 16:30:00 (UTC), ",
        ),
        (["state", "--at", "+-1", THREE_NODES_PCAP], 2, "is not a valid time"),
        (["state", "--interval", "inf", THREE_NODES_PCAP], 2, "Invalid value for '--interval'"),
        (["state", "--at", "", "--utc", "--local", THREE_NODES_PCAP], 2, "choose one of --utc and --local"),
        (
            ["state", "--at", "2020-01-01Z", THREE_NODES_PCAP],
            0,
            "no messages by that time: the first one is at 2026-11-24 06:24:56",
        ),
        (["timeline", "--since", "x", THREE_NODES_PCAP], 2, "is not a valid time"),
        (["timeline", "--from", "+20", "--to", "+10", THREE_NODES_PCAP], 2, "--since +20 is after --until +10"),
        (["timeline", "--kind", "died", THREE_NODES_PCAP], 2, "unknown kind 'died'; choose from joined, restarted"),
        (["timeline", "--json", "--summary", THREE_NODES_PCAP], 2, "choose one of --json and --summary"),
        (["timeline", "--from", "+999", THREE_NODES_PCAP], 0, "no events match the filters in 564 messages"),
        (["state", "--rules", "0.8", THREE_NODES_PCAP], 2, "'0.8' is not one of 0.9, 0.10.0, 0.10.1"),
        (["state", "--cluster", "no", THREE_NODES_PCAP], 0, "no match for cluster 'no' in 564 messages"),
        (["state", "--cluster-id", "no", THREE_NODES_PCAP], 0, "no match for cluster 'no' in 564 messages"),
        (
            ["state", "--node", "no", THREE_NODES_PCAP],
            0,
            "there is no node 'no': the nodes seen are node-0, node-1 and node-2",
        ),
        (
            ["timeline", "--observer", "no", THREE_NODES_PCAP],
            0,
            "there is no node 'no': the nodes seen are node-0, node-1",
        ),
        (
            ["follow", "*", "--node", "no", THREE_NODES_PCAP],
            0,
            "there is no node 'no': the nodes seen are node-0, node-1",
        ),
        (["follow", "no", THREE_NODES_PCAP], 0, "no match for key 'no' in 564 messages"),
        (["follow", "--last", "0", "k", THREE_NODES_PCAP], 2, "--last"),
    ],
)
def test_invalid_or_unmatched_argument_gets_one_line_on_stderr(arguments: list[object], code: int, says: str) -> None:
    done = run(*arguments)
    assert (done.returncode, done.stdout) == (code, "")
    assert says in done.stderr
    assert done.stderr.count("\n") == 1


@pytest.mark.parametrize("command", [*ALL, ["diagnose"]])
def test_capture_without_digests_is_reported(tmp_path: Path, command: list[str]) -> None:
    path = write_payloads(tmp_path / "refused.pcap", [(encode(BadCluster()), "10.0.0.1", "10.0.0.2")])
    done = run(*command, path)
    assert done.stdout == ""
    assert "this capture has no digests, so the cluster state is unknown" in done.stderr


@pytest.mark.parametrize("command", [["state"], ["diagnose"]])
def test_truncated_digests_are_reported_as_truncated(tmp_path: Path, command: list[str]) -> None:
    whole = THREE_NODES_PCAP.read_bytes()
    cut, at = bytearray(whole[:24]), 24
    while at < len(whole):
        length = struct.unpack_from("<I", whole, at + 8)[0]
        cut += whole[at : at + 8] + struct.pack("<I", min(length, 80)) + whole[at + 12 : at + 16 + min(length, 80)]
        at += 16 + length
    path = tmp_path / "cut.pcap"
    path.write_bytes(cut)
    done = run(*command, path)
    assert done.stdout == ""
    assert "truncated by the capture's snap length: capture with -s 0" in done.stderr
    assert "all digests in this capture are truncated" in done.stderr


def many_clusters(path: Path, number: int) -> Path:
    """A capture of so many clusters; the last one has the most messages."""
    messages = []
    for at in [*range(number), number - 1]:
        node = NodeDigest(f"node-{at}", 1, f"10.0.{at}.1:7280", 2 + len(messages), last_gc_version=0, max_version=1)
        syn = encode(Syn(cluster_id=f"cluster-{at}", digest=(node,)))
        messages.append((syn, f"10.0.{at}.1", f"10.0.{at}.2"))
    return write_payloads(path, messages)


def test_state_prints_only_the_20_busiest_clusters(tmp_path: Path) -> None:
    path = many_clusters(tmp_path / "many.pcap", 23)
    done = run("state", path)
    printed = re.findall(r"^Cluster (\S+) at", done.stdout, re.MULTILINE)
    assert printed == ["cluster-22", *(f"cluster-{place}" for place in range(19))]
    assert done.stdout.endswith("3 more clusters not shown: use --cluster ID to see one, or --json for all\n")
    assert len(json_output_of("state", path)) == 23
    few = run("state", many_clusters(tmp_path / "few.pcap", 3)).stdout
    assert re.findall(r"^Cluster (\S+) at", few, re.MULTILINE) == ["cluster-0", "cluster-1", "cluster-2"]
    assert "more cluster" not in few


@pytest.mark.parametrize("command", ALL)
def test_capture_without_chitchat_messages_is_reported(tmp_path: Path, command: list[str]) -> None:
    path = write_payloads(tmp_path / "other.pcap", [(b"hello", "10.0.0.1", "10.0.0.2")])
    done = run(*command, path)
    assert (done.returncode, done.stdout) == (0, "")
    assert "no chitchat messages in" in done.stderr


@pytest.mark.parametrize("command", ALL)
def test_missing_fragments_are_reported(command: list[str]) -> None:
    done = run(*command, "--json", UNUSUAL_CAPTURES / "port-filtered-first-fragments.pcap")
    assert "2 datagrams whose later fragments are not in the capture" in done.stderr


@pytest.mark.long
@pytest.mark.parametrize("command", ALL)
def test_cut_off_capture_prints_partial_results_and_exits_1(command: list[str]) -> None:
    done = run(*command, "-", stdin=THREE_NODES_PCAP.read_bytes()[:50_000])
    assert done.returncode == 1
    assert done.stdout
    assert done.stderr.startswith("scapy-chitchat: standard input: the capture is cut off after frame 276\n")


@pytest.mark.long
def test_state_reads_split_captures_in_time_order(tmp_path: Path) -> None:
    data = THREE_NODES_PCAP.read_bytes()
    at, cuts = 24, [24]
    while at < len(data):
        at += 16 + struct.unpack_from("<I", data, at + 8)[0]
        cuts.append(at)
    middle = cuts[len(cuts) // 2]
    (tmp_path / "a.pcap").write_bytes(data[:24] + data[middle:])
    (tmp_path / "b.pcap").write_bytes(data[:middle])
    parts = json_output_of("state", tmp_path / "a.pcap", tmp_path / "b.pcap")
    assert parts == json_output_of("state", THREE_NODES_PCAP)
    assert parts == json_output_of("state", tmp_path)


def test_state_at_after_the_last_message_warns_that_nodes_are_silent() -> None:
    done = run("state", "--at", "+1000", THREE_NODES_PCAP)
    assert done.returncode == 0
    assert "Cluster prod at +1000.000: 564 messages" in done.stdout
    assert re.fullmatch(
        r"scapy-chitchat: there are no messages after \+\d+\.\d+, so all nodes are treated as silent from then on\n",
        done.stderr,
    )


@needs_unix("bash and head")
def test_timeline_piped_into_head_exits_0() -> None:
    command = f"{sys.executable} -m scapy_chitchat timeline {THREE_NODES_PCAP} | head -1"
    done = subprocess.run(["bash", "-o", "pipefail", "-c", command], capture_output=True, text=True, cwd=ROOT)
    assert (done.returncode, done.stderr, done.stdout.count("\n")) == (0, "", 1)


@pytest.mark.long
@pytest.mark.parametrize("command", ALL)
def test_ctrl_c_prints_the_results_so_far_and_exits_130(command: list[str]) -> None:
    process = subprocess.Popen(
        [*COMMAND, *command, "-"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.default_int_handler),  # a job in the background has none
    )
    assert process.stdin is not None
    process.stdin.write(THREE_NODES_PCAP.read_bytes())
    process.stdin.flush()
    while not _waits_for_input(process.pid):
        assert process.poll() is None
        time.sleep(0.05)
    process.send_signal(signal.SIGINT)
    assert process.wait(60) == 130
    assert process.stdout is not None
    assert process.stderr is not None
    out, error = process.stdout.read().decode(), process.stderr.read().decode()
    process.stdin.close()
    assert "interrupted" in error
    assert "Traceback" not in error
    whole = run(*command, THREE_NODES_PCAP).stdout
    assert out.splitlines()[:3] == whole.splitlines()[:3]
    assert len(out) > len(whole) * 0.9


def _waits_for_input(pid: int) -> bool:
    """Whether a process sleeps in a read of standard input, which is a pipe."""
    syscall = Path(f"/proc/{pid}/syscall").read_text("utf-8").split()
    return syscall[0] in ("0", "63") and int(syscall[1], 16) == 0  # of x86-64, and of others


@pytest.mark.parametrize(("argument", "missing"), [(THREE_NODES_PCAP, "KEY"), ("-", "KEY"), ("readiness", "FILE")])
def test_follow_with_one_argument_names_the_missing_one(argument: object, missing: str) -> None:
    done = run("follow", argument)
    assert (done.returncode, done.stdout) == (2, "")
    assert f"Missing argument '{missing}'" in done.stderr
