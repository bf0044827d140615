# SPDX-License-Identifier: GPL-2.0-or-later
"""Crosses everything that sends with every kind of node that has a peer on another machine.

The senders all believe that the cluster is called "c". The node behaves in one of these ways:

- answers: it is in that cluster.
- silent at first: so is this one, but it's still starting.
- another cluster: it rejects the Syns, but accepts SynAcks from anyone, as real nodes do.
- peers without keys: the same, and its Acks don't list the peer.
- crashes: the same, and it exits as soon as it has gossiped with a new member. The fuzzer has to learn its cluster ID.
"""

import shlex
import subprocess
import sys
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from scapy_chitchat import decode, replay_captures
from scapy_chitchat.fuzz import Campaign, Plan, watched_target
from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.targets.prober import OBSERVER
from scapy_chitchat.net.queues import queue_at
from scapy_chitchat.records.classes import SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.sections import named_nodes
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import run
from tests.support.fuzzing import sample_finding
from tests.support.replaying import member_entry, member_syn, write_messages
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("private_network")]

ADDRESS = "127.0.0.1:7290"
FORGED = SynAck(digest=(member_entry(),))
REPLAYED = [member_syn(), FORGED] * 20

QUESTIONS = "only messages without members"
OBSERVED = "the member with which we learn the cluster ID"
REJECTED = "Syns with members, which it rejects"
A_FEW = "the members of the few messages before its first answer"
FORGERIES = "forged members"

# fmt: off
BEHAVIORS =          "answers",  "silent at first", "another cluster", "peers without keys", "crashes"
RECEIVED = {
    "replay":          (QUESTIONS, A_FEW,             REJECTED,          REJECTED,             REJECTED),
    "replay_captures": (QUESTIONS, A_FEW,             REJECTED,          REJECTED,             REJECTED),
    "fuzz run":        (QUESTIONS, QUESTIONS,         QUESTIONS,         QUESTIONS,            OBSERVED),
    "fuzz --spawn":    (QUESTIONS, QUESTIONS,         QUESTIONS,         QUESTIONS,            OBSERVED),
    "Campaign":        (QUESTIONS, QUESTIONS,         QUESTIONS,         QUESTIONS,            OBSERVED),
    "stored finding":  (QUESTIONS, QUESTIONS,         QUESTIONS,         QUESTIONS,            OBSERVED),
    "fixture":         (QUESTIONS, QUESTIONS,         QUESTIONS,         QUESTIONS,            OBSERVED),
}
# fmt: on


@contextmanager
def running(command):
    with subprocess.Popen(shlex.split(command.replace("{listen}", ADDRESS))) as node:
        try:
            wait_until(lambda: queue_at(("127.0.0.1", 7290)))
            yield
        finally:
            node.kill()


def expect_refusal(sender, command, cluster_id, folder):
    """Let a sender try its luck with the node that ``command`` starts, and check that it reports a failure."""
    fuzz_run = ["fuzz", "run", "--to", ADDRESS, "--count", 50, "--findings", folder / "findings"]
    fuzz_run += ["--cluster-id", cluster_id] if cluster_id else []
    capture = write_messages(folder, REPLAYED)
    if sender == "fuzz --spawn":
        assert run(*fuzz_run, "--spawn", command).returncode == 3
    elif sender == "fixture":
        with pytest.raises(TargetDownError, match=r"another machine|start_timeout"):
            NodeUnderTest(command, cluster_id=cluster_id).__exit__()
    else:
        with running(command):
            if sender == "replay":
                assert run("replay", "--to", ADDRESS, "--cluster-id", "c", "--rate", 20, capture).returncode == 1
            elif sender == "replay_captures":
                assert not replay_captures(capture, ADDRESS, cluster_id="c", rate=20, verify=False).ok
            elif sender == "fuzz run":
                assert run(*fuzz_run).returncode == 3
            else:
                expect_refusal_in_python(sender, cluster_id, folder)


def expect_refusal_in_python(sender, cluster_id, folder):
    with closing(watched_target(ADDRESS, "", cluster_id)) as target:
        if sender == "Campaign":
            send = Campaign(target, Plan(cases=50), folder).run
        else:
            send = Trial(target, sample_finding((encode(FORGED),))).stored_case_fails
        for _ in range(2 if cluster_id else 1):  # being refused mustn't count as having been checked
            with pytest.raises(TargetDownError, match=r"another machine|--cluster-id"):
                send()


def what_arrived(log, behavior):
    messages = [decode(bytes.fromhex(line)) for line in log.read_text().splitlines()]
    with_members = [message for message in messages if named_nodes(message)]
    if not with_members:
        return QUESTIONS
    if {member.node_id for message in with_members for member in named_nodes(message)} == {OBSERVER}:
        return OBSERVED
    if behavior not in ("answers", "silent at first") and all(message.type == "Syn" for message in with_members):
        return REJECTED
    return A_FEW if len(with_members) <= 6 else FORGERIES


@pytest.mark.parametrize("behavior", BEHAVIORS)
@pytest.mark.parametrize("sender", RECEIVED)
def test_what_a_node_with_a_remote_peer_receives(sender, behavior, tmp_path):
    log = tmp_path / "received.txt"
    script = Path(__file__).parent / "support" / "node_with_peers.py"
    command = shlex.join([sys.executable, "-I", str(script), "{listen}", behavior, str(log)])
    expect_refusal(sender, command, None if behavior == "crashes" else "c", tmp_path)
    assert what_arrived(log, behavior) == RECEIVED[sender][BEHAVIORS.index(behavior)]
