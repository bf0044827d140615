# SPDX-License-Identifier: GPL-2.0-or-later
"""Learns the keys of real members from a node, also those that it sets late, and follows their ids across starts."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from scapy_chitchat.fuzz.oracles.delayed_failures import await_failure
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.keys import keys_in
from scapy_chitchat.fuzz.strategies.real_keys import RealKeys
from scapy_chitchat.fuzz.targets.prober import OBSERVER
from scapy_chitchat.fuzz.targets.readiness import StartupWatch, translator
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId

SETTLING = 6.0
"""The most seconds for which the first node is watched for further keys after its check has passed."""

MAX_REPEATS = 4
"""How often late keys make the tests begin again. Some nodes have keys that look new in each start."""

_LOOK_EVERY = 0.25


class KeyLearner:
    """Keeps the ``real`` keys. ``on_keys``: gets the deviations from new keys, and whether they are late."""

    def __init__(
        self, target: Target, captured: Sequence[bytes], on_keys: Callable[[list[Deviation], bool], None]
    ) -> None:
        """Take the ``captured`` messages with their original hosts, so that ``real`` knows what it rewrites."""
        self.real = RealKeys()
        self._target = target
        self._repeats = 0
        self.oldest_age = 0.0
        """The highest age at which a node's keys have been learned. Keys that it sets even later are still unknown."""
        self._on_keys = on_keys
        self._captured = list({op.key: op for op in keys_in(captured)}.values())
        self._others = [member for member in target.prober.view.generations if not _is_forged(member)]
        self._first_keys = target.prober.own_keys()
        """The node's keys with the ids that they had when they were first seen, which ``real`` has too."""
        self._watch = StartupWatch(target.starter.startup, self._first_keys)

    def learn(self) -> bool:
        """Learn the keys that real members have set by now. Return True if the node has only now got some."""
        target = self._target
        own = target.prober.own_keys()
        self.oldest_age = max(self.oldest_age, target.starter.age)
        has_changed = self._watch.see(own, target.starter.age)
        as_first = translator(own, self._first_keys)
        own = {as_first(key): as_first(value) for key, value in own.items()}
        self._first_keys.update((key, own[key]) for key in list(own)[:1000] if key in self.real.values or has_changed)
        others = (member for member in (*target.prober.context.members, *self._others) if not _is_forged(member))
        ops = [
            op
            for member in others
            if member != target.prober.context.receiver
            for op in target.prober.view.keys(member).values()
        ]
        own_ops = [KeyValueOp(key, value, 1, "Set") for key, value in own.items()]
        captured, self._captured = [op for op in self._captured if op.key not in own], []
        self._repeats += has_changed
        has_changed = has_changed and self._repeats <= MAX_REPEATS
        # the node's own values count more than the capture's
        self._on_keys(self.real.learn([*own_ops, *ops, *captured, *own_ops]), has_changed)
        return has_changed

    def begin(self, *, is_start_quick: bool) -> None:
        """Learn the first keys. Watch a node that has started slowly a little longer, before members influence it."""
        target = self._target
        if target.launcher.check and not is_start_quick:
            self._watch.longest = target.starter.ready_age + min(target.starter.start_seconds, SETTLING)
            while target.starter.age < self._watch.longest and not await_failure(target, _LOOK_EVERY):
                self.learn()
            self._watch.longest = self._repeats = 0
        self.learn()

    def node_restarted(self) -> None:
        """Take the first keys of a fresh node."""
        self._watch.restart(self._target.prober.own_keys())

    def adapt_to_node(
        self, node_keys: dict[str, str], real_keys: Mapping[str, str], deviations: Sequence[Deviation]
    ) -> tuple[dict[str, str], list[Deviation]]:
        """Return real keys and some deviations, with the ids that the present node has in its own keys."""
        renewed = translator(self._first_keys, node_keys)
        keys = {renewed(key): renewed(value) for key, value in real_keys.items()}
        return keys, [
            each._replace(key=renewed(each.key), name=renewed(each.name), value=each.value and renewed(each.value))
            for each in deviations
        ]


def _is_forged(member: ChitchatId) -> bool:
    """Return True if a member is one of the fuzzer's, maybe of an earlier campaign."""
    return member.node_id == OBSERVER or member.gossip_advertise_addr.startswith(("127.66.", "127.67."))
