# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes json.md. Keys and meanings come from the classes that are printed, where there are such classes.

A text here replaces a docstring that is missing, or that describes the Python value and not the JSON value. For objects
that commands build by hand, tests/test_reference.py compares the keys with those that the commands print.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, NamedTuple, get_args

from scapy_chitchat.cluster.base.events import Event, Kind
from scapy_chitchat.cluster.inference.propagation import Why
from scapy_chitchat.cluster.results.state import ClusterState, KeyValueState, NodeState, ObserverState, ReplicaState
from scapy_chitchat.diagnosis.problem import KINDS, Problem
from scapy_chitchat.fuzz.findings.finding import Kind as FailureKind
from scapy_chitchat.fuzz.reports.report import MOST_STDERR, Report, ReportedFinding
from scapy_chitchat.node.members import FORMAT, KeyValue
from scapy_chitchat.node.probe_answers import ToldMember
from scapy_chitchat.records.checks import Finding
from scapy_chitchat.records.classes import DeltaItem, Message, NodeDigest
from scapy_chitchat.wire.protocol import DeletionStatus
from tools.reference.json_samples import sample
from tools.reference.markdown import check_keys, code, paragraph, table

Keys = dict[str, str]
"""The meaning of each key, by its path."""

SHARED = {
    "cluster_id": "The name of the cluster; null if it is unknown.",
    "node_id": "The name of the node.",
    "generation_id": "The generation of the node: a number that identifies one start of it.",
    "gossip_advertise_addr": "The IP address and UDP port of the node.",
    "heartbeat": "The node's heartbeat: a counter that rises while the node is alive.",
    "last_gc_version": "The node's deleted keys up to this version have been garbage-collected.",
    "max_version": "The highest version of the node's keys.",
    "key": "The name of the key.",
    "value": "The value of the key.",
    "version": "The version of the key's last change.",
    "status": f"The status of the key: {code(*(each.name for each in DeletionStatus))}.",
}
"""The meanings of keys that many objects have, for classes without a docstring for them."""


def described(record: Any, path: str = "", /, **texts: str) -> Keys:
    """Return the keys of the class ``record``, each behind ``path``. ``texts`` replace the class's docstrings."""
    fields = [name for name in getattr(record, "__struct_fields__", None) or record._fields if name != "decimals"]
    known = {**SHARED, **_docstrings(record), **texts}
    check_keys(f"json_keys.py, {record.__name__}", {*texts, *(name for name in fields if name in known)}, fields)
    return {path + name: known[name] for name in fields}


def _docstrings(record: type) -> Keys:
    """Return the docstrings of the fields of a class and of its base classes, in the words of JSON."""
    found = {}
    for base in reversed(record.__mro__):
        if base.__module__.startswith("scapy_chitchat."):
            for field, text in pairwise(ast.parse(inspect.getsource(base)).body[0].body):
                if isinstance(field, ast.AnnAssign) and isinstance(text, ast.Expr):
                    found[field.target.id] = text.value.value.replace("``", "`").replace("None", "null")
    return found


def _shared(path: str, *names: str) -> Keys:
    return {path + name: SHARED[name] for name in names}


_IDENTITY = ("node_id", "generation_id", "gossip_advertise_addr")


def read() -> Keys:
    finding = described(
        Finding,
        code="The [code](findings.md) of the finding.",
        severity="`error` if a node drops the message, otherwise `warning` or `note`.",
        offset="The byte that the finding is about. It counts in the message, or in `stream` if that key is present.",
        text="What the finding means for a node. All findings with one code have the same text.",
        stream="The digest or delta in whose decompressed bytes `offset` counts; otherwise absent.",
        detail="The values, names and numbers of this finding; absent if there are none.",
    )
    keys = {
        "frame": "The number of the frame, as in Wireshark. For IP fragments, the last fragment's frame counts.",
        "time": "When the message was captured.",
        "source": "The address and port of the sender.",
        "destination": "The address and port of the receiver.",
        "length": "The number of captured bytes of the datagram.",
        "wire_length": "The size of the datagram on the wire; in JSON, only if the capture has cut it.",
        "tunnel": "The list of tunnels around the message, outermost first; absent if there are none.",
        "version": "The protocol version: 0, or 1 with compressed digests.",
        "type": "`Syn`, `SynAck`, `Ack` or `BadCluster`.",
        "cluster_id": "The cluster of the sender. Only a Syn has it.",
        "digest": "The entries of the digest, one for each node that the sender knows. A Syn and a SynAck have it.",
        **described(NodeDigest, "digest[]."),
        "delta": "The operations of the delta: the changes that the receiver lacks. A SynAck and an Ack have it.",
        "delta[].op": "`Node`, `KeyValue` or `SetMaxVersion`. A Node operation starts the section about one node.",
        **_operations(),
        "error": "Why a node drops the message; absent if it does not. The other keys hold what precedes the error.",
        **{f"error.{name}": f"As `findings[].{name}`." for name in finding if name != "severity"},
        "findings": "The errors, warnings and notes about the message.",
        **{f"findings[].{name}": text for name, text in finding.items()},
    }
    for record in get_args(Message):  # a field that is added to a message needs only its docstring
        keys |= {name: text for name, text in _docstrings(record).items() if name not in keys}
    return keys


def _operations() -> Keys:
    """Return the keys of all operations. A meaning names the operations that have the key."""
    keys = {
        "delta[].node_id": "The name of the node that the section is about. All operations have it.",
        "delta[].generation_id": "The generation of that node. All operations have it.",
    }
    own = {record.__struct_config__.tag: described(record, "delta[].") for record in get_args(DeltaItem)}
    for texts in own.values():
        for name, text in texts.items():
            keys.setdefault(name, f"{text} Only in {' and '.join(tag for tag in own if name in own[tag])} operations.")
    return keys


def probe() -> Keys:
    return {
        "format": f"The name and version of this format: `{FORMAT}`.",
        "address": "The address and port of the probed node.",
        "version": "The protocol version of the node's first answer.",
        "seconds": "The time between the first answered request and its answer.",
        "answers": "The number of answers.",
        "size": "The size of all answers in bytes.",
        "watched": "The seconds between the first and the last digest of the node.",
        "complete": "True if the node sent all its members and keys.",
        "trouble": "Why the node did not send everything. Empty if it did, or if a `stuck` member is the reason.",
        "cluster_id": "The name of the cluster.",
        "members": "The nodes that the probed node knows, including itself.",
        **described(
            ToldMember,
            "members[].",
            key_values="The list of the member's keys.",
            told_up_to="The probed node has sent all changes of the member up to this version.",
            complete="True if it has sent all changes: `told_up_to` equals `max_version`.",
            state="""`alive` if the heartbeat rose. If it did not rise: `ghost` if another generation of the node is
                newer or alive, and otherwise `silent`. Null if the probed node sent only one digest.""",
        ),
        **described(KeyValue, "members[].key_values[]."),
        "untold": "Deprecated: use `told_up_to`. The node_ids of members that have keys, of which none was sent.",
    }


def state() -> Keys:
    key_values = {
        "since": "When the key-value was first seen in the capture; null if that is unknown.",
        "certain": "True if the value is current. False if a change that was not captured may have replaced it.",
    }
    return {
        **described(
            ClusterState,
            time="The time of this state.",
            messages="The number of messages from which the state was inferred.",
            nodes="""Each generation of each node, as the node knows itself. For a node that sent no message, the
                values are those of the best informed observer.""",
            observers="Each generation of a node that sent messages, with what it knows about all nodes.",
        ),
        **described(
            NodeState,
            "nodes[].",
            run="""`current`, or `earlier` if a newer generation has the same node_id. Two live nodes with one node_id
                are both `current`.""",
            key_values="An object that holds the node's keys by name.",
            first_seen="When a message first named the node.",
            last_seen="When a message last named the node or came from it.",
            last_spoke="When the node last sent a message; null if it never did.",
            rules="""The oldest chitchat version that behaves as the node did: `0.9`, `0.10.0`, `0.10.1` or `0.11.2`. It
                is null if the node did nothing in which the versions differ.""",
        ),
        **described(KeyValueState, "nodes[].key_values.*.", **key_values),
        **described(
            ObserverState, "observers[].", replicas="The observer's copy of each node's state, including its own."
        ),
        **described(
            ReplicaState,
            "observers[].replicas[].",
            alive="Whether the observer last considered the node alive; null if that cannot be known.",
            phi="The failure detector's suspicion of the node at `time`; null if it cannot be known.",
            in_digest="Whether the observer still names the node in its digests.",
            key_values="An object that holds the keys of this copy by name.",
            unknown_versions="""Ranges of versions that the copy may hold, but that were not sent during the capture. A
                range `[a, b]` means after a, up to and including b.""",
            presumed="""True if the values come from a message that the observer may not have read, or if the observer
                may have forgotten the node. Otherwise the key is absent.""",
        ),
        **described(KeyValueState, "observers[].replicas[].key_values.*.", **key_values),
    }


def timeline() -> Keys:
    keys = described(
        Event,
        time="When the event happened.",
        event="The [kind of event](#kinds-of-events).",
        observer="The node_id of the node that decided or noticed the event; null for an event of the node itself.",
        node_id="The node that the event is about.",
        earlier_generation_id="The generation that had the node_id before.",
        earlier_node_id="The node that had the address before.",
        addresses="The addresses of the nodes concerned.",
        phi="The failure detector's suspicion of the node when the observer decided; null if it is unknown.",
        earlier="The previous value of the key; null if it is unknown, or if there was none.",
        version="The version of the change that the event is about.",
        seconds="""How long the change took to reach all nodes, or how long the node was silent. For `restarted`, it is
            the time from the last sign of the earlier generation to this event, which waits until that generation has
            surely ended. So it is longer than the downtime, which `diagnose` prints.""",
        first="The first observer that had the version.",
        last="The last observer that had the version.",
        from_version_excluded="The section of the delta has the changes after this version.",
        max_version="The highest version in that section.",
        last_gc_version="The last_gc_version in that section.",
        behind="The number of versions that other nodes lack.",
        to="The receiver of the message.",
        source="The sender of the message.",
        type="The type of the message.",
        count="The number of messages.",
        other_cluster="The cluster of the node that answered; null if it is unknown.",
        bytes="The size of the digest.",
        entries="The number of entries in the digest.",
        why="What is wrong with the address. `bad-cluster` has it only if a member had the answering address.",
        what="What cannot be true.",
        silent="Who was silent: `subject`, which is the node that was considered dead, or `observer`.",
        sides="A list of node_ids for each side of the partition, the largest side first.",
        since="When the sides last heard each other.",
        until="When the sides heard each other again. Only the event for the end of the partition has it.",
        from_start="True if the partition began before the capture. Then `since` is the start of the capture.",
    )
    return {**keys, "observer_generation_id": "The generation of the observer; absent if `observer` is null."}


class EventKind(NamedTuple):
    meaning: str
    keys: str = ""
    """The keys that these events add, separated by spaces."""


_CHANGE = "key value earlier version status"
_SECTION = "from_version_excluded max_version last_gc_version"

EVENTS = {
    "joined": EventKind("A generation of a node is seen for the first time."),
    "restarted": EventKind(
        """A new generation of a node replaces the earlier one, or the node's heartbeat starts again. The new
        generation_id need not be higher.""",
        "earlier_generation_id seconds",
    ),
    "same-name": EventKind(
        "Two live nodes have the same node_id: both heartbeats rise for more than five gossip rounds.",
        "earlier_generation_id addresses",
    ),
    "address-taken": EventKind(
        "A node has the address of an earlier node with another node_id.", "earlier_node_id addresses"
    ),
    "alive": EventKind("An observer starts to consider the node alive.", "phi"),
    "dead": EventKind("An observer starts to consider the node dead.", "phi"),
    "dropped": EventKind("An observer no longer names a dead node in its digests."),
    "forgotten": EventKind("An observer has forgotten a dead node."),
    "changed": EventKind(
        "A value of a key is seen for the first time. That includes the first value of a new key.", _CHANGE
    ),
    "deleted": EventKind("The deletion of a key is seen for the first time.", _CHANGE),
    "collected": EventKind("A node garbage-collects one of its deleted or expired keys.", "key value version status"),
    "propagated": EventKind("The last live observer has received a version.", "version seconds first last"),
    "reset": EventKind("An observer discards its copy of the node's state and starts again.", _SECTION),
    "gap": EventKind("An observer ignores a section of a delta, because it lacks earlier versions.", _SECTION),
    "inapplicable": EventKind("An observer ignores a section of a delta that has nothing new.", _SECTION),
    "stuck": EventKind(
        "Three sections in a row have no key-values, although the receiver lacks versions.",
        "from_version_excluded behind",
    ),
    "unanswered": EventKind(
        "A Syn or SynAck got no answer within three gossip rounds, and at least one second.", "to type"
    ),
    "not-read": EventKind(
        "The receiver did not read a message within a second, as its heartbeat proves.", "source type"
    ),
    "not-captured": EventKind("A node read messages that are not in the capture.", "count"),
    "oversized-answer": EventKind(
        "A node read a Syn, but no answer was seen. It may be too large for a datagram, or the network lost it.", "to"
    ),
    "silent": EventKind(
        """A node sent nothing for more than five gossip rounds. Others then considered it dead, or it considered others
        dead.""",
        "seconds silent",
    ),
    "bad-cluster": EventKind("A Syn was answered with BadCluster.", "to other_cluster why"),
    "digest-near-limit": EventKind("A digest fills more than 90 % of a datagram.", "bytes entries"),
    "odd-address": EventKind(
        """A node advertises an address at which it cannot be reached: port 0, an unspecified or loopback address, or
        the address of another live node.""",
        "why",
    ),
    "contested": EventKind(
        "One version has two values, because a node restarted with the same generation_id.", "version key"
    ),
    "contradiction": EventKind(
        "Two messages of a node cannot both be true. The event has `version` and `key` only if it is about a key.",
        "what version key",
    ),
    "split": EventKind(
        "The network is partitioned: groups of live nodes do not hear each other. A second event reports the end.",
        "sides since until from_start",
    ),
}
"""The meaning of each kind of event."""

WHY = {
    "no-round": "no node has sent it there yet",
    "gap": "the observer lacks earlier versions, so it ignored the change",
    "stuck": "the next key-value is too large for a datagram",
    "not-read": "it was sent, but not read",
    "silent": "the observer no longer sends anything",
}
"""The reasons why an observer lacks a version."""


def follow() -> Keys:
    check_keys("json_keys.py, WHY", WHY, get_args(Why))
    reasons = " ".join(f"`{name}`: {text}." for name, text in WHY.items())
    return {
        **_shared("", "cluster_id", *_IDENTITY, "key", "value", "status"),
        "version": "The version of this change.",
        "time": "When the node that owns the key first stated this version or a later one.",
        "since": "When the value was first sent.",
        "observers": "All other nodes, in the order in which they had the version.",
        **_shared("observers[].", *_IDENTITY),
        "observers[].time": "When the observer had the version; null if it lacks the version.",
        "observers[].seconds": "How long after the owner the observer had the version; null if it lacks the version.",
        "observers[].why": f"Why the observer still lacks the version at the end; null if it has it. {reasons}",
    }


def diagnose() -> Keys:
    return described(
        Problem,
        kind=f"The kind of problem: {code(*KINDS)}.",
        severity="`problem`: you have to act. `warning`: it may be intended, or over. `note`: it is good to know.",
        since="When the problem began.",
        evidence="A list of texts with the frames and figures that prove the problem.",
        sides="A list of node_ids for each side. Only the kinds `split` and `apart` have it.",
    )


def fuzz_run() -> Keys:
    return {
        **described(
            Report,
            to="The address of the tested node.",
            spawn="The command that starts the node; empty without `--spawn`.",
            seed="The seed of the run.",
            cases="The number of cases that were sent. A case is a sequence of messages.",
            messages="The number of messages that were sent.",
            seconds="The duration of the run.",
            narrowing="The part of `seconds` that was spent on starting nodes and minimizing cases.",
            findings="The ways in which the node failed.",
            suspicions="For each group, how often a failure was seen that did not occur again on a fresh node.",
            unmet="The entries of `--known` that did not occur.",
            trouble="Why the node could not be tested, or not until the end; otherwise empty.",
        ),
        **described(
            ReportedFinding,
            "findings[].",
            kind=f"The kind of failure: {code(*get_args(FailureKind))}.",
            symptom="What was observed, such as the message of a panic.",
            strategy="The strategy that generated the case.",
            seed="The seed from which the case was generated.",
            messages="The number of messages in the minimized case.",
            bytes="The size of these messages in bytes.",
            reproduced="How often the case made a fresh node fail.",
            tries="How often the case was tried on a fresh node.",
            seen="How often the fuzzer saw this failure.",
            after_seconds="When the fuzzer first saw the failure, in seconds after its start.",
            folder="The folder in which the finding is saved.",
            known="True if `--known` lists the finding; otherwise absent.",
            by_design="True if the protocol, which has no authentication, allows this to anybody; otherwise absent.",
            crate="The Rust crate in which the node panicked. Only a panic has this key and the next three.",
            crate_version="The version of the crate; absent if the crate was built from a checkout.",
            file="The source file of the panic, within the crate.",
            line="The line of the panic.",
            stderr=f"The last {MOST_STDERR:,} characters of the node's standard error; absent if there are none.",
            unfinished="True if the time for minimizing the case ran out; otherwise absent.",
            unconfirmed="True if the case was not tried on a fresh node; otherwise absent.",
        ),
    }


def fuzz_generate() -> Keys:
    return {
        "strategy": "The strategy that generated the case.",
        "seed": "The seed from which the case was generated.",
        "case": "The number of the case.",
        "messages": "The list of the case's messages, each in hexadecimal.",
        "seconds": "When each message is sent, from the start of the case. Only cases with pauses have it.",
    }


COMMANDS = {
    "read": (
        read,
        """`read --json` and `sniff --json` print one object per message. `replay --json` prints the same object for
        each answer of the node. `--fields` takes these keys without the brackets, as in `time,delta.key`;
        there, `error` is the code of the error, and has no keys below it.""",
    ),
    "probe": (probe, "`probe --json` prints one object."),
    "fuzz run": (fuzz_run, "`fuzz run --json` prints one object at the end of the run."),
    "fuzz generate": (fuzz_generate, "`fuzz generate --json` prints one object per case."),
    "diagnose": (diagnose, "`diagnose --json` prints one object per problem."),
    "state": (
        state,
        """`state --json` prints one object per cluster. An observer is a node that keeps copies of the other nodes'
        states.""",
    ),
    "follow": (follow, "`follow --json` prints one object per version of the key. Its node is the owner of the key."),
    "timeline": (
        timeline,
        """`timeline --json` prints one object per event. All events have the keys up to `generation_id`; the other keys
        depend on the kind of event.""",
    ),
}
"""For each command, the function that returns its keys, and the introduction of its section."""


def page() -> Iterator[str]:
    check_keys("json_keys.py, EVENTS", EVENTS, get_args(Kind))
    yield "# JSON output"
    yield paragraph(
        """With `--json`, commands print one JSON object per line, in which times are seconds since 1970. In the tables,
        `a[].b` is the key `b` of each item of the list `a`, and `*` stands for any name."""
    )
    yield "Later versions may add keys and kinds. jq before 1.7 rounds numbers of 64 bits, such as a generation_id."
    yield paragraph(
        """The samples are shortened: a list has only one item of each shape, long texts are cut, and fractions are
        rounded. A real object is on one line."""
    )
    for name, (keys, introduction) in COMMANDS.items():
        yield f"## {name}"
        yield paragraph(introduction)
        yield from sample(name)
        yield table(("key", "meaning"), ((code(key), text) for key, text in keys().items()))
    yield "### Kinds of events"
    yield "An event that says that something did not happen is reported only if the capture proves it."
    rows = ((code(name), kind.meaning, code(*kind.keys.split())) for name, kind in EVENTS.items())
    yield table(("event", "meaning", "additional keys"), rows)
