# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs random edits to a simulated node while time passes, so that leases expire and tombstones are collected.

A *lease* is a key with the status ``DeleteAfterTtl``. One that has expired must stay gone, and tidying away a deleted
key must neither renew a lease nor hide a large member's keys. edit_trials.py runs these scripts.
"""

import random
import socket
from contextlib import ExitStack

from scapy_chitchat import Membership, SynRecord, decode, encode
from scapy_chitchat.net.addresses import split_address
from scapy_chitchat.records.classes import NodeDigest
from tests.support.edit_scripts import EditScript
from tests.support.model_node import ModelNode, Replica
from tests.support.peers import running_nodes
from tests.support.releases import NEWEST, RELEASES
from tests.support.waiting import wait_until_equal

OWN_ENTRY = NodeDigest("node", 1, "127.0.0.1:7281", 1, 0, 0)
"""Unlike a probe, a node lists itself in its digest."""


class CheckedNode(ModelNode):
    """A model that passes each answer on to a real node, and checks that both end up in the same state.

    We can't stop a real node's clock, so both get the one grace period that doesn't depend on timing, which is none.
    """

    def __init__(self, release, sender, stack):
        super().__init__(release, grace=0)
        self._sender = sender
        self._real = stack.enter_context(running_nodes({"version": release, "node_id": "n", "interval": 5, "grace": 0}))

    def receive(self, answer):
        super().receive(answer)
        self.wait(0)
        self._sender.sendto(encode(answer), split_address(self._real.address["n"]))
        (replica,) = self.replicas.values()
        versions = {name: op.version for name, op in replica.keys.items()}
        wait_until_equal(self._real_state, (replica.last_gc_version, replica.max_version, versions))

    def _real_state(self):
        member = self._real.members_known_to("n").get("member")
        if member is None:
            return None
        versions = {key["key"]: key["version"] for key in member["key_values"]}
        return member["last_gc_version"], member["max_version"], versions


class _Trial:
    def __init__(self, rng, nodes, address):
        self.rng, self.nodes, self.log = rng, nodes, []
        self.cluster = Membership("test")
        self.is_large = rng.random() < 0.15
        self.script = EditScript(rng, self.cluster, "member", address, 30_000 if self.is_large else 0, self.log)
        self.script.keep_versions_stable()
        self.expired = set()
        """The values of the leases that have expired everywhere. A script never uses a value twice."""

    def replica(self, node):
        return node.replicas.get(self.script.member.chitchat_id, Replica())

    def leases(self, node):
        """Return when each lease on a node arrived, by its value."""
        replica = self.replica(node)
        return {op.value: replica.received_at[op.key] for op in replica.keys.values() if op.status == "DeleteAfterTtl"}

    def gossip(self, node=None):
        """Have a node fetch what it's missing, and return whether there was anything."""
        node = node or self.rng.choice(self.nodes)
        before = node.digest()
        node.receive(decode(encode(self.cluster.answer(SynRecord(cluster_id="test", digest=(OWN_ENTRY, *before))))))
        self.log.append(f"node {self.nodes.index(node)} gossips")
        assert self.expired.isdisjoint(self.leases(node)), "an expired lease came back"
        return node.digest() != before

    def catch_up(self):
        for node in self.nodes:
            while self.gossip(node):
                pass
            wanted = {
                name: (value, status)
                for name, (value, status) in self.script.live_keys().items()
                if status == "Set" or (node.grace and value not in self.expired)
            }
            assert self.replica(node).live_keys() == wanted, "a node has the wrong keys"

    def wait(self):
        self.catch_up()
        self.log.append("a second passes")
        for node in self.nodes:
            before = self.leases(node)
            node.wait(1)
            self.expired |= before.keys() - self.leases(node).keys()
        self.catch_up()  # the simulated node only learns of an expiry from a digest

    def tidy_up(self):
        """Set a key, delete it, and then take it out of the list."""
        self.script.apply("Set", "task")
        self.catch_up()
        self.script.apply("Delete", "task")
        self.wait()
        self.script.apply("remove", "task")
        for node in self.nodes:
            leases, keys = self.leases(node), self.replica(node).live_keys()
            self.gossip(node)
            assert self.leases(node) == leases, "tidying up renewed a lease"
            assert self.replica(node).live_keys() == keys, "tidying up hid other keys"


def run_lease_trial(seed: int, *, real_nodes: bool = False) -> str | None:
    """Run one random script. If anything goes wrong, return an account of what happened."""
    rng = random.Random(seed)
    releases = [rng.choice([RELEASES[0], NEWEST]) for _ in range(2)]
    with ExitStack() as stack:
        if real_nodes:
            sender = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            sender.bind(("127.0.0.1", 0))
            nodes = [CheckedNode(release, sender, stack) for release in releases]
            trial = _Trial(rng, nodes, f"127.0.0.1:{sender.getsockname()[1]}")
        else:
            grace = rng.choice([1, 2, 4])
            trial = _Trial(rng, [ModelNode(release, grace) for release in releases], "127.0.0.1:7280")
        steps = rng.choices([trial.script.edit, trial.gossip, trial.wait, trial.tidy_up], [8, 4, 2, 1], k=25)
        try:
            for step in [*steps, trial.catch_up]:
                step()
        except AssertionError as error:
            return "\n".join([f"the nodes run {releases}", *trial.log, str(error)])
    return None
