# SPDX-License-Identifier: GPL-2.0-or-later
"""Reports each observer's verdicts about each subject: ``alive``, ``dead``, then ``dropped``, and finally
``forgotten``.

Verdicts never appear in a message. We calculate them at the end of each round, from our model of the observer's failure
detector (nodes/failure_detector.py). Only ``dropped`` can be seen directly, when the subject disappears from the
observer's digests. For how the outputs combine the verdicts of several observers, see nodes/liveness_rules.py.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from scapy_chitchat.cluster.base.clock import ClusterClock
from scapy_chitchat.cluster.base.emitter import Emit
from scapy_chitchat.cluster.inference.propagation import Propagation
from scapy_chitchat.cluster.inference.timing import Timing
from scapy_chitchat.cluster.nodes.liveness_rules import ROUNDS_UNTIL_SILENT, pause_threshold
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.cluster.nodes.owners import Owners
from scapy_chitchat.cluster.traffic.digests import Digest


@dataclass(eq=False)
class Verdicts:
    """Lets the observers of one cluster judge their subjects, and reports the changes.

    ``has_traffic_of`` returns whether the capture would show the messages of a generation.
    """

    observers: Mapping[int, Observer]
    owners: Owners
    timing: Timing
    propagation: Propagation
    has_traffic_of: Callable[[int], bool]
    clock: ClusterClock
    emit: Emit
    is_postponed: bool = False
    """While this is set, no round ends. Ending one before the observer's next digest can change later events."""

    def round_ended(self, observer: Observer, digest: Digest | None = None) -> None:
        """Calculate an observer's verdicts at the end of its last round, unless that has already been done.

        ``digest`` is the observer's first digest after that round, or None if it hasn't sent one yet.
        """
        if observer.rounds.is_judged or self.is_postponed or not self.clock.has_times:
            return
        observer.rounds.judged()
        for subject in observer.detector.subjects_to_judge(observer.rounds.end):
            if subject != observer.generation:
                self._judge(observer, subject, digest or observer.last_digest)
            observer.detector.schedule_verdict(subject, self.timing.detector)
        if observer.dropped and self.timing.dead_grace:
            self._forget_long_dead(observer, self.timing.dead_grace)
        has_new_settings = self.timing.round_judged(observer)
        if has_new_settings:
            for other in self.observers.values():
                other.detector.judge_all_again()

    def _judge(self, observer: Observer, subject: int, digest: Digest) -> None:
        """Report whether an observer considers a subject alive, if that has changed.

        ``digest`` is the observer's next digest, which proves the heartbeats that it had read by then.
        """
        now, settings = observer.rounds.end, self.timing.detector
        window = observer.detector.window_of(subject)
        is_alive = window.verdict(now, settings)
        if is_alive is None:
            window.become_unknown()
            return

        if is_alive:
            # Don't revive a subject on the strength of a heartbeat that the observer may never have read.
            was_read = subject in digest and digest.heartbeat_of(subject) >= observer.replicas.heartbeat_of(subject)
            if was_read and not window.alive and self._may_be_alive(observer, subject):
                window.live()
                self.emit("alive", subject, observer.generation, phi=window.phi(now, settings))
            return

        may_have_been_alive = window.alive or window.incomplete_since
        if may_have_been_alive:
            self.emit("dead", subject, observer.generation, phi=window.phi(now, settings))
            self.propagation.observer_died(subject, self.clock.time)
            silence = self._proven_silence(subject, now)
            self.owners.report_silence(subject, silence, observer.generation, observer.rounds.pause_before, now)
        window.die(now)

    def _may_be_alive(self, observer: Observer, subject: int) -> bool:
        """Return False for a silent subject whose last heartbeat only looks new because we rarely see the observer."""
        silence = self.clock.time - self.owners.lives[subject].last_rise
        return silence <= pause_threshold(self.timing.interval) or self.has_traffic_of(observer.generation)

    def _proven_silence(self, generation: int, now: int) -> int:
        """Return how long a generation has shown no sign of life, or 0 if the capture doesn't prove it silent."""
        silence = now - self.owners.lives[generation].last_rise
        interval = self.timing.interval
        is_long = interval > 0 and silence > ROUNDS_UNTIL_SILENT * interval
        if is_long and self.has_traffic_of(generation):
            return silence
        return 0

    def _forget_long_dead(self, observer: Observer, grace: int) -> None:
        """Let an observer forget the dropped subjects that it has considered dead for the whole grace period."""
        for subject in list(observer.dropped):
            window = observer.detector.windows.get(subject)
            if window and window.judged_dead and observer.rounds.end >= window.judged_dead + grace:
                observer.forget_subject(subject)
                self.emit("forgotten", subject, observer.generation)

    def report_dropped(self, observer: Observer) -> None:
        """Report the subjects that have disappeared from an observer's new digest."""
        for subject in observer.update_dropped():
            self.emit("dropped", subject, observer.generation)
            window = observer.detector.windows.get(subject)
            if window and window.judged_dead:
                self.timing.subject_dropped(window.judged_dead, observer.rounds.start, self.clock.time)
        observer.limit_dropped()
