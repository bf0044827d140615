# SPDX-License-Identifier: GPL-2.0-or-later
"""The source of all random values in cases: a seeded generator that favours values likely to trigger bugs.

The same seed gives the same values in every Python version, because we only use ``getrandbits``, whose results are
stable, and nothing depends on ``hash`` or on the order of a set.
"""

import random
from collections.abc import Sequence
from dataclasses import dataclass

from scapy_chitchat.records.classes import NodeDigest
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

DEFAULT_RECEIVER = ChitchatId("receiver", 1, "127.0.0.1:7280")
"""The identity of the target while its own is unknown."""


ODD_ADDRESSES = (
    "0.0.0.0:0", "0.0.0.0:7280", "127.0.0.1:0", "127.66.0.1:65535", "255.255.255.255:65535", "224.0.0.1:7280",
    "[::]:0", "[::1]:9", "[::ffff:127.66.0.1]:9", "[ff02::1]:7280",
)  # fmt: skip
"""Addresses that a node should not gossip to, and that no router forwards."""


@dataclass(frozen=True)
class Context:
    """What the strategies need to know about the node under test."""

    cluster_id: str = "default"
    """The node's cluster ID, which it requires in a Syn."""
    receiver: ChitchatId = DEFAULT_RECEIVER
    """The node's own identity, so that cases can impersonate it."""
    captured: tuple[bytes, ...] = ()
    """Captured messages, for the strategies that mutate real traffic."""
    members: tuple[ChitchatId, ...] = ()
    """The other real nodes of the receiver's cluster. Oracles check what the receiver holds of them."""
    held: tuple[NodeDigest, ...] = ()
    """The receiver's last digest, for the strategies that continue from there."""
    odd_addresses: tuple[str, ...] = ODD_ADDRESSES
    """Those of ODD_ADDRESSES that may be used."""
    corpus: Sequence[tuple[bytes, ...]] = ()
    """Cases that reached new code, for the strategy that changes them. They have the ids of ANY_NODE."""


ANY_NODE = Context()
"""The context of cases that are for no particular node."""

NUMBERS = tuple(
    sorted(
        {0, 1, 2, 3, 10**9, MAX_U64 - 1}
        | {2**bits for bits in (7, 8, 15, 16, 31, 32, 53, 63)}
        | {2**bits - 1 for bits in (7, 8, 15, 16, 31, 32, 53, 63, 64)}
    )
)
"""Boundaries of numbers with 8, 16, 32, 53 and 64 bits."""

LENGTHS = (0, 1, 2, 3, 4, 127, 128, 255, 256, 16383, 16384, 16385, 32767, 32768, 49152, 65534, 65535)
"""Boundaries of 16-bit lengths, and of blocks."""

WORDS = ("a", "b", "k", "key", "node-0", "READY", "enabled_services", "grpc_advertise_addr", "indexer.task:01", "127")
"""Ordinary keys, values and names."""

EDGE_TEXTS = (
    "", "\0", "\x7f", "\x80", "é", "ß", "\u07ff", "\u0800", "日本", "\ud7ff", "\ue000", "\ufeff", "\uffff", "\u202e",
    "a\u0301", "\U00010000", "\U0010ffff", "a\n", "\x1b[31m", "%s", "'\"", "é" * 3, " ",
)  # fmt: skip
"""Texts at the boundaries of UTF-8's encoding forms, and others that programs often handle wrongly."""

FAKE_NODES = tuple(
    ChitchatId(f"node-{name}", generation, f"127.66.{generation}.{name + 1}:9")
    for name in range(4)
    for generation in (1, 2)
)
"""The nodes that most cases are about. There are only a few, so that a case runs into the state left by earlier ones.
Nothing listens on their addresses."""


_ASCII = bytes(32 + byte % 95 for byte in range(256))
"""A printable character for each byte."""


class Draw:
    """A generator of the random values in a case. The same seed gives the same values."""

    def __init__(self, seed: int, context: Context) -> None:
        self.context = context
        self._seed = seed
        self.bits = random.Random(seed).getrandbits
        """Returns a random number of up to so many bits."""

    def shared(self, number: int, cases: int) -> Draw:
        """Return a generator that gives several consecutive cases of a strategy the same values.

        ``number``: the number of this case. ``cases``: how many cases get the same values.
        """
        # The case number is the lowest part of the seed (see registry.case). The high bit keeps these seeds distinct.
        return Draw((1 << 160) + self._seed - number + number // cases, self.context)

    def below(self, end: int) -> int:
        """Return a random number from 0 to ``end - 1``."""
        return self.bits(48) % end

    def between(self, first: int, last: int) -> int:
        """Return a random number from ``first`` to ``last``."""
        return first + self.bits(48) % (last - first + 1)

    def chance(self, percent: int) -> bool:
        """Return True in ``percent`` of 100 calls on average."""
        return self.bits(48) % 100 < percent

    def pick[T](self, choices: Sequence[T]) -> T:
        """Return one of the choices at random."""
        return choices[self.bits(48) % len(choices)]

    def weighted[T](self, choices: Sequence[tuple[int, T]]) -> T:
        """Return one of the values at random. ``choices``: pairs of a weight and a value."""
        left = self.below(sum(weight for weight, _ in choices))
        for weight, choice in choices:
            left -= weight
            if left < 0:
                return choice
        raise AssertionError

    def some[T](self, items: Sequence[T], max_count: int) -> list[T]:
        """Return up to ``max_count`` of the items, chosen at random. They stay in their order."""
        left = min(self.below(max_count + 1), len(items))
        chosen = []
        for index, item in enumerate(items):
            if self.below(len(items) - index) < left:
                chosen.append(item)
                left -= 1
        return chosen

    def data(self, size: int) -> bytes:
        """Return ``size`` random bytes."""
        return self.bits(size * 8).to_bytes(size, "little") if size else b""

    # --- numbers ---

    def number(self) -> int:
        """Return a random number of up to 64 bits. Most are small, or at a boundary such as 2^32."""
        kind = self.below(10)
        if kind < 4:
            return self.below(12)
        if kind < 8:
            return self.pick(NUMBERS)
        return self.bits(self.between(1, 64))

    def near(self, number: int) -> int:
        """Return ``number``, or a number close to it, and rarely any other number."""
        kind = self.below(10)
        if kind < 8:
            return min(max(number + self.between(-2, 3), 0), MAX_U64)
        return self.number() if kind == 8 else self.below(8)

    # --- strings ---

    def word(self) -> str:
        """Return a short ordinary string, or occasionally an unusual one."""
        return self.pick(EDGE_TEXTS) if self.below(400) == 0 else self.pick(WORDS)

    def text(self) -> str:
        """Return a random string of the kind that programs often mishandle."""
        kind = self.below(10)
        if kind < 3:
            return self.pick(EDGE_TEXTS)
        if kind < 6:
            return "".join(self.pick((*EDGE_TEXTS, *WORDS)) for _ in range(self.between(1, 5)))
        if kind < 8:
            return "".join(self._character() for _ in range(self.between(1, 20)))
        return self.pick((*WORDS, "é", "日", "\0")) * self.between(1, 100)

    def long_text(self) -> str:
        """Return a string of up to 65,535 bytes, whose length is at or just below a boundary such as 255 or 16,384."""
        size = max(self.pick(LENGTHS) - self.pick((0, 0, 0, 1, 60, 100)), 0)
        unit = self.pick(("a", "a", "é", "日", "\U0001f600", self.characters(200)))
        return unit * (size // len(unit.encode()))

    def characters(self, count: int) -> str:
        """Return ``count`` random characters of printable ASCII, which compress badly."""
        return self.data(count).translate(_ASCII).decode("ascii")

    def _character(self) -> str:
        code = self.bits(self.pick((7, 8, 11, 16, 20)))
        return chr(code) if not 0xD800 <= code < 0xE000 else "\ufffd"

    # --- nodes ---

    def real_node(self) -> ChitchatId:
        """Return the id of the receiver, or of another real member of its cluster."""
        members = self.context.members
        return self.pick(members) if members and self.chance(60) else self.context.receiver

    def identity(self) -> ChitchatId:
        """Return the id of a node: mostly one of FAKE_NODES, rarely a real node or an id with unusual values."""
        kind = self.below(40)
        if kind == 0:
            return self.real_node()
        if kind == 1:
            return self.pick(FAKE_NODES)._replace(gossip_advertise_addr=self.pick(self.context.odd_addresses))
        if kind == 2:
            return self.pick(FAKE_NODES)._replace(generation_id=self.number())
        return self.pick(FAKE_NODES)

    def identities(self, max_count: int) -> list[ChitchatId]:
        """Return the ids of one to ``max_count`` different nodes."""
        identities = {self.identity(): None for _ in range(self.between(1, max_count))}
        return list(identities)
