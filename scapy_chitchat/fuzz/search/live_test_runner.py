# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs a replay's live test, in which the members that its cases have stored become live and then go silent.

Many cases share a node (see shared_node.py). If that node fails, we bisect. A case is only blamed if it also stops
a fresh node on its own, and a node that is left alone doesn't fail like that. Finding every bug is left to the fuzzer.
"""

import socket
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from typing import NamedTuple

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.idle_control import HEADROOM, with_margin
from scapy_chitchat.fuzz.search.bisection import first_culprit
from scapy_chitchat.fuzz.search.life_cycle import dying_heartbeats, seconds_until_dead
from scapy_chitchat.fuzz.search.member_tests import SHORT_TIMER_WAIT
from scapy_chitchat.fuzz.search.shared_node import DistinctMember, SharedNode, batches, distinct_members
from scapy_chitchat.fuzz.search.step_watcher import repeat_patience
from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.fuzz.strategies.messages import entry
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import TimeUpError
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.udp import udp_socket
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.results.outcomes import Cause
from scapy_chitchat.replay.spawned.live_test import LiveTest, Progress, StoredCase
from scapy_chitchat.replay.spawned.node import ReplayControls
from scapy_chitchat.replay.spawned.stops import Stop
from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.protocol import MAX_U64

_HEARTBEATS_TO_LIVE = 3

_LISTENER_WAIT = 0.05
"""Seconds between storing the members and their first heartbeats. A node soon forgets a member that is never live."""

_REACTION = SHORT_TIMER_WAIT
"""Seconds for the application to react once chitchat has noticed a change. This allows for a timer of one second."""

_UNEXPLAINED = "the node stopped during the live test, and no single case was confirmed as the cause"


class _NoRoundError(Exception):
    """The node hasn't had a gossip round in time."""


class _NodeFailedError(Exception):
    def __init__(self, failure: Failure) -> None:
        self.failure = failure


class _NodeInput(NamedTuple):
    """The members that one fresh node gets."""

    messages: Sequence[bytes]
    max_versions: dict[ChitchatId, int]
    """For each member, the version that the messages should take it to."""
    heartbeat: int = 1
    """The members' highest heartbeat in the messages."""
    comment: str = ""


class LiveTestRunner:
    """Runs one live test. ``explain`` takes a failure and the comment of its case, and returns the cause."""

    def __init__(
        self, target: Target, test: LiveTest, controls: ReplayControls, explain: Callable[[Failure, str], Cause]
    ) -> None:
        self._target = target
        self._test = test
        self._controls = controls
        self._explain = explain
        # The node passes everything on to its members, and a case's address may belong to a real node on this machine.
        host, _, *zone = target.sockets.own_address
        self._socket = udp_socket(socket.AF_INET6 if zone else socket.AF_INET)
        self._socket.setblocking(False)
        self._socket.bind((host, 0, *zone))
        self._patience = target.prober.patience
        self._doing = ""
        self._live_members = 0
        """How many members of the latest node were seen to be live."""

    def run(self) -> None:
        """Test the cases until the node fails with an unknown cause or time runs out.

        Raises TargetDownError and ReplayStoppedError.
        """
        target = self._target
        target.prober.know_cluster(self._controls.cluster_id)
        deadline = time.monotonic() + self._controls.seconds
        with closing(self._socket), target.waiter.until(deadline), suppress(TimeUpError):
            try:
                self._test_all()
                self._test.progress = Progress.FINISHED
            except _NoRoundError:
                self._test.progress = Progress.NO_ROUND

    def _test_all(self) -> None:
        test = self._test
        for batch in batches(distinct_members(test.cases), self._target.prober.context.receiver):
            given = self._shared_input(batch)
            self._doing = f"letting {counted(len(given.max_versions), 'member')} become live and go silent"
            if self._try(given):
                self._find_culprit(batch)
                if test.cause:
                    test.traced_bugs.add(test.cause.bug)
            if test.cause and not test.cause.is_known:
                return
            if test.cause:
                continue  # it's known, and we only try the other nodes in case they fail for a different reason
            self._require_own_round(given)
            test.survived += self._live_members
            test.has_shared_nodes |= batch[0].case is not batch[-1].case
            test.never_live += len(given.max_versions) - self._live_members

    def _find_culprit(self, batch: list[DistinctMember]) -> None:
        """Look for the first case that stops the node, and blame it unless the node also fails by itself."""

        def members_of(cases: list[StoredCase]) -> list[DistinctMember]:
            return [distinct for distinct in batch if distinct.case in cases]

        def fails(cases: list[StoredCase]) -> bool:
            self._doing = f"the node has failed, so trying {counted(len(cases), 'case')} to find the cause"
            return self._try(self._shared_input(members_of(cases))) is not None  # all steps, or a timer may not fire

        self._test.culprit = None  # forget the culprit of an earlier, known cause
        suspects = list(dict.fromkeys(distinct.case for distinct in batch))
        self._patience = repeat_patience(self._target)
        case = first_culprit(suspects, fails, test_seconds=1, start_seconds=0)  # every test needs a fresh node
        self._patience = self._target.prober.patience
        self._doing = f"trying frame {case.frame} alone"
        stop, renamed = self._try(_input_of(case)), ""
        # If the message comes from an earlier run of this very node, the application may have ignored its member.
        names = {distinct.member.id.node_id for distinct in members_of([case])}
        if not stop and self._target.prober.context.receiver.node_id in names:
            stop = self._try(self._shared_input(members_of([case]))._replace(comment=case.comment))
            renamed = ", under a name other than the node's own"
        if stop and not self._fails_by_itself(stop.cause):
            event = f"frame {case.frame} stopped the node {stop.event}{renamed}"
            self._test.record(Stop(event, stop.cause, case.comment))
            self._test.culprit = case

    def _fails_by_itself(self, cause: Cause) -> bool:
        """Leave a fresh node alone for as long as the fuzzer would, and return True if it fails in the same way."""
        self._doing = "checking whether the node also fails without any case"
        final_age = with_margin(self._target.age) + HEADROOM  # that is still the age of the node that has just failed
        self._controls.restart()
        try:
            self._wait(final_age - self._target.age)
        except _NodeFailedError as error:
            own_cause = self._explain(error.failure, "")
            self._test.record(Stop("the node also fails when it's left alone", own_cause))
            return own_cause.bug == cause.bug
        return False

    def _shared_input(self, members: list[DistinctMember]) -> _NodeInput:
        shared = SharedNode(self._target.prober.context.receiver, join_address(*self._socket.getsockname()[:2]))
        for member in members:
            shared.add(member)
        return _NodeInput(shared.messages(), {update.member: len(update.ops) for update in shared.updates})

    # --- one fresh node ---

    def _try(self, given: _NodeInput) -> Stop | None:
        """Let members become live and go silent on a fresh node. Return when it stopped, if that needs explaining."""
        target = self._target
        target.waiter.require_time()
        self._controls.restart()
        started = time.monotonic()
        members = list(given.max_versions)
        heartbeat = heartbeat_message(members, 0)  # ``play`` fills in the number
        target.pulse.heartbeat = given.heartbeat
        when = "shortly after it was stored"
        try:
            target.send(given.messages, self._patience)
            # Our probes claim to know all about these members. Otherwise, every answer would contain their keys.
            target.prober.probe_digest = [entry(member, 0, 0, MAX_U64) for member in members]
            self._wait(_LISTENER_WAIT)

            when = "once its member was live"
            self._has_heard_node()  # only what it sends from now on counts
            target.play([heartbeat] * _HEARTBEATS_TO_LIVE)
            self._await_round()
            self._live_members = self._count_live(given)
            self._wait(_REACTION)

            when = "after its member went silent"
            lived = time.monotonic() - started
            target.play([heartbeat] * dying_heartbeats(len(members)))
            self._wait(seconds_until_dead(len(members), lived))
            self._await_round()
            self._wait(_REACTION)
        except _NodeFailedError as error:
            cause = self._explain(error.failure, given.comment)
            return Stop(when, cause) if self._test.record(Stop(_UNEXPLAINED, cause)) else None
        finally:
            target.prober.probe_digest = ()  # or the next node would learn these members from our probes
            target.pulse.stop()
        return None

    def _count_live(self, given: _NodeInput) -> int:
        """Return how many members the node lists with all their keys, and with the heartbeats that make them live."""
        digest = self._target.prober.view.generations
        count = 0
        for member, max_version in given.max_versions.items():
            listed = digest.get(member)
            if listed and listed.max_version >= max_version:
                count += listed.heartbeat >= given.heartbeat + _HEARTBEATS_TO_LIVE
        return count

    def _await_round(self) -> None:
        """Wait for the round in which the node updates its live members."""
        # The node increments its heartbeat for our other messages too, so we need an answer that comes after them.
        self._probe_after(0)
        gossip_round = waiting.await_round(self._target, self._patience, self._keep_watch)
        if gossip_round.failure:
            raise _NodeFailedError(gossip_round.failure)
        if not gossip_round.has_happened:
            raise _NoRoundError

    def _require_own_round(self, given: _NodeInput) -> None:
        """Check that the node has contacted its members, if a peer's message could have passed for a round."""
        prober = self._target.prober
        peers = prober.view.generations.keys() - given.max_versions.keys() - {prober.context.receiver}
        if peers and not self._has_heard_node():
            raise _NoRoundError

    def _has_heard_node(self) -> bool:
        """Empty the members' socket, and return True if the node has sent anything to it."""
        ports = set()
        with suppress(BlockingIOError):
            while True:
                ports.add(self._socket.recvfrom(1)[1][1])
        return self._target.launcher.address[1] in ports

    def _wait(self, seconds: float) -> None:
        """Wait, and keep checking the node and its peers."""
        until = time.monotonic() + seconds
        while True:
            self._probe_after(min(until - time.monotonic(), waiting.PROBE_INTERVAL))
            self._controls.check_peers(self._target.prober.view.generations)
            if time.monotonic() >= until:
                return
            self._keep_watch()

    def _probe_after(self, seconds: float) -> None:
        if failure := waiting.await_failure(self._target, seconds, self._patience):
            raise _NodeFailedError(failure)

    def _keep_watch(self) -> None:
        self._controls.show_progress(self._doing)
        self._target.waiter.require_time()


def _input_of(case: StoredCase) -> _NodeInput:
    return _NodeInput(case.messages, {member.id: 0 for member in case.members}, case.heartbeat, case.comment)
