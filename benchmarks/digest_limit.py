# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the exact digest sizes at which real nodes stop responding or panic, for docs/reference/protocol-details.md.

    python -m benchmarks.digest_limit [--versions 0.9 0.10 ...]

Build tests/peer first, and allow a few minutes. For each size, we start a fresh node and tell it about made-up members
until its digest is exactly that large. Then we test one of three cases:

- own Syn: Can the node still send a Syn?
- newcomer: Does it respond to a Syn with an empty digest?
- member: Does it respond to a Syn with the same digest as its own?

Sizes refer to the compressed digest if both the node and the Syn use protocol V1, and to the V0 digest otherwise. All
the members have our address, so the node never contacts anyone else. It has no key-values to add to its responses.
"""

import argparse
import random
import string
import subprocess
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import pairwise, product
from typing import Literal, NamedTuple

from scapy_chitchat.net.udp import Line
from scapy_chitchat.node.requests import ask, empty_syn_ack, send, syn
from scapy_chitchat.records.classes import Message, NodeDigest, Syn, SynAck
from scapy_chitchat.records.codec import decode
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.support.peers import RunningNodes, running_nodes
from tests.support.releases import RELEASES, RELEASES_WITH_V1
from tests.support.waiting import TIMEOUT

CLUSTER = "test"
GOSSIP_INTERVAL_MS = 3_600_000
"""This is so long that after its first round, the node only gossips when we tell it to."""

INITIAL_SIZES = (60_000, *range(65_350, 65_551, 25), 66_000, 70_000)
"""The sizes that we try first. Where two neighbors have different outcomes, we bisect to find the exact byte."""

MAX_PROBES = 30
"""How many responses to read while waiting for a node's own Syn. It may handle several of our probes first."""
PROBE_TIMEOUT = 0.1
MEMBERS_PER_MESSAGE = 30
EMPTY_CLUSTER_ID_SIZE = 2
ROOM_FOR_PADDING = 3000
MAX_PADDING_CHARACTERS = 4500


class Question(NamedTuple):
    """One row of the table: a chitchat release, the case to test, and the protocols of the node and the Syn."""

    version: str
    what: Literal["own Syn", "newcomer", "member"]
    node_protocol: int = 0
    syn_protocol: int = 0


def questions(version: str) -> Iterator[Question]:
    """Yield every combination of case and protocols that a chitchat release supports."""
    protocols = (0, 1) if version in RELEASES_WITH_V1 else (0,)
    for node_protocol, syn_protocol in product(protocols, repeat=2):
        if node_protocol == syn_protocol:
            yield Question(version, "own Syn", node_protocol, syn_protocol)
        yield Question(version, "newcomer", node_protocol, syn_protocol)
        yield Question(version, "member", node_protocol, syn_protocol)


def digest_size(digest: Sequence[NodeDigest], protocol: int) -> int:
    """Return the number of bytes that a digest takes up in a message."""
    return len(syn(protocol, "", digest)) - HEADER_SIZE - EMPTY_CLUSTER_ID_SIZE


def padding_entry(digest: list[NodeDigest], size: int, protocol: int) -> NodeDigest:
    """Return an extra entry whose name is just long enough to bring a digest to exactly ``size`` bytes."""

    def size_with(entry: NodeDigest) -> int:
        return digest_size([*digest, entry], protocol)

    address = digest[0].gossip_advertise_addr
    while True:
        name = "z" + random_string(MAX_PADDING_CHARACTERS)  # the "z" makes the node sort this entry last
        candidates = [NodeDigest(name[:length], 1, address, 1, 0, 0) for length in range(1, len(name))]
        closest = bisect_left(candidates, size, key=size_with)
        # Compressed sizes don't grow evenly, so try the nearby lengths too, and then another name.
        for entry in candidates[max(closest - 20, 0) : closest + 20]:
            if size_with(entry) == size:
                return entry


def random_string(length: int) -> str:
    return "".join(random.choices(string.ascii_letters + string.digits, k=length))


def filler_entries(size: int, protocol: int, address: str) -> list[NodeDigest]:
    """Return entries that add up to a little under ``size`` bytes. Their names are random, so they compress poorly."""
    digest: list[NodeDigest] = []
    while digest_size(digest, protocol) < size - ROOM_FOR_PADDING:
        digest.append(NodeDigest(f"member-{len(digest):04}-{random_string(1000)}", 1, address, 1, 0, 0))
    return digest


def introduce_members(connection: Line, digest: list[NodeDigest]) -> None:
    """Tell a node about members. We use SynAcks, because it can respond to those without sending its own digest."""
    for start in range(0, len(digest), MEMBERS_PER_MESSAGE):
        syn_ack = empty_syn_ack(0, digest[start : start + MEMBERS_PER_MESSAGE])
        assert ask(connection, syn_ack, TIMEOUT, lambda data, _: data)


def outcome(question: Question, size: int) -> str:
    """Start a node, grow its digest to ``size`` bytes, and return how it behaves, such as "answers" or "panics"."""
    node = {"node_id": "a", "generation": 1, "version": question.version, "cluster_id": CLUSTER}
    node["interval"] = GOSSIP_INTERVAL_MS
    if question.node_protocol:
        node["protocol"] = 1
    with running_nodes(node, stderr=subprocess.DEVNULL) as nodes:
        nodes.wait_for_first_round("a")  # a late one would send us a Syn, which we would mistake for an answer
        host, _, port = nodes.address["a"].rpartition(":")
        with Line((host, int(port))) as connection:
            return _run_experiment(question, size, nodes, connection)


def _run_experiment(question: Question, size: int, nodes: RunningNodes, connection: Line) -> str:
    protocol = min(question.node_protocol, question.syn_protocol)
    our_address = "{}:{}".format(*connection.own_address)
    filler = filler_entries(size, protocol, our_address)
    introduce_members(connection, filler)
    # Each message increases the node's heartbeat. We have yet to send the padding entry, and possibly a Syn.
    messages_to_come = 1 if question.what == "own Syn" else 2
    heartbeat = nodes.members_known_to("a")["a"]["heartbeat"] + messages_to_come
    digest = [NodeDigest("a", 1, nodes.address["a"], heartbeat, 0, 0), *filler]
    padding = padding_entry(digest, size, protocol)
    introduce_members(connection, [padding])

    if question.what == "own Syn":
        assert nodes.ask("a", "gossip", peer=our_address)["ok"]
        sent = any(isinstance(next_message(nodes, connection), Syn) for _ in range(MAX_PROBES))
        return "sent" if sent else "not sent"
    message = syn(question.syn_protocol, CLUSTER, [*digest, padding] if question.what == "member" else ())
    if len(message) > MAX_DATAGRAM:
        return "Syn too large"
    send(connection, message)
    answer = next_message(nodes, connection)
    if isinstance(answer, SynAck):
        assert digest_size(answer.digest, protocol) == size
        return "answers"
    return "silent" if answer else "panics"


def next_message(nodes: RunningNodes, connection: Line) -> Message | None:
    """Return the node's next message, or None if it has panicked and closed its socket.

    To avoid waiting for a timeout, we probe it with a Syn from another cluster. If it had nothing else to send, the
    next message is its BadCluster response.
    """
    while True:
        try:
            data = ask(connection, syn(0, "another"), PROBE_TIMEOUT, lambda data, _: data)
        except ConnectionRefusedError:
            assert nodes.ask("a", "state")["panics"] == 1
            return None
        if data:
            return decode(data)


def find_thresholds(question: Question, low: int, high: int, at_low: str, at_high: str) -> Iterator[tuple[int, str]]:
    """Bisect between two sizes with known outcomes. Yield each size at which a new outcome starts, and that outcome."""
    if at_low == at_high:
        return
    if high - low == 1:
        yield high, at_high
        return
    middle = (low + high) // 2
    at_middle = outcome(question, middle)
    yield from find_thresholds(question, low, middle, at_low, at_middle)
    yield from find_thresholds(question, middle, high, at_middle, at_high)


def measure_ranges(question: Question) -> str:
    """Find the range of sizes for each outcome, and return a summary like "answers to 65,403; panics from 65,404"."""
    outcomes = {size: outcome(question, size) for size in INITIAL_SIZES}
    summary = outcomes[INITIAL_SIZES[0]]
    for low, high in pairwise(INITIAL_SIZES):
        for size, new_outcome in find_thresholds(question, low, high, outcomes[low], outcomes[high]):
            summary += f" to {size - 1:,}; {new_outcome} from {size:,}"
    return summary


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--versions", nargs="+", choices=RELEASES, default=RELEASES)
    print("version  node  Syn                outcome by the size of the node's digest, in bytes")
    for version in parser.parse_args().versions:
        for question in questions(version):
            case = f"{question.what}, V{question.syn_protocol}"
            print(f"{version:<9}V{question.node_protocol}    {case:<17}  {measure_ranges(question)}", flush=True)


if __name__ == "__main__":
    main()
