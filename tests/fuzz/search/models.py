# SPDX-License-Identifier: GPL-2.0-or-later
"""Applications with one bug each, made from a seed, and a target that runs them under a virtual clock.

The fuzzer's own code sends its real messages to the model. The model has chitchat's gossip rounds and failure detector.
"""

from __future__ import annotations

import heapq
import json
import random
import sys
from collections import ChainMap
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import lru_cache
from types import SimpleNamespace
from unittest import mock

from scapy_chitchat import decode, encode
from scapy_chitchat.fuzz.failures.catalogue import SILENCE
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import Waiter
from scapy_chitchat.records.classes import KeyValueOp, SynAck
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections

NODE = ChitchatId("node-1", 1, "127.0.0.1:7280")
KEYS = {"slots": "4", "meta": '{"cores":2,"tags":[]}'}
ANSWER = encode(SynAck())
TRIGGERS = ("any member", "key", "field", "change", "death", "death with a key", "two members", "two keys")


class Clock:
    """Stands for the module ``time``."""

    def __init__(self):
        self.now = 1000.0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += max(seconds, 1e-4)

    def time_ns(self):
        return int(self.now * 1e9)


@contextmanager
def virtual_time():
    """Give all modules of the fuzzer a clock that only sleeping moves."""
    clock = Clock()
    with ExitStack() as patches:
        for name, module in list(sys.modules.items()):
            if name.startswith("scapy_chitchat.fuzz.") and hasattr(module, "time"):
                patches.enter_context(mock.patch.object(module, "time", clock))
        yield clock


def field_of(keys, name):
    try:
        return json.loads(keys["meta"])[name]
    except (KeyError, ValueError, TypeError, RecursionError):
        return None


def has_no_slots(keys):
    return keys.get("slots") == "0"


def has_bad_field(keys, name):
    value = field_of(keys, name)
    return value == [""] if name == "tags" else value == 0


@dataclass(frozen=True)
class Application:
    """What triggers the bug, when it shows and how."""

    trigger: str
    field: str
    timer: float
    """Seconds between two looks at the live members; 0 to look in each gossip round."""
    delay: float
    """The most seconds from the trigger to the failure."""
    symptom: str
    interval: float
    start: float
    """Seconds that a start takes."""
    is_punctual: bool
    """True if its timer has the same phase in each start."""

    @classmethod
    def of(cls, seed):
        pick = random.Random(seed)
        when, seconds = pick.choice(["at once", "delay", "timer"]), round(pick.uniform(0.2, 10), 1)
        return cls(
            trigger=pick.choice(TRIGGERS),
            field=pick.choice(["cores", "tags"]),
            timer=seconds if when == "timer" else 0,
            delay=seconds if when == "delay" else 0,
            symptom=pick.choice(["panic", "hang", "check"]),
            interval=pick.choice([0.1, 1.0]),
            start=pick.choice([0.05, 0.05, 5.0]),
            is_punctual=pick.random() < 0.5,
        )

    def is_triggered(self, before, now):
        """``before``, ``now``: the keys of the live members at the last look, and at this one."""
        gone, bad_field = before.keys() - now.keys(), lambda keys: has_bad_field(keys, self.field)
        return {
            "any member": lambda: bool(now),
            "key": lambda: any(map(has_no_slots, now.values())),
            "field": lambda: any(map(bad_field, now.values())),
            "change": lambda: any("slots" in before.get(each, ()) and "slots" not in now[each] for each in now),
            "death": lambda: bool(gone),
            "death with a key": lambda: any(has_no_slots(before[each]) for each in gone),
            "two members": lambda: len(now) > 1,
            "two keys": lambda: any(map(has_no_slots, now.values())) and any(map(bad_field, now.values())),
        }[self.trigger]()

    def is_true(self, cause):
        """Return whether a cause names what the bug needs, and no key that it does not need."""
        field = '"cores":0' if self.field == "cores" else '"tags":[""]'
        slots = '"slots" = "0"' in cause or '"slots" to "0"' in cause
        members = cause.count("; and ") + 1
        if "; and a second" in cause or self.trigger == "two members":
            return self.trigger == "two members" and (members == 2 or "two generations" in cause) and '"' not in cause
        needs = {
            "any member": '"' not in cause and "same keys" in cause,
            "key": slots,
            "field": field in cause,
            "change": 'deletes the key "slots"' in cause,
            "death": '"' not in cause and "same keys" in cause and "dies" in cause,
            "death with a key": slots and "dies" in cause,
            "two keys": slots and field in cause,
        }
        return needs[self.trigger] and members == (2 if self.trigger == "two keys" else 1)


@dataclass
class Member:
    heartbeat: int = 0
    last: float = 0.0
    intervals: list = field(default_factory=list)
    keys: dict = field(default_factory=dict)

    def is_live(self, now):
        mean = (25 + sum(self.intervals)) / (5 + len(self.intervals))
        return bool(self.intervals) and now - self.last <= 8 * mean


@lru_cache(maxsize=2000)
def contents(data):
    message = decode(data)
    changes = [(id_of(section.node), section.changes) for section in sections(delta_of(message))]
    return [(id_of(entry), entry.heartbeat) for entry in digest_of(message)], changes


class Node:
    """One start of an application."""

    def __init__(self, application, now, pick, has_bug):
        self.application, self.pick, self.has_bug = application, pick, has_bug
        self.members, self.live, self.seen = {}, [], {}
        self.heartbeat, self.fails_at = 1, float("inf")
        self.events = [(now + application.interval - pick.uniform(0, 0.02), "round")]
        if application.timer:
            phase = 1 - pick.uniform(0, 0.01) if application.is_punctual else pick.random()
            heapq.heappush(self.events, (now + application.timer * phase, "timer"))

    def run_until(self, now):
        application = self.application
        while self.events[0][0] <= now:
            time, event = self.events[0]
            heapq.heapreplace(
                self.events, (time + (application.interval if event == "round" else application.timer), event)
            )
            if event == "round":
                self.heartbeat += 1
                self.live = [name for name, member in self.members.items() if member.is_live(time)]
            if event == "timer" or not application.timer:
                self.look(time)

    def look(self, time):
        now = {name: self.members[name].keys for name in self.live}
        is_news = self.has_bug and self.fails_at == float("inf") and now != self.seen
        if is_news and self.application.is_triggered(self.seen, now):
            self.fails_at = time + self.pick.uniform(0, self.application.delay)
        self.seen = now

    def receive(self, data, now):
        heartbeats, changes = contents(data)
        for name, heartbeat in heartbeats:
            member = self.members.get(name) or self.members.setdefault(name, Member())
            if heartbeat > member.heartbeat:
                if member.last and now - member.last <= 10:
                    member.intervals.append(now - member.last)
                member.last, member.heartbeat = now if member.heartbeat else 0.0, heartbeat
        for name, ops in changes:
            keys = {**self.members[name].keys, **{op.key: None if op.status == "Delete" else op.value for op in ops}}
            self.members[name].keys = {key: value for key, value in keys.items() if value is not None}


class ModelTarget(Target):
    """A target whose node is a model. ``has_bug``: False for the build in which the bug is fixed."""

    OWN = {key: KeyValueOp(key, value, 1, "Set") for key, value in KEYS.items()}

    def __init__(self, application, clock, seed, has_bug=True):
        super().__init__(("127.0.0.1", 7280), "model", "c")
        self.application, self.clock, self.has_bug = application, clock, has_bug
        self.pick = random.Random(seed)
        self.check = sys.executable if application.symptom == "check" else ""
        self.context = replace(self.context, receiver=NODE)
        # the model takes the place of the process and of the network
        self.launcher.launch = self._launch
        self.launcher.has_crashed = self._has_crashed
        self.launcher.run_check = self._run_check
        self.sockets.discard_answers = lambda: None
        self.prober.ask = self._ask
        self.classifier._classify = self._classify
        self.waiter = Waiter(self._has_crashed)

    def _launch(self, seed):
        self.clock.sleep(self.application.start)
        self.node = Node(self.application, self.clock.now, self.pick, self.has_bug)

    def _shows(self, symptom):
        self.node.run_until(self.clock.now)
        return self.application.symptom == symptom and self.clock.now >= self.node.fails_at

    def tell(self, data):
        self.node.run_until(self.clock.now)
        self.node.receive(data, self.clock.now)
        self.clock.sleep(1e-4)

    def _ask(self, patience):
        if self._shows("panic") or self._shows("hang"):
            self.clock.sleep(patience if self._shows("hang") else 0)
            return None
        self.node.heartbeat += 1
        own = SimpleNamespace(heartbeat=self.node.heartbeat)
        self.view = SimpleNamespace(generations=ChainMap({NODE: own}, self.node.members), keys=lambda _: self.OWN)
        return ANSWER

    def _has_crashed(self):
        return self._shows("panic")

    def _classify(self, *, answered):
        if self._shows("panic"):
            return Failure("panicked: bug", "src/app.rs:7", kind="panic", path="src/app.rs")
        return SILENCE

    def _run_check(self, seconds):
        self.clock.sleep(0.01)
        return "it is broken" if self._shows("check") else ""

    def may_send(self, messages):
        return True
