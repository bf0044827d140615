# SPDX-License-Identifier: GPL-2.0-or-later
"""The node under test: starts it, sends messages to it, and asks whether it is alive.

A probe is a Syn of the node's own cluster with an empty digest: it asks for everything that the node holds. Probes have
a socket of their own, so that an answer to a case is not mistaken for theirs. A slow node is not dead: a probe is
repeated until the patience is over, or until the node panics or ends. Each time it has the other protocol version,
because some nodes answer one only: before 0.12 V0, and a full node of 0.13 that is set to V1 does not answer V0.
"""

from __future__ import annotations

import math
import os
import select
import socket
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from ipaddress import ip_address
from itertools import cycle
from typing import Protocol

from scapy_chitchat.deprecated import TargetLook
from scapy_chitchat.fuzz.catalogue import CHECK_FAILS, RESTARTED, SILENCE
from scapy_chitchat.fuzz.crate import TOO_LARGE, vendored_release
from scapy_chitchat.fuzz.draw import DEFAULT_RECEIVER, Context
from scapy_chitchat.fuzz.failure import Failure
from scapy_chitchat.fuzz.log import Panic, crash_reason, find_panic, is_in_rusts_library, last_words
from scapy_chitchat.fuzz.messages import entry, syn_ack
from scapy_chitchat.fuzz.pause import Pause
from scapy_chitchat.fuzz.port import RELEASE_SECONDS, NodePort
from scapy_chitchat.fuzz.process import (
    Process,
    TargetDownError,
    describe_exit,
    fill_placeholders,
    require_startable,
    run_check,
)
from scapy_chitchat.fuzz.startup import Startup
from scapy_chitchat.fuzz.titles import with_reason
from scapy_chitchat.fuzz.view import View
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.queues import listens_for_all, sockets_at
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.net.udp import Address, Line, connected_to, udp_socket
from scapy_chitchat.node import asking
from scapy_chitchat.node.belonging import answer_to, other_than
from scapy_chitchat.records.classes import NodeDigest, Syn
from scapy_chitchat.records.codec import DecodeError, decode, encode
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.reach import names_elsewhere
from scapy_chitchat.wire.headers import ANSWERED_BY, type_of
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MessageType

START_SECONDS = 20.0
"""The longest time that a started node may take to answer, by default."""

PATIENCE = 5.0
"""Seconds without an answer that are a failure, by default."""

CHECK_AGAIN = 0.25
"""Seconds between two runs of a check that fails."""

POLL = 0.02
"""Seconds between two looks at a node while the fuzzer waits for it."""

PANIC_SECONDS = 0.02
"""Seconds to wait for the rest of a panic's text, which comes in several writes."""

START_ASK = 0.005
"""Seconds between probes to a node that is starting."""

ASK_AGAIN = 0.25
"""Seconds after which a probe is repeated. The time doubles with each probe, up to a second."""

ANSWER_TRIES = 8
"""The number of times that a question about certain generations is asked."""

QUEUE_MESSAGES, QUEUE_BYTES = 160, 96 * 1024
"""Messages and bytes that a node's socket can hold: Linux gives it 208 KiB, and 768 bytes to a small datagram."""

HEARTBEAT_SECONDS, MOST_HEARTBEATS = 0.3, 20
"""Seconds between the heartbeats that make a node send a Syn, and their number. It gossips about once a second."""

OBSERVER = "fuzz-observer"
"""The node_id of the member that learns a node's cluster_id."""


# --- what happened ---


class TimeUpError(Exception):
    """There is no time for a further test."""


Wanted = Callable[[str], bool]
"""Gets a group's name. Returns True if oracles should look for its failures: for others, they can skip slow checks."""


class Oracle(Protocol):
    """Finds faults in a target that still answers."""

    def begin(self, target: Target) -> None:
        """Remember the target's present state and costs as correct."""

    def check(self, target: Target, wanted: Wanted) -> Iterable[Failure]:
        """Yield a failure for each fault since the last check. ``target.recent`` has the messages since then."""


# --- the target ---


class Target(TargetLook):
    """The node under test, at ``address``. With a ``command``, the fuzzer can start a fresh node at any time."""

    def __init__(
        self,
        address: Address,
        command: str = "",
        cluster_id: str | None = None,
        patience: float = PATIENCE,
        oracles: Sequence[Oracle] = (),
        neighbours: Sequence[Target] = (),
        name: str = "target",
        *,
        allow_remote: bool = False,
    ) -> None:
        """``command``: starts the node; empty if it runs already. ``cluster_id``: None to learn it from the node.

        ``patience``: seconds without an answer that are a failure. ``allow_remote``: True if the node may read
        addresses of other machines, to which it then sends gossip. ``neighbours``: the other nodes to start, which join
        the target. ``name``: the node_id, for the placeholder ``{node_id}`` in the command.
        """
        self.address = address
        self.command = command
        self.patience = patience
        self.oracles = oracles
        self.neighbours = neighbours
        """Nodes that join the target after each start, and get no cases."""
        self.name = name
        """The value of ``{node_id}`` in the command."""
        self.environment: Mapping[str, str] = {}
        """Additional environment variables for the process."""
        self.start_timeout = START_SECONDS
        """The longest time that a started node may take to answer."""
        self.check = ""
        """A command that exits with 0 if the application is ready and works; ``{listen}`` stands for its address."""
        self.startup = Startup()
        """What a fresh node has to show before ``start_unchecked`` returns."""
        self.ready_age = 0.0
        """The node's ``age`` when its start was over."""
        self.early_panic: Panic | None = None
        """A panic that a node logged before it got any case."""
        self.while_starting: Callable[[], None] = lambda: None
        """Called again and again while a node starts, to show progress."""
        self.probe_digest: Sequence[NodeDigest] = ()
        """The digest of probes. Answers lack the keys that it claims to have, and so stay small."""
        self.backtraces = True
        """False to suppress the backtraces of panics: each takes a tenth of a second."""
        self.recent: list[bytes] = []
        """The messages that the target got since its oracles were last asked."""
        self.allow_remote = allow_remote
        own = DEFAULT_RECEIVER._replace(gossip_advertise_addr=self.address_text)
        self.context = Context(Context().cluster_id if cluster_id is None else cluster_id, own)
        self.is_node = False
        """True if the target answers as a chitchat node does."""
        self.knows_cluster = False
        """True if the target accepts Syns with the cluster_id of ``context``."""
        self.view = View(b"")
        """What the target holds, by its last answer to a probe."""
        self.slowest = 0.0
        """Seconds that the slowest answer to a probe took."""
        self.starts = 0
        self.start_seconds = 0.0
        """Seconds that the last start took, with the neighbours."""
        self.is_fresh = True
        """False if the target was sent a made-up member, to learn its cluster_id."""
        self.process: Process | None = None
        """The process, if the fuzzer started the target."""
        self.lived = 0.0
        """Seconds for which the last generation lived before a supervisor restarted it, as far as that was seen."""
        self._is_cluster_given = cluster_id is not None
        self._deadline = math.inf
        self._port = NodePort(address)
        self._generation_start = self._first_answered = time.monotonic()
        self._versions = cycle(asking.VERSIONS)
        self._version = next(self._versions)
        """The protocol version of the next probe."""
        self._case_socket = connected_to(address)
        self._case_socket.setblocking(False)
        self._probe_line = Line(address)

    @property
    def address_text(self) -> str:
        """The address as HOST:PORT."""
        return join_address(*self.address[:2])

    @property
    def age(self) -> float:
        """Seconds since the present node first answered."""
        return time.monotonic() - self._first_answered

    def _own_keys(self) -> dict[str, str]:
        """Return the node's own keys and values, by its last answer to a probe."""
        ops = self.view.keys(self.context.receiver).values()
        return {op.key: op.value for op in ops if op.status != "Delete"}

    # --- time ---

    @contextmanager
    def _until(self, deadline: float) -> Iterator[None]:
        """Let long waits in the block raise TimeUpError after this time of the monotonic clock."""
        usual, self._deadline = self._deadline, deadline
        try:
            yield
        finally:
            self._deadline = usual

    def _require_time(self, seconds: float = 0.0) -> None:
        """Raise TimeUpError unless so many seconds are left."""
        if time.monotonic() + seconds > self._deadline:
            raise TimeUpError

    def _sleep(self, seconds: float) -> None:
        """Wait for so many seconds, or until the node has panicked or ended."""
        until = time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0 and not self._has_crashed():
            if left > 1:
                self._require_time()
            time.sleep(min(left, POLL))

    # --- life ---

    def start(self) -> None:
        """Start a fresh node, or use the one that runs already, and learn its identity. Raises TargetDownError."""
        started = time.monotonic()
        self._start_process(self.address_text)
        if self.command and not self.is_fresh:  # it still has the member that learned its cluster_id
            started = time.monotonic()
            self._start_process(self.address_text)
        if self.neighbours:
            self._start_neighbours()
        self._await_check()
        self.begin_oracles()
        self.start_seconds, self.ready_age = time.monotonic() - started, self.age

    def start_unchecked(self) -> None:
        """Start a node for tests of its application: wait for its ``startup``, and give it no member of an oracle.

        Do not call ``verdicts`` afterwards.
        """
        oracles, self.oracles = self.oracles, ()
        try:
            self.start()
        finally:
            self.oracles = oracles
        while self.command and not self.startup.is_over(self._own_keys(), self.age) and not self._has_crashed():
            self.while_starting()
            time.sleep(10 * START_ASK)
            self.ask_all()
        self.start_seconds, self.ready_age = self.start_seconds + self.age - self.ready_age, self.age

    def _await_check(self) -> None:
        """Wait until the user's check passes, if there is one. Raises TargetDownError."""
        if not self.check:
            return
        require_startable(self.check, "the check")
        until, times = time.monotonic() + self.start_timeout, 0
        while why := self._run_check(self.start_timeout):
            times += 1  # a check that hangs once uses up the time
            self._require_running("its check passed")
            self.while_starting()
            if times > 1 and time.monotonic() > until:
                raise TargetDownError(
                    f"the check does not pass within {self.start_timeout:g} s: {why}; correct it, or give the node "
                    "more time with --start-timeout"
                )
            time.sleep(CHECK_AGAIN)
        self.ask_all()

    def _run_check(self, seconds: float) -> str:
        return run_check(fill_placeholders(self.check, self.address_text, self.name, self.address_text), seconds)

    def _check_failure(self) -> Failure | None:
        """Run the user's check. Return a failure if it fails twice or more, and for as long as the patience."""
        until, times = time.monotonic() + self.patience, 0
        while self.check and (why := self._run_check(max(self.patience, self.start_timeout))):
            times += 1
            if failure := self.failure():
                return failure
            if times > 1 and time.monotonic() >= until:
                log = self.process.stderr() if self.process else ""
                return Failure(CHECK_FAILS.group, "", f"{log}\nthe check failed: {why}\n".lstrip(), "check")
            time.sleep(CHECK_AGAIN)
        return None

    def begin_oracles(self) -> None:
        """Let the oracles take the node's present state as correct."""
        self._generation_start = time.monotonic()
        self.recent.clear()
        for oracle in self.oracles if self.knows_cluster else ():
            oracle.begin(self)

    def _start_process(self, seed: str) -> None:
        """Start the node if there is a command, and wait until it answers. ``seed``: the address of a node to join."""
        self.end()
        self._discard_answers()  # a late one would be about the generation before
        if self.command:
            require_startable(self.command)
            self._port.require_free()
            command = fill_placeholders(self.command, self.address_text, self.name, seed)
            self.process = Process(command, {**self._backtrace_settings(), **self.environment})
        self.starts += 1
        self.is_fresh = True
        answer = self._first_answer()
        self._first_answered = time.monotonic()
        if self.process:
            self._port.require_owner(self.process)
            self._require_running()
        self._renew_probe_line()
        if self.starts == 1:
            self._identify(answer)
        else:
            self._learn_receiver()
        if self.process:
            self.early_panic = self.early_panic or find_panic(self.process.log.text())
            self.process.log.begin_test()

    def _backtrace_settings(self) -> dict[str, str]:
        """Return the node's variables for backtraces. RUST_BACKTRACE is always set: human-panic hides panics if not."""
        if not self.backtraces:
            return {"RUST_BACKTRACE": "0"}
        if os.environ.get("RUST_BACKTRACE"):
            return {}
        return {"RUST_BACKTRACE": "1", "RUST_LIB_BACKTRACE": "0"}  # errors with backtraces would slow the node down

    def _start_neighbours(self) -> None:
        """Start the neighbours, and wait until the target knows them. Raises TargetDownError."""
        for neighbour in self.neighbours:
            neighbour.context, neighbour._is_cluster_given = self.context, True
            neighbour.backtraces, neighbour.start_timeout = self.backtraces, self.start_timeout
            neighbour._start_process(self.address_text)
        members = tuple(neighbour.context.receiver for neighbour in self.neighbours)
        entries = [neighbour.ask_all().generations[neighbour.context.receiver] for neighbour in self.neighbours]
        self.context = replace(self.context, members=members)
        until = time.monotonic() + self.start_timeout
        while not self.ask_all().holds(entries):
            if time.monotonic() > until:
                raise TargetDownError("the other nodes do not join the target: does the command use {seed}?")
            time.sleep(START_ASK)

    def end(self) -> None:
        """End the neighbours, and also the node if the fuzzer started it."""
        for neighbour in self.neighbours:
            neighbour.end()
        if self.process:
            process, self.process = self.process, None
            process.end(RELEASE_SECONDS)

    def close(self) -> None:
        """End the same nodes as ``end``, and close the sockets. The target cannot be used any more."""
        self.end()
        for neighbour in self.neighbours:
            neighbour.close()
        self._case_socket.close()
        self._probe_line.close()

    def _first_answer(self) -> bytes:
        """Wait until the node answers a probe, and return the answer. Raises TargetDownError."""
        until = time.monotonic() + (self.start_timeout if self.command else self.patience)
        while (answer := self._ask(START_ASK if self.command else ASK_AGAIN)) is None:
            self._require_running()
            self.while_starting()
            if time.monotonic() > until:
                raise TargetDownError(self._why_no_first_answer())
        return answer

    def _why_no_first_answer(self) -> str:
        if sockets_at(self.address) and self.starts == 1:
            return (
                f"a program listens at {self.address_text}, but answers no Syn: it may be stuck, or have a chitchat "
                "older than 0.8, which cannot be tested"
            )
        if self.process:
            return (
                f"nothing answers at {self.address_text} after {self.start_timeout:g} s: check that the node listens "
                f"there, or give it more time with --start-timeout; its log: {last_words(self.process.stderr())}"
            )
        if self.starts > 1:
            return "the node does not answer any more, and the fuzzer cannot restart it: see --spawn"
        return f"nothing answers at {self.address_text}: is a node there, and does it listen at this address?"

    def _require_running(self, before: str = "it answered") -> None:
        """Raise TargetDownError if the process that was just started has ended."""
        if self.process and (code := self.process.exit_code) is not None:
            why = last_words(self.process.stderr())
            raise TargetDownError(f"the node ended before {before}, with {describe_exit(code)}: {why}")

    def _identify(self, answer: bytes) -> None:
        """Set ``is_node``: True if a chitchat node sent this first answer. If so, learn its cluster_id and id."""
        self.is_node = type_of(answer) in ANSWERED_BY[MessageType.Syn]
        if not self.is_node:
            return
        if type_of(answer) is MessageType.BadCluster and not self._is_cluster_given:
            self.is_fresh = False
            cluster_id = _learn_cluster_id(self.address, self._probe_line.own_address)
            if cluster_id is not None:
                self.context = replace(self.context, cluster_id=cluster_id)
                self.knows_cluster = True
            answer = self._ask(self.patience) or b""
        self.knows_cluster = type_of(answer) is MessageType.SynAck
        self._learn_receiver()

    def _learn_receiver(self) -> None:
        """Find the node's own id in its digest.

        If the fuzzer did not start the node, keep a known id that the digest still has: a case may have made up a newer
        generation. Raises TargetDownError if the node has members on other machines, and ``allow_remote`` is False.
        """
        known = list(self.view.generations)
        if known and (self.process or self.context.receiver not in known):
            self.context = replace(self.context, receiver=max(self._own_ids(), key=lambda own: own.generation_id))
        own_address = self.context.receiver.gossip_advertise_addr
        others = {member.gossip_advertise_addr for member in known if member.node_id != OBSERVER} - {own_address}
        elsewhere = sorted(address for address in others if not stays_here(address))
        if elsewhere and not self.allow_remote:
            raise TargetDownError(
                f"the node has members on other machines ({elsewhere[0]}), which would receive the hostile data: use a "
                "node without them, or add --allow-remote"
            )

    def _own_ids(self) -> list[ChitchatId]:
        """Return the ids in the node's digest that may be its own.

        A node that listens at 0.0.0.0 advertises another address. Its heartbeat shows it then, which each probe raises.
        """
        before = self.view.generations
        own = [member for member in before if member.gossip_advertise_addr == self.address_text]
        if not own and len(before) > 1:
            own = asking.risen(before.values(), self.ask_all().generations.values())
        return own or list(before)

    def may_send(self, messages: Iterable[bytes]) -> bool:
        """Return True if the messages may be sent: they have no addresses of other machines, or these are allowed."""
        own_address = self.context.receiver.gossip_advertise_addr
        return self.allow_remote or not any(names_elsewhere(message, own_address) for message in messages)

    # --- messages ---

    def send(self, messages: Iterable[bytes], patience: float | None = None) -> None:
        """Send the messages of a case, with a probe whenever the node's socket may be full.

        Without an answer to the probe within ``patience`` seconds, the rest is not sent.
        """
        waiting = size = 0  # messages and bytes that may still be in the node's socket
        messages = tuple(messages)
        if self.oracles:
            self.recent += messages
        for message in messages:
            if isinstance(message, Pause):
                self._sleep(message.seconds)
                continue
            if waiting >= QUEUE_MESSAGES or (waiting and size + len(message) > QUEUE_BYTES):
                if self._ask(self.patience if patience is None else patience) is None:
                    break
                waiting = size = 0
            self.tell(message)
            waiting += 1
            size += len(message)
        self._discard_answers()

    def tell(self, data: bytes) -> None:
        """Send one datagram. Answers to it are ignored."""
        for _ in range(3):
            try:
                self._case_socket.send(data)
                return
            except ConnectionRefusedError:
                continue  # the error belongs to an earlier datagram, which found no listener
            except BlockingIOError:
                select.select([], [self._case_socket], [], 0.1)

    def _discard_answers(self) -> None:
        while True:
            try:
                self._case_socket.recv(MAX_DATAGRAM)
            except BlockingIOError:
                break
            except ConnectionRefusedError:
                continue
        with suppress(OSError):
            while self._probe_line.receive():
                continue

    # --- health ---

    def question(self) -> bytes:
        """Return a probe: a Syn with ``probe_digest``, which is usually empty."""
        return asking.syn(self._version, self.context.cluster_id, self.probe_digest)

    def _ask(self, patience: float) -> bytes | None:
        """Send probes until the node answers one, and return the answer, or None after ``patience`` seconds."""
        started = time.monotonic()
        pause = min(ASK_AGAIN, patience)
        times = 0
        while (left := started + patience - time.monotonic()) > 0:
            times += 1
            try:
                wait = min(pause, left)
                data = asking.ask(self._probe_line, self.question(), wait, self._accept, give_up=self._has_crashed)
            except OSError:  # no program listens, or not yet
                data = None
                time.sleep(min(pause, left, asking.LOOK_UP))
            if data is not None:
                if times > 1:
                    self._renew_probe_line()
                self.view = View(data)
                return data
            if self._has_crashed():
                return None
            self._version = next(self._versions)
            pause = min(pause * 2, 1.0)
        return None

    @property
    def answer_size(self) -> int:
        """The size of the last answer to a probe in bytes. It grows with what the node holds."""
        return self.view.size

    @property
    def heartbeat(self) -> int:
        """The node's own heartbeat in its last answer to a probe; 0 if the answer has none."""
        own = self.view.generations.get(self.context.receiver)
        return own.heartbeat if own else 0

    @property
    def shows_costs(self) -> bool:
        """True if the memory and the CPU time of the node itself can be measured."""
        return self.process is not None and not self._port.is_indirect and self.process.usage() is not None

    def cpu_seconds(self) -> float:
        """Return the CPU time that the node has used, or 0 if the system does not report it."""
        usage = self.process.usage() if self.process else None
        return usage.seconds if usage else 0.0

    def ask_all(self) -> View:
        """Ask the node for everything that it holds. If it does not answer, return its last answer."""
        self._ask(self.patience)
        return self.view

    def ask_about(self, run: ChitchatId) -> View:
        """Ask the node what it holds of the generation ``run``. An answer about all may have no room for its keys."""
        return View(self._answer_to(self.view.digest_without(run)))

    def answer_to(self, view: View) -> bytes:
        """Return the target's answer to a Syn from a node that holds ``view``, or no bytes if there is none."""
        return self._answer_to(view.generations.values())

    def _answer_to(self, digest: Iterable[NodeDigest]) -> bytes:
        question = asking.syn(self._version, self.context.cluster_id, digest)
        with suppress(OSError):
            for times in range(1, ANSWER_TRIES + 1):
                answer = asking.ask(self._probe_line, question, ASK_AGAIN, self._accept, give_up=self._has_crashed)
                if answer is not None:
                    if times > 1:
                        self._renew_probe_line()
                    return answer
        return b""

    def _renew_probe_line(self) -> None:
        """Send the next probes from another port, where no late answer to an earlier probe arrives."""
        self._probe_line.close()
        self._probe_line = Line(self.address)

    def verdicts(self, wanted: Wanted = lambda group: True) -> list[Failure]:
        """Return the failures that the oracles find. Call this after the target has answered a probe."""
        if not (self.oracles and self.knows_cluster):
            return []
        failures = {failure.group: failure for oracle in self.oracles for failure in oracle.check(self, wanted)}
        self.recent.clear()
        if RESTARTED.group in failures or self.context.receiver not in self.view.generations:
            self.lived = time.monotonic() - self._generation_start
            self._learn_receiver()
            self.begin_oracles()
        return [failure for group, failure in failures.items() if wanted(group)]

    def _has_crashed(self) -> bool:
        """Return True if the process has ended or panicked, so that waiting for an answer is useless."""
        return self.process is not None and (self.process.exit_code is not None or self.process.log.has_panic())

    def _accept(self, data: bytes, sender: Address) -> bytes | None:
        """Return a received datagram if it is the target's answer to a probe, and None otherwise."""
        if sender[1] != self._probe_line.address[1]:  # a node at 0.0.0.0 may answer from another of its addresses
            return None
        kinds = (MessageType.SynAck,) if self.knows_cluster else ANSWERED_BY[MessageType.Syn]
        return data if not self.is_node or type_of(data) in kinds else None

    def failure(self, patience: float | None = None) -> Failure | None:
        """Ask whether the target is alive. Return how it failed, or None. By default, use the target's patience."""
        started = time.monotonic()
        answer = self._ask(self.patience if patience is None else patience)
        if self._port.is_indirect and self.process and self.process.exit_code is not None:
            self._port.require_free()  # if the listener stays, it never was this command's node
        if answer is not None and not (self.process and self.process.log.has_panic()):
            self.slowest = max(self.slowest, time.monotonic() - started)
            return None
        return self._symptom(answered=answer is not None)

    def seen_panic(self) -> Failure | None:
        """Return the panic that the target has reported since the test began, or None. It may still answer."""
        return self._symptom(answered=True) if self.process and self.process.log.has_panic() else None

    def _symptom(self, *, answered: bool) -> Failure:
        has_panicked = self.process is not None and self.process.log.has_panic()
        if self.process and has_panicked:
            self.process.wait(PANIC_SECONDS)
            if self.backtraces and is_in_rusts_library((find_panic(self.process.stderr()) or Panic("", 0, "")).path):
                self.process.log.await_quiet(2.0)
        log, code = (self.process.stderr(), self.process.exit_code) if self.process else ("", None)
        if panic := find_panic(log) if has_panicked else None:
            placeless = "panicked, and still answers" if answered else "panicked"
            symptom = f"panicked: {panic.text}" if panic.place else placeless
            return Failure(symptom, panic.place, log, "panic", path=panic.path, release=vendored_release(panic.path))
        if code is not None:
            return Failure(with_reason(f"ended with {describe_exit(code)}", crash_reason(log)), "", log, "exit")
        reads = self.knows_cluster and answer_to(self.address, other_than(self.context.cluster_id), 1, ASK_AGAIN)
        is_too_large = reads and self._ask(ASK_AGAIN) is None  # a node that was only slow has caught up by now
        return Failure(with_reason(SILENCE.group, TOO_LARGE if is_too_large else crash_reason(log)), "", log, "silence")


def free_address(address: Address) -> Address:
    """Return an address of the same host with an unused port."""
    with socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET, socket.SOCK_DGRAM) as unused:
        unused.bind((address[0], 0, *address[2:]))
        free: Address = unused.getsockname()
        return free


def _learn_cluster_id(node: Address, local_address: Address) -> str | None:
    """Return the cluster_id of the node, or None if the node sends no Syn. Only Syns contain the cluster_id.

    To get a Syn, the fuzzer plays a member at ``local_address``, which the node must be able to reach.
    """
    host, _, *zone = local_address
    with udp_socket(socket.AF_INET6 if zone else socket.AF_INET) as member_socket:
        member_socket.setblocking(False)
        member_socket.bind((host, 0, *zone))
        member = ChitchatId(OBSERVER, time.time_ns(), join_address(host, member_socket.getsockname()[1]))
        for step in range(1, MOST_HEARTBEATS + 1):
            # A lone node also gossips with a dead member. A live one without keys might crash its application.
            heartbeat = max(step - 4, 1)
            with suppress(ConnectionRefusedError):
                member_socket.sendto(encode(syn_ack([entry(member, heartbeat)], ())), node)
            until = time.monotonic() + HEARTBEAT_SECONDS
            while (data := asking.next_datagram(member_socket, until)) is not None:
                with suppress(DecodeError):
                    message = decode(data)
                    if isinstance(message, Syn):
                        return message.cluster_id
    return None


def is_reachable(address: Address) -> bool:
    """Return True if other machines can reach a program at this address, as far as this machine knows."""
    return not ip_address(str(address[0]).partition("%")[0]).is_loopback or listens_for_all(address)
