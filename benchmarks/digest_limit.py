# SPDX-License-Identifier: GPL-2.0-or-later
"""What nodes of each version do when their own digest nears the size of a datagram, and from which byte on.

    python -m benchmarks.digest_limit [--versions 0.9 0.10 …]

Needs tests/peer to be built; takes a few minutes. Each line is one question to a node, with the sizes of the node's own
digest at which it answers, is silent or panics. The questions are:

- own Syn: does the node send it?
- newcomer: a Syn with an empty digest
- member: a Syn with the same digest as the node's own, as from all members that know the same

"node" is the protocol version that the node is set to; the Syn names its own. The digest is measured as V1 where both
are V1, else as V0.

Each size is tried on a fresh node. The node learns the members from SynAcks, which it can answer whatever the size of
its own digest is. All members have the address of this program, so the node sends nothing to any other address. It has
no key-values: these make an answer larger.
"""

from __future__ import annotations

import argparse
import random
import string
import subprocess
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from scapy_chitchat.net.udp import Line
from scapy_chitchat.node.requests import ask, empty_syn_ack, send, syn
from scapy_chitchat.records.classes import Message, NodeDigest, Syn, SynAck
from scapy_chitchat.records.codec import decode
from scapy_chitchat.wire.headers import HEADER_SIZE
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.support.peers import RunningNodes, running_nodes
from tests.support.waiting import TIMEOUT

VERSIONS = ("0.9", "0.10", "0.11", "0.12", "0.13")
CLUSTER = "test"
NEVER = 3_600_000
"""Milliseconds between gossip rounds: a node sends nothing by itself."""

SIZES = (60_000, *range(65_350, 65_551, 25), 66_000, 70_000)
"""The search begins here. Between two of these with different outcomes it looks for the exact byte."""

REPEATS = 30
"""A node that is to send a Syn and to read a message begins with either. After so many answers it has done both."""


class Question(NamedTuple):
    """Something that a node with a large digest has to do."""

    version: str
    what: str
    """``own Syn``, ``newcomer`` or ``member``."""
    node_protocol: int = 0
    syn_protocol: int = 0


def questions(version: str) -> Iterator[Question]:
    """All questions to a node of this version."""
    both = version in ("0.12", "0.13")
    for node, asker in ((0, 0), (0, 1), (1, 0), (1, 1)) if both else ((0, 0),):
        if node == asker:
            yield Question(version, "own Syn", node, asker)
        yield Question(version, "newcomer", node, asker)
        yield Question(version, "member", node, asker)


# --- a digest of an exact size ---


def digest_size(digest: Sequence[NodeDigest], protocol: int) -> int:
    """The bytes that a digest takes in a message."""
    return len(syn(protocol, "", digest)) - HEADER_SIZE - 2


def with_size(digest: list[NodeDigest], size: int, protocol: int) -> NodeDigest:
    """The entry that makes a digest exactly ``size`` bytes large. It is the last one in a node's order."""

    def total(entry: NodeDigest) -> int:
        return digest_size([*digest, entry], protocol)

    while True:
        name = "z" + random_text(4500)
        address = digest[0].gossip_advertise_addr
        entries = [NodeDigest(name[:length], 1, address, 1, 0, 0) for length in range(1, len(name))]
        near = bisect_left(entries, size, key=total)
        for entry in entries[max(near - 20, 0) : near + 20]:  # compressed sizes skip some numbers
            if total(entry) == size:
                return entry


def random_text(length: int) -> str:
    """Letters and digits, which hardly compress."""
    return "".join(random.choices(string.ascii_letters + string.digits, k=length))


def members(size: int, protocol: int, address: str) -> list[NodeDigest]:
    """Members whose entries take a little less than ``size`` bytes."""
    digest: list[NodeDigest] = []
    while digest_size(digest, protocol) < size - 3000:
        digest.append(NodeDigest(f"member-{len(digest):04}-{random_text(1000)}", 1, address, 1, 0, 0))
    return digest


# --- a node with it ---


def teach(line: Line, digest: list[NodeDigest]) -> None:
    """Have a node learn members, without having it send its own digest."""
    for start in range(0, len(digest), 30):
        assert ask(line, empty_syn_ack(0, digest[start : start + 30]), TIMEOUT, lambda data, _: data)


def outcome(question: Question, size: int) -> str:
    """What a fresh node does whose own digest has this size."""
    node = {"node_id": "a", "generation": 1, "version": question.version, "cluster_id": CLUSTER, "interval": NEVER}
    if question.node_protocol:
        node["protocol"] = 1
    with running_nodes(node, stderr=subprocess.DEVNULL) as nodes:
        nodes.wait_for_first_round("a")  # a late one would send us a Syn, which we would mistake for an answer
        host, _, port = nodes.address["a"].rpartition(":")
        with Line((host, int(port))) as line:
            return _outcome(question, size, nodes, line)


def _outcome(question: Question, size: int, nodes: RunningNodes, line: Line) -> str:
    measured_in = min(question.node_protocol, question.syn_protocol)
    here = "{}:{}".format(*line.own_address)
    known = members(size, measured_in, here)
    teach(line, known)
    # the node's own heartbeat rises with each message: with the last entry, and with the Syn
    heartbeat = nodes.members_known_to("a")["a"]["heartbeat"] + 1 + (question.what != "own Syn")
    digest = [NodeDigest("a", 1, nodes.address["a"], heartbeat, 0, 0), *known]
    last = with_size(digest, size, measured_in)
    teach(line, [last])
    if question.what == "own Syn":
        assert nodes.ask("a", "gossip", peer=here)["ok"]
        sent = any(isinstance(next_message(nodes, line), Syn) for _ in range(REPEATS))
        return "sent" if sent else "not sent"
    message = syn(question.syn_protocol, CLUSTER, [*digest, last] if question.what == "member" else ())
    if len(message) > MAX_DATAGRAM:
        return "no such Syn"
    send(line, message)
    answer = next_message(nodes, line)
    if isinstance(answer, SynAck):
        assert digest_size(answer.digest, measured_in) == size
        return "answers"
    return "silent" if answer else "panics"


def next_message(nodes: RunningNodes, line: Line) -> Message | None:
    """The next message that a node sends; None after a panic, when nothing listens at its port any more.

    The node is sent a Syn of another cluster, which it answers with BadCluster: that comes where nothing else does.
    """
    while True:
        try:
            data = ask(line, syn(0, "another"), 0.1, lambda data, _: data)
        except ConnectionRefusedError:
            assert nodes.ask("a", "state")["panics"] == 1
            return None
        if data:
            return decode(data)


# --- the table ---


def changes(question: Question, low: int, high: int, before: str, after: str) -> Iterator[tuple[int, str]]:
    """The sizes above ``low`` and up to ``high`` from which on the outcome is another one."""
    if before == after:
        return
    if high - low == 1:
        yield high, after
        return
    middle = (low + high) // 2
    between = outcome(question, middle)
    yield from changes(question, low, middle, before, between)
    yield from changes(question, middle, high, between, after)


def ranges(question: Question) -> str:
    """The outcomes by size, in words."""
    found = {size: outcome(question, size) for size in SIZES}
    steps = [(0, found[SIZES[0]])]
    for low, high in pairwise(SIZES):
        steps += changes(question, low, high, found[low], found[high])
    ends = [f" to {start - 1:,}" for start, _ in steps[1:]]
    words = [f"{after}{f' {start:,}' * bool(start)}{end}" for (start, after), end in zip(steps, ends, strict=False)]
    start, after = steps[-1]
    return "; ".join([*words, f"{after} from {start:,}" if start else after])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--versions", nargs="+", choices=VERSIONS, default=VERSIONS)
    print("version  node  Syn                bytes of the node's own digest")
    for version in parser.parse_args().versions:
        for question in questions(version):
            syn_of = f"{question.what}, V{question.syn_protocol}"
            print(f"{version:<9}V{question.node_protocol}    {syn_of:<17}  {ranges(question)}", flush=True)


if __name__ == "__main__":
    main()
