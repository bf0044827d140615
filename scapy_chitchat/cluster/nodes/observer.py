# SPDX-License-Identifier: GPL-2.0-or-later
"""Models one generation that sends digests.

An ``Observer`` keeps three parts in step with what the node reads and sends: its replicas (replica_model.py), its
failure detector (failure_detector.py) and its rounds (rounds.py). It returns what has changed, and leaves it to the
caller to emit events.
"""

from collections import deque
from collections.abc import Collection
from typing import NamedTuple

from scapy_chitchat.cluster.base.settings import RulesName
from scapy_chitchat.cluster.nodes.failure_detector import FailureDetector
from scapy_chitchat.cluster.nodes.liveness_rules import absence_threshold, pause_threshold
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings
from scapy_chitchat.cluster.nodes.replica_model import Misprediction, ReplicaModel, SectionEffect
from scapy_chitchat.cluster.nodes.rounds import Rounds
from scapy_chitchat.cluster.traffic.digests import EMPTY_DIGEST, Digest
from scapy_chitchat.cluster.traffic.inbox import Delivered, Inbox, InboxResult
from scapy_chitchat.cluster.traffic.peers import Peer

_MAX_OWN_VERSIONS = 16
"""How many samples of a node's own max_version to keep. They must reach back further than ``absence_threshold``."""
_VERSIONS_PER_SILENCE = 12
"""How many of those samples to take per ``absence_threshold``. It must be less than ``_MAX_OWN_VERSIONS``."""
_MAX_DROPPED = 64
"""How many dropped subjects to remember, or as many as the digest has entries if that is more. A higher limit costs
memory when nodes come and go, and a lower one forgets subjects that the real node still knows."""
_INITIAL_HEARTBEAT = 1
"""The heartbeat of a node before its first round, and before it reads a message."""


class OwnVersion(NamedTuple):
    """The max_version that an observer reported for itself at some time."""

    time: int
    version: int


class Observer:
    """A generation that sends digests, with what it knows about all subjects."""

    def __init__(self, generation: int, rules: RulesName | None) -> None:
        self.generation = generation
        self.inbox = Inbox()
        self.model = ReplicaModel.empty(generation, rules)
        self.replicas = self.model.replicas
        self.detector = FailureDetector(generation, self.replicas)
        self.rounds = Rounds()

        self.heartbeat = 0
        self.last_digest = EMPTY_DIGEST
        self.first_digest_at = 0
        self.last_digest_at = 0
        self.has_stated = False
        """Whether the observer has sent a digest."""
        self.started_in_capture = False
        """Whether its first digest shows that it had only just started, so the capture covers its whole life."""
        self.own_versions: deque[OwnVersion] = deque(maxlen=_MAX_OWN_VERSIONS)
        self.dropped: dict[int, int] = {}
        """The subjects that have disappeared from its digests, and when each one did."""
        self._missed: dict[int, tuple[int, int]] = {}
        """For each subject whose changes aren't arriving, the version that the observer is stuck at, and since when."""

    # --- messages that the observer reads ---

    def spoke_from(self, peer: Peer) -> None:
        """Record that the observer has sent from this address, and so reads the messages that wait there."""
        self.inbox = peer.inbox

    def settle_first_inbox(self, heartbeat: int, answered: Delivered | None) -> list[Delivered]:
        """Record the heartbeat in the observer's first digest, and return the messages that it had read by then.

        ``answered`` is the Syn that the digest answers. Without one, there is no proof that it read any message.
        """
        self.heartbeat = heartbeat
        self.model.take_own_entry((heartbeat, 0, 0))
        increase = max(0, heartbeat - _INITIAL_HEARTBEAT)
        if answered is None:
            # A node in its first round has read nothing, so whatever is waiting was sent before it started.
            self.started_in_capture = increase <= 1
            self.inbox.flush(everything=self.started_in_capture)
            return []
        self.started_in_capture = increase <= len(self.inbox.waiting)
        arrived = self.inbox.flush(everything=False)
        return arrived[-increase:] if increase else []

    def settle_inbox(self, sent: Delivered, answered: Delivered | None, begins_round: bool) -> InboxResult:
        """Record the heartbeat in the observer's message ``sent``, and return what it has read since its last digest.

        The heartbeat increases by one for each message read, and by one more if the new digest begins a round. For a
        SynAck, ``answered`` is the Syn that it answers, or None if that wasn't captured.
        """
        reads = sent.heartbeat - self.heartbeat
        if begins_round:
            reads -= 1
        self.heartbeat = sent.heartbeat
        return self.inbox.settle(reads, sent.time, sent.kind == "SynAck", answered)

    def read_message(self, message: Delivered, settings: DetectorSettings) -> list[SectionEffect]:
        """Predict what the observer knows after it has read a message. Return the effects of its sections."""
        if message.digest is not None:
            now = message.answered_at or message.time
            risen = self.model.read_digest(message.digest, now)
            self.detector.heartbeats_rose(risen, now, settings)
        return self.model.read_delta(message) if message.sections else []

    def note_missed_changes(self, message: Delivered, next_digest: Digest) -> None:
        """Record which changes in a message never arrived, according to the observer's next digest."""
        for subject, section in message.sections:
            version = next_digest.max_version_of(subject)
            if version >= section.max_version or subject not in next_digest:
                self._missed.pop(subject, None)
            elif subject not in self._missed or self._missed[subject][0] != version:
                self._missed[subject] = version, message.time

    def keeps_missing(self, message: Delivered, interval: int) -> bool:
        """Return whether a message repeats changes that have been failing to reach the observer for several rounds."""
        sender = None if message.sender is None else self.detector.windows.get(message.sender)
        if sender is not None and sender.alive is False:
            return False  # this may be the first message to get through after a partition
        for subject, _ in message.sections:
            version, since = self._missed.get(subject, (None, 0))
            is_stuck = version == self.last_digest.max_version_of(subject)
            if is_stuck and self.last_digest_at - since >= pause_threshold(interval):
                return True
        return False

    # --- digests that the observer sends ---

    def sent_digest(self, digest: Digest, now: int, settings: DetectorSettings) -> list[Misprediction]:
        """Correct the model from the observer's own digest, and return the entries that we mispredicted."""
        is_first = not self.has_stated
        if is_first:
            self.detector.flush()
            self.model.keep_only(digest)
        self.model.take_own_entry(digest[self.generation])
        differing = self.replicas.differing_subjects(digest, self.generation)
        # The detector goes first, because it compares the digest with the uncorrected replicas.
        self.detector.correct(digest, self.last_digest, differing, now, settings)
        wrong = self.model.correct(digest, differing, is_first=is_first)
        if self.replicas.order is not digest.places:
            # Replicas and digests are compared much faster when they list their subjects in the same order.
            self.detector.flush()
            self.replicas.arrange(digest.places)
        if is_first and not self.started_in_capture:
            self.detector.expect_unknown_intervals(digest, now)
        self.last_digest, self.last_digest_at = digest, now
        if is_first:
            self.first_digest_at = now
        self.has_stated = True
        return wrong

    def repeated_digest(self, to: str, now: int) -> None:
        """Record one more Syn of the observer's round. It has the same digest, and goes to the address ``to``."""
        self.model.digest_repeated(self.last_digest)
        self.rounds.continued(to, now)
        self.last_digest_at = now

    def began_round(self, to: str, now: int, last_stall: tuple[int, int], interval: int) -> None:
        """Record that the last digest began a round, and sample the observer's max_version to track its write rate."""
        self.rounds.began(self.heartbeat, to, now, last_stall)
        spacing = absence_threshold(interval) // _VERSIONS_PER_SILENCE
        if not self.own_versions or now - self.own_versions[-1].time >= spacing:
            self.own_versions.append(OwnVersion(now, self.last_digest.max_version_of(self.generation)))

    def own_version_before(self, age: int) -> OwnVersion | None:
        """Return the observer's max_version at least ``age`` nanoseconds before its last digest, or None."""
        for sample in reversed(self.own_versions):
            if sample.time <= self.last_digest_at - age:
                return sample
        return None

    # --- subjects that are gone ---

    def update_dropped(self) -> Collection[int]:
        """Update ``dropped`` from the last digest, and return the subjects that have just disappeared from it."""
        named = self.last_digest.places
        if not self.dropped and len(named) == len(self.replicas.places):
            return ()
        for subject in [subject for subject in self.dropped if subject in named]:
            del self.dropped[subject]
        omitted = self.replicas.keys() - named.keys() - self.dropped.keys()
        for subject in omitted:
            self.dropped[subject] = self.last_digest_at
        return omitted

    def limit_dropped(self) -> None:
        """Forget the subjects that were dropped first, if there are too many."""
        while len(self.dropped) > _MAX_DROPPED and len(self.dropped) > len(self.last_digest):
            self.forget_subject(next(iter(self.dropped)))

    def forget_subject(self, subject: int) -> None:
        """Remove a subject that the observer has forgotten."""
        self.detector.forget([subject])
        self.model.forget_subject(subject)
        self.dropped.pop(subject, None)
        self._missed.pop(subject, None)

    def forget_generations(self, generations: set[int]) -> None:
        """Remove what the observer knows about generations that are gone from the whole cluster."""
        self.detector.forget(generations)
        self.model.forget_generations(generations)
        for generation in generations:
            self.dropped.pop(generation, None)
            self._missed.pop(generation, None)
