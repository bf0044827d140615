# SPDX-License-Identifier: GPL-2.0-or-later
"""``--from`` and ``--to`` select the messages of the node that had an address at the time."""

import os
import random
from types import SimpleNamespace

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage, address_owners
from scapy_chitchat.capture.address_owners import AddressOwners
from scapy_chitchat.capture.owner_clues import clues_in
from scapy_chitchat.cli.printing import parallel
from scapy_chitchat.replay import Choice, Messages
from tests.support.commands import run
from tests.support.programs import needs_peer
from tests.support.scripted_messages import Entry, ScriptedEngine, ScriptedNode
from tests.support.trust.simulation import Simulation, address_of, write_rotated, write_simulated_capture
from tests.support.trust.stories import EPOCH, WARM_UP

# --- real nodes ---


END_TIME = 80
SEEDS = [("seed-1", "10.0.1.1", 0.1, END_TIME), ("seed-2", "10.0.2.1", 0.35, END_TIME)]
X, Y = "10.0.3.1", "10.0.4.1"
STORIES = {
    "swap": [("a", X, 0.5, 55), ("b", Y, 0.7, 55), ("a", Y, 57.5, END_TIME), ("b", X, 57.7, END_TIME)],
    "reused at once": [("a", X, 0.5, 55), ("b", X, 55.05, END_TIME)],
    "reused before the capture": [("b", X, 0.5, 15), ("a", X, 20.5, END_TIME)],
    "dead before the capture": [("a", X, 0.5, 15), ("b", X, 60.5, END_TIME)],
    "moved": [("a", X, 0.5, 55), ("a", Y, 57.5, END_TIME), ("b", X, 65.5, END_TIME)],
    "namesakes": [("a", X, 0.5, END_TIME), ("a", Y, 57.5, END_TIME)],
}
"""The pods of each story: node ID, host, start and end."""
GENERATION_IDS = {
    "timestamps": lambda start: int((EPOCH + start) * 1e9),
    "counters": lambda start: int(start),
    "random": lambda start: random.Random(start).getrandbits(64),
    "backwards": lambda start: int((EPOCH - start) * 1e9),
}


def simulate(pods, generation_id=GENERATION_IDS["timestamps"]):
    """Return the times and datagrams of a capture of these pods."""
    steps = []
    for name, host, start, end in pods:
        seeds = [seed for _, seed, _, _ in SEEDS if seed != host]
        node = {"name": name, "generation": generation_id(start), "seeds": seeds, "keys": []}
        steps.append({"at": start, "host": host, "op": "start", **node})
        steps.append({"at": end, "host": host, "op": "kill"})
    script = {"seconds": END_TIME, "grace": 3600, "steps": sorted(steps, key=lambda step: step["at"]), "links": []}
    return Simulation(SimpleNamespace(script=lambda: script, end=END_TIME)).captured()


def expected_frames(name, end, pods, captured):
    """Return the frames whose ``end`` (source or destination) is an address that the node was the last to have."""
    frames = set()
    for frame, (time, datagram) in enumerate(captured, start=1):
        host = address_of(getattr(datagram, end))
        started = [(start, pod) for pod, pod_host, start, _ in pods if pod_host == host and start <= time + 0.001]
        if max(started)[1] == name:
            frames.add(frame)
    return frames


def frames_read_with(*arguments):
    return set(map(int, run("read", "--fields", "frame", *arguments).stdout.split()))


@needs_peer
@pytest.mark.parametrize("ids", GENERATION_IDS)
@pytest.mark.parametrize("story", STORIES)
def test_from_and_to_follow_the_owner_of_an_address(tmp_path, story, ids):
    pods = SEEDS + STORIES[story]
    captured = simulate(pods, GENERATION_IDS[ids])
    path = write_simulated_capture(tmp_path / "story.pcap", captured)
    # It can take one round to find out that an address has changed hands, or who has it when the capture starts.
    for name in ("a", "b"):
        sent, got = expected_frames(name, "source", pods, captured), frames_read_with("--from", name, path)
        assert got - sent == set()
        assert len(sent - got) <= 6, sent - got
        received, got = expected_frames(name, "destination", pods, captured), frames_read_with("--to", name, path)
        assert len(got ^ received) <= 6, got ^ received


@needs_peer
def test_two_clusters_with_the_same_addresses_are_told_apart(tmp_path):
    prod = simulate([*SEEDS, ("a", X, 0.5, END_TIME)])
    test = simulate(
        [(f"test-{name}", host, start + 0.1, END_TIME) for name, host, start, _ in [*SEEDS, ("a", X, 0.5, END_TIME)]]
    )
    merged = sorted(prod + test, key=lambda sighting: sighting[0])
    path = write_simulated_capture(tmp_path / "both.pcap", merged)
    for option, end in (("--from", "source"), ("--to", "destination")):
        own = {sighting for sighting in prod if address_of(getattr(sighting[1], end)) == X}
        expected = {frame for frame, sighting in enumerate(merged, start=1) if sighting in own}
        wrong = frames_read_with(option, "a", path) ^ expected
        assert len(wrong) <= 6, wrong


@needs_peer
@pytest.mark.parametrize("skew", [-30.4, -5.4, 5.4, 30.4, 1000])
def test_new_owner_gets_its_messages_if_captures_overlap_the_change_out_of_order(tmp_path, skew):
    """Two hosts' clocks differ. With the largest skew, one file follows the other, as with ``--as-given``."""
    pods = [*SEEDS, ("a", X, 0.5, 55), ("b", X, 57.3, END_TIME)]
    captured = simulate(pods)
    expected = expected_frames("b", "destination", pods, captured)
    seen = [
        (time + offset, datagram, frame in expected)
        for (_, host, _, _), offset in zip(SEEDS, (0, skew), strict=True)
        for frame, (time, datagram) in enumerate(captured, start=1)
        if host in (address_of(datagram.source), address_of(datagram.destination))
    ]
    seen.sort(key=lambda sighting: sighting[0])
    path = write_simulated_capture(tmp_path / "merged.pcap", [(time, datagram) for time, datagram, _ in seen])
    received = {frame for frame, (_, _, is_for_b) in enumerate(seen, start=1) if is_for_b}
    wrong = frames_read_with("--to", "b", path) ^ received
    assert len(wrong) <= 6, wrong


@pytest.fixture(scope="module")
def swap():
    return simulate(SEEDS + STORIES["swap"], GENERATION_IDS["counters"])


@needs_peer
@pytest.mark.parametrize("option", ["--from", "--to"])
def test_jobs_rotated_files_and_pipes_select_the_same_messages(tmp_path, monkeypatch, swap, option):
    monkeypatch.setattr(parallel, "MAX_BYTES", 3000)
    whole = write_simulated_capture(tmp_path / "whole.pcap", swap)
    rotated = write_rotated(tmp_path / "part.pcap", swap, seconds=6)
    command = ("read", option, "a", "--fields", "time,source,destination")
    expected = run(*command, whole).stdout
    assert run(*command, "--jobs", 2, whole).stdout == expected
    assert run(*command, "--jobs", 2, *rotated).stdout == expected
    assert run(*command, "-", stdin=whole.read_bytes()).stdout == expected


@needs_peer
def test_replay_selects_what_read_does_in_every_pass(tmp_path, swap):
    path = write_simulated_capture(tmp_path / "swap.pcap", swap)
    replayed = [message.datagram.frame for message in Messages([path], choice=Choice(sender="a"), passes=2)]
    assert replayed == 2 * sorted(frames_read_with("--from", "a", path))
    assert set(replayed) <= expected_frames("a", "source", SEEDS + STORIES["swap"], swap)


@needs_peer
def test_hints_do_not_suggest_a_node_that_sent_nothing(tmp_path):
    path = write_simulated_capture(tmp_path / "reused.pcap", simulate(SEEDS + STORIES["reused before the capture"]))
    assert next(read_messages(path)).time >= EPOCH + WARM_UP
    assert run("read", "--from", "b", path).stderr.endswith(" a, seed-1, seed-2\n")
    assert run("replay", "-w", os.devnull, "--from", "nobody", path).stderr.endswith(" a, seed-1, seed-2\n")


# --- scripted messages ---

PEER = ScriptedNode(1, name="peer")
OLD, NEW = ScriptedNode(2, name="old"), ScriptedNode(2, name="new")


class Script(ScriptedEngine):
    """Records the sender and receiver of each scripted message."""

    def __init__(self):
        super().__init__()
        self.owners = AddressOwners()
        self.names = []
        self.snap_length = 65535

    def feed_captured(self, message):
        datagram = message.datagram
        missing = max(0, len(datagram.data) - self.snap_length)
        truncated = CapturedMessage(datagram._replace(data=datagram.data[: self.snap_length], cut=missing))
        self.names.append(self.owners.identify(clues_in(truncated)))


def digest(*heartbeats):
    return {who: Entry(heartbeat=heartbeat) for who, heartbeat in heartbeats}


@pytest.mark.parametrize(("cluster_id", "refuser"), [("c", None), ("other", "old")])
def test_bad_cluster_for_its_own_cluster_is_not_from_the_owner(cluster_id, refuser):
    script = Script()
    script.syn(OLD, PEER, digest((OLD, 5)))
    script.syn(PEER, OLD, digest((PEER, 5)), cluster_id)
    script.bad_cluster(OLD, PEER)
    assert script.names[-1] == (refuser, "peer")


def test_digest_without_the_owner_is_not_from_the_owner():
    script = Script()
    script.syn(OLD, PEER, digest((OLD, 5)))
    script.syn(NEW, PEER, digest((ScriptedNode(2, name="new", advertised="0.0.0.0:7280"), 1)))
    script.syn(OLD, PEER, digest((OLD, 6)))
    assert [sender for sender, _ in script.names] == ["old", None, "old"]


def test_late_news_of_the_previous_owner_does_not_bring_it_back():
    script = Script()
    script.syn(OLD, PEER, digest((OLD, 5)))
    script.syn(NEW, PEER, digest((NEW, 1)))
    script.syn(PEER, NEW, digest((PEER, 9), (OLD, 7), (NEW, 1)))
    script.syn_ack(NEW, PEER, digest((PEER, 9), (OLD, 8), (NEW, 2)))
    assert script.names[2:] == [("peer", "new"), ("new", "peer")]


def test_heartbeats_show_who_has_an_address_that_never_sends():
    script = Script()
    script.syn(PEER, NEW, digest((PEER, 1), (OLD, 7), (NEW, 1)))
    script.syn(PEER, NEW, digest((PEER, 2), (OLD, 7), (NEW, 2)))
    assert [receiver for _, receiver in script.names] == [None, "new"]


def test_node_that_advertises_anothers_address_does_not_get_its_messages():
    impostor = ScriptedNode(3, name="impostor", advertised=OLD.address)
    script = Script()
    script.syn(OLD, PEER, digest((OLD, 5)))
    script.syn_ack(PEER, OLD, digest((PEER, 1), (OLD, 5), (impostor, 1)))
    script.ack(OLD, PEER)
    script.syn(OLD, PEER, digest((PEER, 1), (OLD, 7), (impostor, 1)))
    assert script.names[1:] == [("peer", "old"), ("old", "peer"), ("old", "peer")]


def test_receiver_at_a_duplicate_ip_is_unknown_until_one_node_leaves():
    script = Script()
    script.syn(OLD, PEER, digest((OLD, 5)))
    script.syn(NEW, PEER, digest((NEW, 1)))
    receivers = []
    for heartbeat in range(6, 50):
        script.syn(OLD, PEER, digest((OLD, heartbeat), (NEW, 1)))
        script.syn_ack(PEER, OLD, digest((PEER, heartbeat), (OLD, heartbeat), (NEW, 1)))
        receivers.append(script.names[-1][1])
    assert (receivers[0], receivers[-1]) == (None, "old")


def test_truncated_digests_that_only_quote_a_node_are_not_from_it():
    script = Script()
    script.snap_length = 60  # enough for the first entry
    for heartbeat in range(1, 5):
        script.syn(NEW, PEER, digest((OLD, 7), (NEW, heartbeat)))
        script.wait(1500)
    assert [sender for sender, _ in script.names[2:]] == [None, None]


def test_truncated_digest_that_ends_before_the_owners_entry_keeps_the_owner():
    script = Script()
    script.snap_length = 60
    script.syn(OLD, PEER, digest((OLD, 5)))
    script.wait(5000)
    script.syn(OLD, PEER, digest((PEER, 1), (OLD, 6)))
    assert script.names[-1] == ("old", "peer")


def test_owners_are_learned_again_after_too_many_generations(monkeypatch):
    monkeypatch.setattr(address_owners, "MAX_REMEMBERED", 10)
    script = Script()
    script.syn(OLD, PEER, digest((OLD, 5), *((ScriptedNode(number), 1) for number in range(10, 30))))
    script.syn(PEER, OLD, digest((PEER, 1)))
    script.syn_ack(OLD, PEER, digest((PEER, 1), (OLD, 6)))
    assert script.names[1:] == [("peer", None), ("old", "peer")]
