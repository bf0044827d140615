# SPDX-License-Identifier: GPL-2.0-or-later
"""Models of buggy applications, for testing the fuzzer's search on a virtual clock.

    application = Application((Bug("key", "panic"),), KEYS, timer=5)
    with virtual_time() as clock:
        campaign = run_campaign(application, clock, seed=1, seconds=60)

The fuzzer's real code sends its real messages to a ``ModelTarget``, which hands them to a ``Node`` instead of a socket.
The Node imitates chitchat's gossip rounds and failure detector, and checks its live members against each ``Bug``.
"""

import heapq
import io
import json
import random
import re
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
from scapy_chitchat.fuzz.workflows.minimization import Minimization
from scapy_chitchat.records.classes import KeyValueOp, SynAck
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections

NODE = ChitchatId("node-1", 1, "127.0.0.1:7280")
ANSWER = encode(SynAck())
KEYS = {"slots": "4", "meta": '{"cores":2,"tags":[]}'}
MORE_KEYS = {"url": "http://127.0.0.1:8080", "role": "worker", "zone": "north"}

# Bug describes each of these triggers.
TRIGGERS = ("any member", "key", "field", "change", "death", "death with a key", "two members", "two keys")
"""The triggers for an application with a single bug."""
SEVERAL = ("key", "field", "url", "no role", "long zone", "change", "death with a key", "restart", "twin")
"""The triggers for an application with several bugs. Each of them can be hit without hitting any of the others."""
CHANGING = ("ready field", "expired")
"""More triggers like those, for an application whose own values change over time."""
REFERENCES = ("names the node", "names itself", "names a live one", "names a dead one", "names a stranger", "cycle")
"""The triggers for an application in which the value of ``Bug.key`` is the name or gossip address of a member."""

LOADING, READY = '{"state":"loading"}', '{"state":"ready","threads":4}'
"""The values of the "worker" key before and after the application has finished loading."""
EPOCH = 1_700_000_000
"""The Unix time at which the virtual clock would show 0."""
RENEWAL = 5
"""The seconds between two renewals of the "lease" key."""
LONGER_META = '{"cores":2,"tags":[],"spot":false}'
"""Three fields have six possible orders, which is more than the number of shapes that the fuzzer accepts for a key."""

# The defaults of chitchat's failure detector.
PHI_THRESHOLD = 8
MAX_INTERVAL = 10
PRIOR_WEIGHT = 5


class Clock:
    """A replacement for the ``time`` module. Time only passes when someone sleeps."""

    def __init__(self):
        self.now = 1000.0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += max(seconds, 1e-4)

    def time_ns(self):
        return int(self.now * 1e9)


class Heartbeat(bytes):
    """The result of ``heartbeat_message``, which remembers its arguments. This saves most of a run's CPU time."""

    @classmethod
    def of(cls, members, number, known=None):
        """Ignore ``known``. It only serves to shorten a real node's answer, and the model doesn't answer."""
        members = tuple(members)
        message = cls(number.to_bytes(8, "little").join(_between_heartbeats(members)))
        message.members, message.number = members, number
        return message

    @classmethod
    def members_of(cls, data):
        return data.members if isinstance(data, cls) else _members_of_heartbeat(data)


@lru_cache(maxsize=20)
def _between_heartbeats(members):
    """Return the parts of a heartbeat message that are the same for every heartbeat."""
    return heartbeat_message(members, int.from_bytes(b"=marker!", "little")).split(b"=marker!")


@contextmanager
def virtual_time():
    """Make all of the fuzzer's modules use a ``Clock``, and yield it. They also get the faster ``Heartbeat``."""
    clock = Clock()
    with ExitStack() as patches:
        patches.enter_context(mock.patch.object(heartbeats, "_members_of_heartbeat", Heartbeat.members_of))
        for module in [module for name, module in sys.modules.items() if name.startswith("scapy_chitchat.fuzz.")]:
            for name, substitute in (("time", clock), ("heartbeat_message", Heartbeat.of)):
                if hasattr(module, name):
                    patches.enter_context(mock.patch.object(module, name, substitute))
        yield clock


def shuffled(value, rng):
    """Return a JSON object with its fields in random order at every level. Other values are returned unchanged."""

    def shuffle(fields):
        return dict(rng.sample(fields, len(fields)))

    if not value.startswith("{"):
        return value
    return json.dumps(json.loads(value, object_pairs_hook=shuffle), separators=(",", ":"))


def has_expired(keys, time):
    return keys.get("lease", "").isdecimal() and int(keys["lease"]) < EPOCH + time


def field_of(keys, name):
    try:
        return json.loads(keys["meta"])[name]
    except KeyError, ValueError, TypeError, RecursionError:
        return None


def has_no_slots(keys):
    return keys.get("slots") == "0"


def has_bad_field(keys, name):
    value = field_of(keys, name)
    return value == [""] if name == "tags" else value == 0


def has_successor_in(live, members):
    """Return whether one of the live members is the next generation of one of ``members``."""
    return any(member._replace(generation_id=member.generation_id - 1) in members for member in live)


def references(key, live, ever_live):
    """Return the triggers in REFERENCES that the live members' values for a key amount to."""

    def by_name_and_address(members):
        return {text: member for member in members for text in (member.node_id, member.gossip_advertise_addr)}

    known = by_name_and_address([*ever_live, *live, NODE])
    named = {member: known.get(keys.get(key)) for member, keys in live.items()}
    triggers = set()
    for member, other in named.items():
        if other is None:
            if re.fullmatch(r"node-[1-9]\d{0,3}", live[member].get(key, "")):
                triggers.add("names a stranger")
        elif other == NODE:
            if member.node_id != NODE.node_id and member.gossip_advertise_addr != NODE.gossip_advertise_addr:
                triggers.add("names the node")
        elif other.node_id == member.node_id:
            triggers.add("names itself")
        elif other not in live:
            triggers.add("names a dead one")
        else:
            triggers.add("cycle" if named[other] == member else "names a live one")
    return triggers


@dataclass(frozen=True)
class Bug:
    trigger: str
    """What the live members have to do. ``is_triggered`` defines each trigger."""
    symptom: str
    """One of "panic", "hang", "check" (the health check fails) and "request" (it panics on its next request)."""
    field: str = "cores"
    """The JSON field in the "meta" key that the "field" and "two keys" triggers look at."""
    key: str = "slots"
    """The key that the "change" and "death with a key" triggers, and those in REFERENCES, look at."""

    def is_triggered(self, before, live, ever_live, time):
        """``before`` and ``live`` map each live member to its keys, at the application's previous look and now."""
        has_bad_slots = any(map(has_no_slots, live.values()))
        dead = before.keys() - live.keys()
        match self.trigger:
            case "any member":
                return bool(live)
            case "two members":
                return len(live) > 1
            case "key":
                return has_bad_slots
            case "field":
                return any(has_bad_field(keys, self.field) for keys in live.values())
            case "two keys":
                return has_bad_slots and any(has_bad_field(keys, self.field) for keys in live.values())
            case "url":
                return any("url" in keys and "://" not in keys["url"] for keys in live.values())
            case "no role":
                return any("role" not in keys for keys in live.values())
            case "long zone":
                return any(len(keys.get("zone", "")) > 255 for keys in live.values())
            case "ready field":
                return any(keys.get("worker", "").endswith('"threads":0}') for keys in live.values())
            case "expired":
                return any(has_expired(keys, time) for keys in live.values())
            case "change":
                return any(self.key in before.get(member, ()) and self.key not in live[member] for member in live)
            case "death":
                return bool(dead)
            case "death with a key":
                return any(before[member].get(self.key) == self._fatal_value for member in dead)
            case "outlived":
                return bool(dead) and bool(live)
            case "restart":
                return has_successor_in(live, ever_live - live.keys())
            case "twin":
                return has_successor_in(live, live)
            case "no number":
                return any(not member.node_id[-1].isdecimal() for member in live)
            case trigger if trigger in REFERENCES:
                return trigger in references(self.key, live, ever_live)
        raise ValueError(f"unknown trigger: {self.trigger}")

    @property
    def _fatal_value(self):
        return "0" if self.key == "slots" else ""

    def is_described_by(self, cause):
        """Return whether a finding's cause mentions what triggers this bug, and no other key or member."""
        cause = cause.replace('" to "', '" = "')  # it doesn't matter whether a member joins with a value or changes it
        member_count = cause.count("; and ") + 1
        mentions_a_key = '"' in cause
        if self.trigger == "two members":
            return (member_count == 2 or "two generations" in cause) and not mentions_a_key
        if "; and a second" in cause:
            return False

        bad_field = ".cores is 0 instead of 2" if self.field == "cores" else '.tags is [""] instead of []'
        mentions_slots = '"slots" = "0"' in cause
        blames_plain_member = "same keys" in cause and not mentions_a_key
        mentions_trigger = {
            "any member": blames_plain_member,
            "key": mentions_slots,
            "field": bad_field in cause,
            "two keys": mentions_slots and bad_field in cause,
            "url": '"url" =' in cause and "://" not in cause,
            "no role": 'without the key "role"' in cause or 'deletes the key "role"' in cause,
            "long zone": '"zone"' in cause and "bytes" in cause,
            "ready field": ".threads is 0" in cause or 'threads":0}' in cause.replace("\\", ""),
            "expired": '"lease" =' in cause or blames_plain_member,
            "change": f'deletes the key "{self.key}"' in cause,
            "death": blames_plain_member and "dies" in cause,
            "death with a key": f'"{self.key}" = "{self._fatal_value}"' in cause and "dies" in cause,
            "outlived": not mentions_a_key,
            "restart": "a new generation" in cause,
            "twin": "two generations" in cause,
            "no number": re.search(r'the node_id "[^"]*\D"$', cause) is not None,
            "names the node": "refers to the node under test" in cause or f'= "{NODE.node_id}"' in cause,
            "names itself": "refers to that member itself" in cause,
            "names a live one": "refers to the live member" in cause,
            "names a dead one": "refers to the dead member" in cause
            or ("live member" in cause and "both die" in cause),
            "names a stranger": "doesn't exist" in cause or re.search(r'= "node-[1-9]\d*"$', cause) is not None,
            "cycle": "refers back to it" in cause,
        }
        return mentions_trigger[self.trigger] and member_count == (2 if self.trigger == "two keys" else 1)


@dataclass(frozen=True)
class Application:
    """An application's bugs, its own keys, and its timing. All times are in seconds."""

    bugs: tuple[Bug, ...]
    keys: dict
    timer: float = 0
    """How often it looks at the live members. With 0, it looks in every gossip round."""
    delay: float = 0
    """The longest time between seeing a trigger and failing."""
    interval: float = 0.1
    """The time between two gossip rounds."""
    start: float = 0.05
    """How long it takes to start."""
    is_punctual: bool = False
    """True if its timer first fires one full period after the start, rather than at a random time."""
    initial_interval: float = 5.0
    """The heartbeat interval that its failure detector assumes for a new member."""
    routes_requests: bool = False
    """True if its check fails while any simulated member is live, because nothing listens at their addresses."""
    loading: float = 0
    """When its "worker" key changes from LOADING to READY. With 0, it doesn't have that key."""
    lease: int = 0
    """How long its "lease" key is valid for. With 0, it doesn't have that key."""
    late_keys: dict = field(default_factory=dict)
    """Those of its ``keys`` that it only sets some time after starting, each with that time."""
    shuffles_json: bool = False
    """True if the JSON fields in its ``keys`` have a different order on each start, like those of a Rust HashMap."""
    echoes_members: bool = False
    """True if it publishes a key for each other "zone" that its live members have, garbage and all."""

    def keys_at(self, now, age, keys):
        """Return the key-values of a node that is ``age`` seconds old. ``keys``: how this node serializes its keys."""
        present = {key: value for key, value in keys.items() if age >= self.late_keys.get(key, 0)}
        worker = {"worker": LOADING if age < self.loading else READY} if self.loading else {}
        lease = {"lease": str(EPOCH + round(now - age % RENEWAL) + self.lease)} if self.lease else {}
        return {**present, **worker, **lease}

    @classmethod
    def with_one_bug(cls, seed):
        """Return a random application with one bug, which may take up to 10 s to show."""
        rng = random.Random(seed)
        when = rng.choice(["at once", "delay", "timer"])
        seconds = round(rng.uniform(0.2, 10), 1)
        trigger = rng.choice(TRIGGERS)
        field = rng.choice(["cores", "tags"])
        return cls(
            bugs=(Bug(trigger, rng.choice(["panic", "hang", "check"]), field),),
            keys=KEYS,
            timer=seconds if when == "timer" else 0,
            delay=seconds if when == "delay" else 0,
            interval=rng.choice([0.1, 1.0]),
            start=rng.choice([0.05, 0.05, 5.0]),
            is_punctual=rng.random() < 0.5,
            initial_interval=rng.choice([5.0, 0.4]),
        )

    @classmethod
    def with_four_bugs(cls, seed, triggers=SEVERAL):
        """Return a random application. It has at most one hang and one failing check, as two would look the same."""
        rng = random.Random(seed)
        symptoms = rng.sample(["panic"] * 4 + ["request", "hang", "check"], 4)
        bugs = [
            Bug(trigger, symptom, rng.choice(["cores", "tags"]), rng.choice(["meta", "zone"]))
            for trigger, symptom in zip(rng.sample(triggers, 4), symptoms, strict=True)
        ]
        return cls(
            bugs=tuple(bugs),
            keys=dict(rng.sample([*KEYS.items(), *MORE_KEYS.items()], 5)),
            timer=rng.choice([0, 1, 1]) * round(rng.uniform(0.2, 3), 1),
            interval=rng.choice([0.1, 0.5, 1.0]),
            start=2.0,
            is_punctual=rng.random() < 0.5,
            initial_interval=rng.choice([5.0, 1.0, 0.4]),
        )

    @classmethod
    def with_changing_values(cls, seed, start):
        """Like ``with_four_bugs``, but with a value that changes its shape, and one that expires."""
        rng = random.Random(f"values {seed}")
        changes = {"loading": rng.choice([0.3, 0.8, 3, 13]), "lease": rng.choice([20, 60, 300])}
        return replace(cls.with_four_bugs(seed, SEVERAL + CHANGING), start=start, **changes)

    @classmethod
    def with_late_keys(cls, seed, start):
        """Like ``with_changing_values``, but it also shuffles its JSON fields, and sets one or two keys late."""
        application = cls.with_changing_values(seed, start)
        rng = random.Random(f"late keys {seed}")
        keys = {**application.keys, "meta": LONGER_META}
        late_keys = {key: rng.choice([0.5, 1, 3, 8]) for key in rng.sample(list(keys), rng.choice([1, 2]))}
        return replace(application, keys=keys, late_keys=late_keys, shuffles_json=True)

    def bug_of(self, finding):
        """Return the bug that a finding is about. The first bug panics at line 1, the second at line 2, and so on."""
        if finding.kind == "panic":
            return self.bugs[int(finding.group.rpartition(":")[2]) - 1]
        symptom = "hang" if finding.kind == "silence" else finding.kind
        return next(bug for bug in self.bugs if bug.symptom == symptom)


@dataclass(slots=True)
class Member:
    """What a node knows about another member, including the state of its failure detector."""

    heartbeat: int = 0
    last_heard: float = 0.0
    """When the heartbeat last increased. The first heartbeat doesn't count."""
    interval_count: int = 0
    interval_sum: float = 0.0
    keys: dict = field(default_factory=dict)

    def update_liveness(self, now, initial_interval):
        """Return whether it is live. As in chitchat's failure_detector.rs, a dead member loses its intervals."""
        mean_interval = (PRIOR_WEIGHT * initial_interval + self.interval_sum) / (PRIOR_WEIGHT + self.interval_count)
        if now - self.last_heard > PHI_THRESHOLD * mean_interval:
            self.interval_count, self.interval_sum = 0, 0.0
        return self.interval_count > 0


@lru_cache(maxsize=200)
def contents(data):
    """Return the heartbeats and the changes in a message, both as pairs that start with the member's ID."""
    message = decode(data)
    changes = [(id_of(section.node), section.changes) for section in sections(delta_of(message))]
    return [(id_of(entry), entry.heartbeat) for entry in digest_of(message)], changes


class Node:
    """One run of an application, from its start until the fuzzer restarts it."""

    def __init__(self, application, now, rng, has_bug):
        self.application = application
        self.rng = rng
        self.has_bug = has_bug
        self.started = now
        self.heartbeat = 1
        self.keys = application.keys
        if application.shuffles_json:
            self.keys = {key: shuffled(value, rng) for key, value in self.keys.items()}

        self.members = {}
        self.live = []
        """The members that the failure detector considers live."""
        self.seen = {}
        """The live members and their keys when the application last looked."""
        self.ever_live = set()
        self.bugs_checked_at = now
        self.fails_at = {}
        """For each bug that has been triggered, the time at which it shows."""
        self.request_bug = None
        """The bug that a request would run into now."""

        self.events = [(now + application.interval - rng.uniform(0, 0.02), "round")]
        if application.timer:
            phase = 1 - rng.uniform(0, 0.01) if application.is_punctual else rng.random()
            heapq.heappush(self.events, (now + application.timer * phase, "timer"))

    def run_until(self, now):
        """Catch up on the gossip rounds and timer events that are due."""
        application = self.application
        while self.events[0][0] <= now:
            time, event = self.events[0]
            period = application.interval if event == "round" else application.timer
            heapq.heapreplace(self.events, (time + period, event))
            if event == "round":
                self.heartbeat += 1
                self.live = [
                    member_id
                    for member_id, member in self.members.items()
                    if member.update_liveness(time, application.initial_interval)
                ]
            if event == "timer" or not application.timer:
                self.look_at_members(time)

    def look_at_members(self, time):
        live = {member_id: self.members[member_id].keys for member_id in self.live}
        has_changed = live != self.seen
        may_have_expired = self.application.lease and time > self.bugs_checked_at + 1
        if self.has_bug and (has_changed or may_have_expired):
            self.bugs_checked_at = time
            if has_changed:
                self.request_bug = None
            for bug in self.application.bugs:
                needs_checking = has_changed or bug.trigger == "expired"
                if needs_checking and bug.is_triggered(self.seen, live, self.ever_live, time):
                    self._trigger(bug, time)
            self.ever_live.update(live)
        self.seen = live

    def _trigger(self, bug, time):
        if bug.symptom == "request":
            self.request_bug = bug
        else:
            self.fails_at.setdefault(bug, time + self.rng.uniform(0, self.application.delay))

    def fatal_bug(self, now):
        """Return the first bug that has stopped the node, if any. It hides all the others."""
        if not self.fails_at:
            return None
        fatal = (bug for bug, time in self.fails_at.items() if time <= now and bug.symptom != "check")
        return min(fatal, key=self.fails_at.get, default=None)

    def receive(self, data, now):
        if type(data) is Heartbeat:
            digest, changes = zip(data.members, repeat(data.number)), ()
        else:
            digest, changes = contents(data)
        self.heartbeat += 1
        for member_id, heartbeat in digest:
            member = self.members.get(member_id) or self.members.setdefault(member_id, Member())
            if heartbeat > member.heartbeat:
                if member.last_heard and now - member.last_heard <= MAX_INTERVAL:
                    member.interval_count += 1
                    member.interval_sum += now - member.last_heard
                member.last_heard = now if member.heartbeat else 0.0
                member.heartbeat = heartbeat
        for member_id, ops in changes:
            member = self.members[member_id]
            keys = member.keys | {op.key: None if op.status == "Delete" else op.value for op in ops}
            member.keys = {key: value for key, value in keys.items() if value is not None}


class ModelTarget(Target):
    """A target whose node is a model. With ``has_bug=False``, it is a build in which all bugs have been fixed."""

    def __init__(self, application, clock, seed, has_bug=True):
        super().__init__(("127.0.0.1", 7280), "model", "c")
        self.application = application
        self.clock = clock
        self.has_bug = has_bug
        self.rng = random.Random(seed)
        if any(bug.symptom in ("check", "request") for bug in application.bugs):
            self.launcher.check = sys.executable  # any command will do, because _run_check takes its place
        self.prober.context = replace(self.prober.context, receiver=NODE)
        # Replace everything that would use a process or a socket.
        self.launcher.launch = self._launch
        self.launcher.has_crashed = self._has_crashed
        self.launcher.run_check = self._run_check
        self.sockets.discard_answers = lambda: None
        self.prober.ask = self._ask
        self.classifier._classify = self._classify
        self.waiter = Waiter(self._has_crashed, self.pulse.beat)

    def _launch(self, seed):
        self.clock.sleep(self.application.start)
        self.node = Node(self.application, self.clock.now, self.rng, self.has_bug)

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
        generations = ChainMap({NODE: own}, self.node.members)
        self.prober.view = SimpleNamespace(
            generations=generations, keys=self._own_keys, size=len(ANSWER), answer=ANSWER
        )
        return ANSWER

    def _own_keys(self, _):
        keys = self.application.keys_at(self.clock.now, self.clock.now - self.node.started, self.node.keys)
        if self.application.echoes_members:
            zones = [member_keys.get("zone", "") for member_keys in self.node.seen.values()]
            keys |= {f"seen/{zone[:20]}": "1" for zone in zones if zone != self.application.keys["zone"]}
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
        if node.request_bug:
            node.fails_at.setdefault(node.request_bug, now)
        if self.application.routes_requests and node.seen:
            return "connection refused"
        return "it is broken" if any(time <= now for time in node.fails_at.values()) else ""

    def may_send(self, messages):
        return True


def run_campaign(application, clock, seed, seconds, stop_on_first=False, captured=()):
    """Run the "keys" strategy without its random deviations, and return the campaign. It doesn't write any folders."""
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
    """Like ``run_campaign``, but yield each finding after saving it to a temporary folder and reading it back."""
    with TemporaryDirectory() as folder:
        for finding in run_campaign(application, clock, seed, seconds, stop_on_first).progress.findings:
            write_finding(finding, Path(folder))
            yield read_finding(Path(folder))


def minimize(application, clock, finding, seconds, seed=1, show=lambda text: None):
    """Do what ``fuzz minimize`` does, except for saving the result. Return the Minimization."""
    with closing(ModelTarget(application, clock, seed)) as target:
        minimization = Minimization(finding, target)
        minimization.run(seconds, show)
    return minimization


def reproduce_outcome(application, clock, seed, finding, has_bug=True):
    """Return what ``fuzz reproduce`` concludes from one try: "fails", "passes" or "cannot tell"."""
    with (
        closing(ModelTarget(application, clock, -seed, has_bug)) as target,
        redirect_stdout(io.StringIO()),
        redirect_stderr(io.StringIO()),
    ):
        try:
            return "fails" if reproduce._replay_and_report(target, finding, 1) else "passes"
        except TargetDownError:
            return "cannot tell"
