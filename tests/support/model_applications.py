# SPDX-License-Identifier: GPL-2.0-or-later
"""Applications with one or several bugs, made from a seed, and a target that runs them under a virtual clock.

The fuzzer's own code sends its real messages to the model. The model has chitchat's gossip rounds and failure detector.
"""

from __future__ import annotations

import heapq
import io
import json
import random
import sys
from collections import ChainMap
from contextlib import ExitStack, closing, contextmanager, redirect_stderr, redirect_stdout
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import repeat
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from unittest import mock

from scapy_chitchat import decode, encode
from scapy_chitchat.cli.commands.fuzz import reproduce
from scapy_chitchat.fuzz import Campaign, Plan, TargetDownError, read_finding
from scapy_chitchat.fuzz.failures.catalogue import SILENCE
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.search import finding_store, key_search
from scapy_chitchat.fuzz.strategies import heartbeats
from scapy_chitchat.fuzz.strategies.heartbeats import _members_of_heartbeat, heartbeat_message
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import Waiter
from scapy_chitchat.records.classes import KeyValueOp, SynAck
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections

NODE = ChitchatId("node-1", 1, "127.0.0.1:7280")
ANSWER = encode(SynAck())
KEYS = {"slots": "4", "meta": '{"cores":2,"tags":[]}'}
MORE_KEYS = {"url": "http://127.0.0.1:8080", "role": "worker", "zone": "north"}
TRIGGERS = ("any member", "key", "field", "change", "death", "death with a key", "two members", "two keys")
"""The triggers of a single bug."""
SEVERAL = ("key", "field", "url", "no role", "long zone", "change", "death with a key", "restart", "twin")
"""The triggers of bugs that share an application. Each can be met without meeting another."""
CHANGING = ("ready field", "expired")
"""Further such triggers, in a value that changes from LOADING to READY, and in a lease that the node renews."""
LOADING, READY = '{"state":"loading"}', '{"state":"ready","threads":4}'
EPOCH, RENEWAL = 1_700_000_000, 5
LONGER_META = '{"cores":2,"tags":[],"spot":false}'
"""Three fields can be shuffled into more orders than the fuzzer accepts shapes."""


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


class Heartbeat(bytes):
    """The bytes of ``heartbeat_message``, with its arguments. Encoding and decoding them took most of a run's time."""

    @classmethod
    def of(cls, members, number, known=None):
        """The ``known`` members only make a real node's answer smaller, and the model doesn't answer."""
        members = tuple(members)
        message = cls(number.to_bytes(8, "little").join(_between_heartbeats(members)))
        message.members, message.number = members, number
        return message

    @classmethod
    def members_of(cls, data):
        return data.members if isinstance(data, cls) else _members_of_heartbeat(data)


@lru_cache(maxsize=20)
def _between_heartbeats(members):
    return heartbeat_message(members, int.from_bytes(b"=marker!", "little")).split(b"=marker!")


@contextmanager
def virtual_time():
    """Give all modules of the fuzzer a clock that only sleeping moves, and quick heartbeats."""
    clock = Clock()
    with ExitStack() as patches:
        patches.enter_context(mock.patch.object(heartbeats, "_members_of_heartbeat", Heartbeat.members_of))
        for module in [module for name, module in sys.modules.items() if name.startswith("scapy_chitchat.fuzz.")]:
            for name, substitute in (("time", clock), ("heartbeat_message", Heartbeat.of)):
                if hasattr(module, name):
                    patches.enter_context(mock.patch.object(module, name, substitute))
        yield clock


def shuffled(value, pick):
    """Return a JSON object with its fields in random order at every level. Other values are returned unchanged."""

    def shuffle(fields):
        return dict(pick.sample(fields, len(fields)))

    if not value.startswith("{"):
        return value
    return json.dumps(json.loads(value, object_pairs_hook=shuffle), separators=(",", ":"))


def has_expired(keys, time):
    return keys.get("lease", "").isdecimal() and int(keys["lease"]) < EPOCH + time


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
class Bug:
    """What triggers a bug, and how it shows: ``panic``, ``hang``, ``check``, or ``request`` for a panic in one."""

    trigger: str
    symptom: str
    field: str = "cores"
    key: str = "slots"
    """The key that is deleted, or that the dying member has a bad value for."""

    def is_triggered(self, before, now, ever, time):
        """``before``, ``now``: the keys of the live members at the last look and at this one. ``ever``: all so far."""
        gone, bad_field = before.keys() - now.keys(), lambda keys: has_bad_field(keys, self.field)
        is_twice = lambda among: any(each._replace(generation_id=each.generation_id - 1) in among for each in now)  # noqa: E731
        return {
            "any member": lambda: bool(now),
            "key": lambda: any(map(has_no_slots, now.values())),
            "field": lambda: any(map(bad_field, now.values())),
            "url": lambda: any("://" not in keys.get("url", "://") for keys in now.values()),
            "no role": lambda: any("role" not in keys for keys in now.values()),
            "long zone": lambda: any(len(keys.get("zone", "")) > 255 for keys in now.values()),
            "change": lambda: any(self.key in before.get(each, ()) and self.key not in now[each] for each in now),
            "death": lambda: bool(gone),
            "death with a key": lambda: any(before[each].get(self.key) == self._fatal_value for each in gone),
            "restart": lambda: is_twice(ever - now.keys()),
            "twin": lambda: is_twice(now),
            "ready field": lambda: any(keys.get("worker", "").endswith('"threads":0}') for keys in now.values()),
            "expired": lambda: any(has_expired(keys, time) for keys in now.values()),
            "two members": lambda: len(now) > 1,
            "two keys": lambda: any(map(has_no_slots, now.values())) and any(map(bad_field, now.values())),
        }[self.trigger]()

    @property
    def _fatal_value(self):
        return "0" if self.key == "slots" else ""

    def is_described_by(self, cause):
        """Return whether a cause names what the bug needs, and no key that it does not need."""
        cause = cause.replace('" to "', '" = "')
        field = ".cores is 0 instead of 2" if self.field == "cores" else '.tags is [""] instead of []'
        slots = '"slots" = "0"' in cause
        members = cause.count("; and ") + 1
        if "; and a second" in cause or self.trigger == "two members":
            return self.trigger == "two members" and (members == 2 or "two generations" in cause) and '"' not in cause
        needs = {
            "any member": '"' not in cause and "same keys" in cause,
            "key": slots,
            "field": field in cause,
            "url": '"url" =' in cause and "://" not in cause,
            "no role": 'without the key "role"' in cause or 'deletes the key "role"' in cause,
            "long zone": '"zone"' in cause and "bytes" in cause,
            "change": f'deletes the key "{self.key}"' in cause,
            "death": '"' not in cause and "same keys" in cause and "dies" in cause,
            "death with a key": f'"{self.key}" = "{self._fatal_value}"' in cause and "dies" in cause,
            "restart": "a new generation" in cause,
            "twin": "two generations" in cause,
            "ready field": ".threads is 0" in cause or 'threads":0}' in cause.replace("\\", ""),
            "expired": '"lease" =' in cause or ('"' not in cause and "same keys" in cause),
            "two keys": slots and field in cause,
        }
        return needs[self.trigger] and members == (2 if self.trigger == "two keys" else 1)


@dataclass(frozen=True)
class Application:
    """Its bugs, and when it notices what triggers them."""

    bugs: tuple[Bug, ...]
    keys: dict
    timer: float = 0
    """Seconds between two looks at the live members; 0 to look in each gossip round."""
    delay: float = 0
    """The most seconds from the trigger to the failure."""
    interval: float = 0.1
    start: float = 0.05
    """Seconds that a start takes."""
    is_punctual: bool = False
    """True if its timer has the same phase in each start."""
    initial_interval: float = 5.0
    """The setting of its failure detector."""
    routes_requests: bool = False
    """True if its check fails while any played member lives, as nothing listens at their addresses."""
    loading: float = 0
    """Seconds after which its key "worker" changes its shape; 0 if it has no such key."""
    lease: int = 0
    """Seconds for which its key "lease" is valid; 0 if it has no such key."""
    late_keys: dict = field(default_factory=dict)
    """For each of its ``keys`` that it doesn't have at first: the seconds after which it sets the key."""
    shuffles_json: bool = False
    """True if the JSON fields in its ``keys`` have a different order on each start, like those of a Rust HashMap."""

    def keys_at(self, now, age, keys):
        """Return the key-values of a node that is ``age`` seconds old. ``keys``: how this node serializes its keys."""
        present = {key: value for key, value in keys.items() if age >= self.late_keys.get(key, 0)}
        worker = {"worker": LOADING if age < self.loading else READY} if self.loading else {}
        lease = {"lease": str(EPOCH + round(now - age % RENEWAL) + self.lease)} if self.lease else {}
        return {**present, **worker, **lease}

    @classmethod
    def with_one_bug(cls, seed):
        """An application with one bug, which may take 10 s to show."""
        pick = random.Random(seed)
        when, seconds = pick.choice(["at once", "delay", "timer"]), round(pick.uniform(0.2, 10), 1)
        trigger, field = pick.choice(TRIGGERS), pick.choice(["cores", "tags"])
        return cls(
            bugs=(Bug(trigger, pick.choice(["panic", "hang", "check"]), field),),
            keys=KEYS,
            timer=seconds if when == "timer" else 0,
            delay=seconds if when == "delay" else 0,
            interval=pick.choice([0.1, 1.0]),
            start=pick.choice([0.05, 0.05, 5.0]),
            is_punctual=pick.random() < 0.5,
            initial_interval=pick.choice([5.0, 0.4]),
        )

    @classmethod
    def with_four_bugs(cls, seed, triggers=SEVERAL):
        """An application that starts in 2 s. It has at most one hang and one failing check, since those look alike."""
        pick = random.Random(seed)
        symptoms = pick.sample(["panic"] * 4 + ["request", "hang", "check"], 4)
        bugs = [
            Bug(trigger, symptom, pick.choice(["cores", "tags"]), pick.choice(["meta", "zone"]))
            for trigger, symptom in zip(pick.sample(triggers, 4), symptoms, strict=True)
        ]
        return cls(
            bugs=tuple(bugs),
            keys=dict(pick.sample([*KEYS.items(), *MORE_KEYS.items()], 5)),
            timer=pick.choice([0, 1, 1]) * round(pick.uniform(0.2, 3), 1),
            interval=pick.choice([0.1, 0.5, 1.0]),
            start=2.0,
            is_punctual=pick.random() < 0.5,
            initial_interval=pick.choice([5.0, 1.0, 0.4]),
        )

    @classmethod
    def with_changing_values(cls, seed, start):
        """An application with four bugs, a value that changes its shape, and one that expires."""
        pick = random.Random(f"values {seed}")
        changes = {"loading": pick.choice([0.3, 0.8, 3, 13]), "lease": pick.choice([20, 60, 300])}
        return replace(cls.with_four_bugs(seed, SEVERAL + CHANGING), start=start, **changes)

    @classmethod
    def with_late_keys(cls, seed, start):
        """An application with changing values that also shuffles its JSON fields, and sets one or two keys late."""
        application, pick = cls.with_changing_values(seed, start), random.Random(f"late keys {seed}")
        keys = {**application.keys, "meta": LONGER_META}
        late_keys = {key: pick.choice([0.5, 1, 3, 8]) for key in pick.sample(list(keys), pick.choice([1, 2]))}
        return replace(application, keys=keys, late_keys=late_keys, shuffles_json=True)

    def bug_of(self, finding):
        if finding.kind == "panic":
            return self.bugs[int(finding.group.rpartition(":")[2]) - 1]
        return next(bug for bug in self.bugs if bug.symptom == {"silence": "hang"}.get(finding.kind, finding.kind))


@dataclass(slots=True)
class Member:
    heartbeat: int = 0
    last: float = 0.0
    intervals: int = 0
    seconds: float = 0.0
    """The sum of the intervals between its heartbeats."""
    keys: dict = field(default_factory=dict)

    def judge(self, now, initial_interval):
        """Return whether it is live. As in chitchat's failure_detector.rs, a dead member loses its intervals."""
        mean = (5 * initial_interval + self.seconds) / (5 + self.intervals)
        if now - self.last > 8 * mean:
            self.intervals, self.seconds = 0, 0.0
        return self.intervals > 0


@lru_cache(maxsize=200)
def contents(data):
    message = decode(data)
    changes = [(id_of(section.node), section.changes) for section in sections(delta_of(message))]
    return [(id_of(entry), entry.heartbeat) for entry in digest_of(message)], changes


class Node:
    """One start of an application."""

    def __init__(self, application, now, pick, has_bug):
        self.application, self.pick, self.has_bug = application, pick, has_bug
        self.members, self.live, self.seen, self.ever = {}, [], {}, set()
        self.heartbeat, self.started, self.judged = 1, now, now
        self.keys = application.keys
        if application.shuffles_json:
            self.keys = {key: shuffled(value, pick) for key, value in self.keys.items()}
        self.fails_at = {}
        self.breaks_requests = None
        """The bug that a request would meet now."""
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
                self.live = [
                    name for name, member in self.members.items() if member.judge(time, application.initial_interval)
                ]
            if event == "timer" or not application.timer:
                self.look(time)

    def look(self, time):
        now = {name: self.members[name].keys for name in self.live}
        has_changed = now != self.seen
        if self.has_bug and (has_changed or (self.application.lease and time > self.judged + 1)):
            self.judged = time
            self.breaks_requests = None if has_changed else self.breaks_requests
            for bug in self.application.bugs:
                if (has_changed or bug.trigger == "expired") and bug.is_triggered(self.seen, now, self.ever, time):
                    if bug.symptom == "request":
                        self.breaks_requests = bug
                    else:
                        self.fails_at.setdefault(bug, time + self.pick.uniform(0, self.application.delay))
            self.ever.update(now)
        self.seen = now

    def fatal_bug(self, now):
        """The first bug that has ended the node's gossip. It hides all others."""
        if not self.fails_at:
            return None
        fatal = (bug for bug, time in self.fails_at.items() if time <= now and bug.symptom != "check")
        return min(fatal, key=self.fails_at.get, default=None)

    def receive(self, data, now):
        beats, changes = (zip(data.members, repeat(data.number)), ()) if type(data) is Heartbeat else contents(data)
        self.heartbeat += 1
        for name, heartbeat in beats:
            member = self.members.get(name) or self.members.setdefault(name, Member())
            if heartbeat > member.heartbeat:
                if member.last and now - member.last <= 10:
                    member.intervals += 1
                    member.seconds += now - member.last
                member.last, member.heartbeat = now if member.heartbeat else 0.0, heartbeat
        for name, ops in changes:
            keys = {**self.members[name].keys, **{op.key: None if op.status == "Delete" else op.value for op in ops}}
            self.members[name].keys = {key: value for key, value in keys.items() if value is not None}


class ModelTarget(Target):
    """A target whose node is a model. ``has_bug``: False for the build in which the bug is fixed."""

    def __init__(self, application, clock, seed, has_bug=True):
        super().__init__(("127.0.0.1", 7280), "model", "c")
        self.application, self.clock, self.has_bug = application, clock, has_bug
        self.pick = random.Random(seed)
        self.launcher.check = sys.executable if {bug.symptom for bug in application.bugs} & {"check", "request"} else ""
        self.prober.context = replace(self.prober.context, receiver=NODE)
        # the model takes the place of the process and of the network
        self.launcher.launch = self._launch
        self.launcher.has_crashed = self._has_crashed
        self.launcher.run_check = self._run_check
        self.sockets.discard_answers = lambda: None
        self.prober.ask = self._ask
        self.classifier._classify = self._classify
        self.waiter = Waiter(self._has_crashed, self.pulse.beat)

    def _launch(self, seed):
        self.clock.sleep(self.application.start)
        self.node = Node(self.application, self.clock.now, self.pick, self.has_bug)

    def _shows(self, symptom):
        self.node.run_until(self.clock.now)
        bug = self.node.fatal_bug(self.clock.now)
        return bug is not None and (bug.symptom == "hang") == (symptom == "hang")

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
        self.prober.view = SimpleNamespace(generations=ChainMap({NODE: own}, self.node.members), keys=self._own_keys)
        return ANSWER

    def _own_keys(self, _):
        keys = self.application.keys_at(self.clock.now, self.clock.now - self.node.started, self.node.keys)
        return {key: KeyValueOp(key, value, 1, "Set") for key, value in keys.items()}

    def _has_crashed(self):
        return self._shows("panic")

    def _classify(self, *, answered):
        if self._shows("panic"):
            line = self.application.bugs.index(self.node.fatal_bug(self.clock.now)) + 1
            return Failure("panicked: bug", f"src/app.rs:{line}", kind="panic", path="src/app.rs")
        return SILENCE

    def _run_check(self, seconds):
        self.pulse.beat()
        self.clock.sleep(0.01)
        node, now = self.node, self.clock.now
        node.run_until(now)
        if node.breaks_requests:
            node.fails_at.setdefault(node.breaks_requests, now)
        if self.application.routes_requests and node.seen:
            return "connection refused"
        return "it is broken" if any(time <= now for time in node.fails_at.values()) else ""

    def may_send(self, messages):
        return True


def run_campaign(application, clock, seed, seconds, stop_on_first=False, captured=()):
    """Run a campaign as far as its planned tests go, and return it. It writes no folders."""
    with (
        closing(ModelTarget(application, clock, seed)) as target,
        mock.patch.object(key_search, "RANDOM_DEVIATIONS", 0),
        mock.patch.multiple(finding_store, write_finding=lambda *_: None, remove_finding=lambda _: None),
    ):
        plan = Plan(seed, ("keys",), seconds=seconds, stop_on_first=stop_on_first)
        campaign = Campaign(target, plan, Path(), captured=captured)
        campaign.progress.started = clock.now
        campaign.run()
    return campaign


def campaign_findings(application, clock, seed, seconds, stop_on_first=False):
    """Yield the findings of such a campaign as they are read from their folders."""
    with TemporaryDirectory() as folder:
        for finding in run_campaign(application, clock, seed, seconds, stop_on_first).progress.findings:
            write_finding(finding, Path(folder))
            yield read_finding(Path(folder))


def reproduce_outcome(application, clock, seed, finding, has_bug=True):
    with (
        closing(ModelTarget(application, clock, -seed, has_bug)) as target,
        redirect_stdout(io.StringIO()),
        redirect_stderr(io.StringIO()),
    ):
        try:
            return "fails" if reproduce._replay_and_report(target, finding, 1) else "passes"
        except TargetDownError:
            return "cannot tell"
