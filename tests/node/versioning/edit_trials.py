# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs random edits to a simulated node while other nodes gossip, and checks that they end up with the right keys.

    python -m tests.node.versioning.edit_trials 1 5000           # against a model of a node
    python -m tests.node.versioning.edit_trials 1 200 --real     # against real nodes

The nodes only gossip when we tell them to, so a seed always gives the same result. Each seed also runs a script
from lease_trials.py, in which time passes.
"""

import argparse
import random
import sys
import traceback
from contextlib import ExitStack

from scapy_chitchat import ChitchatNode_am, GossipSocket, Membership, SynRecord, decode, encode
from tests.node.versioning.lease_trials import run_lease_trial
from tests.support.edit_scripts import EditScript
from tests.support.model_node import ModelNode
from tests.support.peers import NO_GOSSIP, RunningNodes, running_nodes
from tests.support.releases import NEWEST, RELEASES
from tests.support.waiting import TIMEOUT, wait_until_at_least

NODE_COUNT = 3
LARGE_VALUE = 30_000
"""Only two values of this size fit in a datagram."""
FINAL_ROUNDS = 6
"""Enough handshakes for a node to fetch two members that have five large values each."""


class ModelCluster:
    """Models of nodes, which ask the ``Membership`` directly."""

    address = "127.0.0.1:7280"

    def __init__(self, membership: Membership, releases: list[str]) -> None:
        self.membership = membership
        self.models = [ModelNode(release) for release in releases]

    def gossip_with_machine(self, node: int) -> None:
        answer = self.membership.answer(SynRecord(cluster_id="test", digest=self.models[node].digest()))
        self.models[node].receive(decode(encode(answer)))

    def gossip(self, node: int, peer: int) -> None:
        self.models[node].gossip_with(self.models[peer])

    def live_keys(self, node: int) -> dict[str, dict[str, tuple[str, str]]]:
        """Return the value and status of each live key that a node has, by member."""
        return {member.node_id: replica.live_keys() for member, replica in self.models[node].replicas.items()}


class RealCluster(ModelCluster):
    """Real nodes, which gossip with a ``ChitchatNode_am``. The models run alongside them, and have to agree."""

    def __init__(self, membership: Membership, releases: list[str], stack: ExitStack) -> None:
        super().__init__(membership, releases)
        self.socket = stack.enter_context(GossipSocket("127.0.0.1:0"))
        self.socket.ins.settimeout(TIMEOUT)
        self.address = f"127.0.0.1:{self.socket.ins.getsockname()[1]}"
        self.machine = ChitchatNode_am(cluster=membership, opened_socket=self.socket, verbose=False)
        settings = [
            {"version": release, "node_id": str(node), "interval": NO_GOSSIP} for node, release in enumerate(releases)
        ]
        self.nodes: RunningNodes = stack.enter_context(running_nodes(*settings))
        for node in self.nodes.address:
            self.nodes.wait_for_first_round(node)

    def gossip_with_machine(self, node: int) -> None:
        self.nodes.ask(str(node), "gossip", peer=self.address)
        reply = self.machine.make_reply(self.socket.recv())
        self.machine.send_reply(reply)
        self.socket.recv()  # the Ack, which shows that the node has handled our SynAck
        self.models[node].receive(decode(bytes(reply["Chitchat"])))
        self._check_model(node)

    def gossip(self, node: int, peer: int) -> None:
        expected_heartbeat = self._heartbeat(peer) + 2  # one for the Syn, and one for the Ack
        self.nodes.ask(str(node), "gossip", peer=self.nodes.address[str(peer)])
        wait_until_at_least(lambda: self._heartbeat(peer), expected_heartbeat)
        super().gossip(node, peer)
        self._check_model(node)
        self._check_model(peer)

    def live_keys(self, node: int) -> dict[str, dict[str, tuple[str, str]]]:
        found = {}
        for node_id, member in self._simulated_members(node).items():
            live = [key for key in member["key_values"] if key["status"] != "Delete"]
            found[node_id] = {key["key"]: (key["value"], key["status"]) for key in live}
        return found

    def _simulated_members(self, node: int) -> dict[str, dict]:
        members = self.nodes.members_known_to(str(node))
        return {node_id: member for node_id, member in members.items() if node_id not in self.nodes.address}

    def _heartbeat(self, node: int) -> int:
        return self.nodes.members_known_to(str(node))[str(node)]["heartbeat"]

    def _check_model(self, node: int) -> None:
        real_versions = {
            node_id: (member["last_gc_version"], member["max_version"])
            for node_id, member in self._simulated_members(node).items()
        }
        entries = self.models[node].digest()
        assert {entry.node_id: (entry.last_gc_version, entry.max_version) for entry in entries} == real_versions
        assert super().live_keys(node) == self.live_keys(node)


def run_trial(seed: int, *, real_nodes: bool = False) -> str | None:
    """Run one random script. If a node ends up with the wrong keys, return an account of what happened."""
    rng = random.Random(seed)
    membership = Membership("test")
    releases = [rng.choice([RELEASES[0], NEWEST]) for _ in range(NODE_COUNT)]
    with ExitStack() as stack:
        cluster = RealCluster(membership, releases, stack) if real_nodes else ModelCluster(membership, releases)
        has_large_values = rng.random() < 0.15
        value_size = LARGE_VALUE if has_large_values else 0
        log = [f"the nodes run {releases}"]
        scripts = [
            EditScript(rng, membership, node_id, cluster.address, value_size, log)
            for node_id in ("first", "second")[: rng.choice([1, 1, 2])]
        ]
        # chitchat itself can give a removed key back to a node that is partway through fetching a large member.
        _act_at_random(rng, cluster, scripts, log, nodes_relay=not has_large_values)

        for script in scripts:
            script.rejoin()
        for _ in range(FINAL_ROUNDS):
            for node in range(NODE_COUNT):
                cluster.gossip_with_machine(node)

        expected = {script.member.node_id: script.live_keys() for script in scripts}
        for node in range(NODE_COUNT):
            found = cluster.live_keys(node)
            if found != expected:
                outcome = f"node {node} has {found} instead of {expected}"
                return "\n".join([*log, " ".join(outcome.split())])
    return None


def _act_at_random(
    rng: random.Random, cluster: ModelCluster, scripts: list[EditScript], log: list[str], *, nodes_relay: bool
) -> None:
    """Make edits and handshakes in a random order. A node joins with its first handshake."""
    weights = {"edit": rng.choice([3, 10]), "gossip": 6, "relay": 4 if nodes_relay else 0, "leave": 0.3, "rejoin": 1}
    for action in rng.choices(list(weights), list(weights.values()), k=rng.randint(5, 60)):
        script = rng.choice(scripts)
        node, peer = rng.sample(range(NODE_COUNT), 2)
        match action:
            case "edit":
                script.edit()
            case "gossip":
                log.append(f"node {node} gossips with the machine")
                cluster.gossip_with_machine(node)
            case "relay":
                log.append(f"node {node} gossips with node {peer}")
                cluster.gossip(node, peer)
            case "leave":
                script.leave()
            case "rejoin":
                script.rejoin()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("first_seed", type=int)
    parser.add_argument("last_seed", type=int)
    parser.add_argument("--real", action="store_true", help="use real nodes instead of the model")
    options = parser.parse_args()
    seeds = range(options.first_seed, options.last_seed + 1)
    failures = 0
    for seed in seeds:
        try:
            account = run_trial(seed, real_nodes=options.real) or run_lease_trial(seed, real_nodes=options.real)
        except AssertionError, ValueError:
            account = traceback.format_exc()
        if account:
            failures += 1
            print(f"seed {seed}: {account}\n", flush=True)
    print(f"{failures} of {len(seeds)} scripts failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
