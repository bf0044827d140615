# SPDX-License-Identifier: GPL-2.0-or-later
"""Simulates one honest member, the *witness*, and checks the target's copy of its state.

We know exactly what the witness has written, so any difference in the copy must come from a case that mentioned it. A
real member would repair some of that damage just by gossiping. So the witness gossips a few more times too, and we only
report the differences that remain.
"""

from collections.abc import Iterator
from dataclasses import replace

from scapy_chitchat.fuzz.failures.catalogue import COLLECTED, DROPPED, HEARTBEAT, IGNORED, KEPT_ALIVE, VERSION, WRITTEN
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.oracles.generations import FAR
from scapy_chitchat.fuzz.strategies.messages import entry, section, syn_ack
from scapy_chitchat.fuzz.targets.target import Target, Wanted
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId

NODE_ID = "witness"
"""The member's node_id."""

ADDRESS = "127.66.0.200:9"
"""A loopback address on which nothing listens."""

KEYS = ("a0", "b1", "k2", "key3")
"""The witness's keys. Cases use the same names, so that they sometimes overwrite one."""

INTRODUCTIONS = 8
"""How many times the witness tries to introduce itself. This is enough even if a third of the messages are lost."""

ROUNDS = 8
"""How many times it gossips to repair a wrong copy. With too few, lost messages would look like lasting damage."""


class Witness:
    """An honest member that the fuzzer simulates, in order to check the target's copy of it."""

    def __init__(self) -> None:
        self._generation_id = 0
        self._id = ChitchatId(NODE_ID, 0, ADDRESS)
        self._heartbeat = self._version = 0
        self._keys: dict[str, KeyValueOp] = {}
        self._is_known = False

    def begin(self, target: Target) -> None:
        """Join the target's cluster. A node that we can't restart may still know us, so it gets a new generation."""
        self._generation_id = 1 if target.launcher.process else self._generation_id + 1
        self._id = ChitchatId(NODE_ID, self._generation_id, ADDRESS)
        self._heartbeat = self._version = 0
        self._keys = {}
        for key in KEYS:
            self.write(key)
        others = tuple(member for member in target.prober.context.members if member.node_id != NODE_ID)
        target.prober.context = replace(target.prober.context, members=(*others, self._id))
        self._is_known = self._introduce(target)

    def write(self, key: str) -> None:
        """Write one of the witness's keys with the next version, without gossiping it yet."""
        self._version += 1
        self._keys[key] = KeyValueOp(key, _value_of(self._version), self._version, "Set")

    def _gossip(self, target: Target) -> None:
        """Send the target the next heartbeat and the key-values that it is missing, and then refresh its view."""
        self._heartbeat += 1
        copy = target.prober.view.generations.get(self._id)
        since = copy.max_version if copy else 0
        newer = sorted((op for op in self._keys.values() if op.version > since), key=lambda op: op.version)
        delta = section(self._id, newer, from_version_excluded=since) if newer else []
        target.tell(encode(syn_ack([entry(self._id, self._heartbeat, 0, self._version)], delta)))
        target.prober.ask_all()

    def _introduce(self, target: Target) -> bool:
        """Gossip until the target has a correct copy of the witness. Return False if it never does."""
        for _ in range(INTRODUCTIONS):
            self._gossip(target)
            if self._id in target.prober.view.generations and not list(self._differences(target)):
                return True
        return False

    def check(self, target: Target, wanted: Wanted) -> Iterator[Failure]:
        """Yield a failure for each error in the target's copy of the member that more gossip does not correct."""
        if not self._is_known:
            return
        differences = [failure for failure in self._differences(target, wanted) if wanted(failure.group)]
        yield from (failure for failure in differences if failure.by_design)  # even if gossip would repair them
        lasting = [failure for failure in differences if not failure.by_design]
        for _ in range(ROUNDS):
            if not lasting:
                break
            self.write(KEYS[0])
            self._gossip(target)
            remaining = set(self._differences(target))
            lasting = [failure for failure in lasting if failure in remaining]
        yield from lasting

    def _differences(self, target: Target, wanted: Wanted = lambda group: True) -> Iterator[Failure]:
        """Yield a failure for each error in the target's copy of the witness. Having no copy isn't an error."""
        copy = target.prober.view.generations.get(self._id)
        if copy is None:
            return
        if copy.heartbeat > self._heartbeat + FAR:
            yield HEARTBEAT
        elif copy.heartbeat > self._heartbeat:
            yield KEPT_ALIVE
        if copy.max_version > self._version + FAR:
            yield VERSION
        elif copy.max_version < self._version:
            yield IGNORED
        if copy.last_gc_version > self._version + FAR:
            yield COLLECTED
        keys = target.prober.view.keys(self._id)
        are_keys_missing = wanted(DROPPED.group) and bool(self._keys.keys() - keys.keys())
        if are_keys_missing and target.ask_about(self._id).is_missing_any(self._id, self._keys.values()):
            yield DROPPED
        if any(key not in self._keys or op.value != _value_of(op.version) for key, op in keys.items()):
            yield WRITTEN


def _value_of(version: int) -> str:
    """Return the value that the witness writes at this version, so that we can tell an old value from a forged one."""
    return f"{NODE_ID} {version}"
