# SPDX-License-Identifier: GPL-2.0-or-later
"""Follow one cluster: its observers, the contents of its subjects, and the events that its messages show."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable

import msgspec

from scapy_chitchat.cluster.contents import ReadSection, Roster
from scapy_chitchat.cluster.estimates import InitialInterval, Samples
from scapy_chitchat.cluster.events import Event, Kind
from scapy_chitchat.cluster.exchanges import RECENT, Pair
from scapy_chitchat.cluster.history import History
from scapy_chitchat.cluster.inbox import Delivered, Inbox, InboxResult
from scapy_chitchat.cluster.lifetimes import Owners
from scapy_chitchat.cluster.liveness import DetectorSettings, Window
from scapy_chitchat.cluster.liveness_rules import ROUNDS_UNTIL_SILENT, counts_in_state, longest_silence
from scapy_chitchat.cluster.observer import Observer
from scapy_chitchat.cluster.peers import Peers
from scapy_chitchat.cluster.propagation import Propagation, Rung, Step, Why
from scapy_chitchat.cluster.replicas import EMPTY_DIGEST, Digest, Numbers
from scapy_chitchat.cluster.settings import Settings
from scapy_chitchat.cluster.splits import Splits
from scapy_chitchat.cluster.troubles import Troubles
from scapy_chitchat.cluster.units import SECOND
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, DeletionStatus

MISSING = 0.01
"""The share of missing messages below which a capture counts as complete."""
WHOLE = 0.8
"""The share of the messages read by a node from which on the capture counts as having the traffic of the node."""
MOST_COUNTED = 10_000
"""The number of lost requests that are counted."""
_MOST_DROPPED = 64
"""The number of subjects that an observer no longer names, but that are kept. In larger clusters there are more."""
_HANDSHAKE = 3
"""The number of messages that a node reads when it gossips with itself."""
_ENTRY = 50
"""The bytes of a digest entry without its node_id, for IPv4, and about those of a section's Node operation."""


class Tracker:
    """One cluster, as the captured messages show it: its observers, the histories of its subjects, and its events."""

    def __init__(self, cluster_id: str, settings: Settings, roster: Roster, peers: Peers, events: list[Event]) -> None:
        """Begin a cluster without messages. Its events will be added to the list ``events``.

        ``roster`` has the numbers of all generations, ``peers`` all addresses. The clusters of a capture share both.
        """
        self.cluster_id = cluster_id
        self.settings = settings
        self.roster = roster
        self.ids = roster.ids
        self.peers = peers
        self._events = events

        self.observers: dict[int, Observer] = {}
        self.histories: defaultdict[int, History] = defaultdict(History)
        self.owners = Owners(roster.ids, self.emit)
        self.lives = self.owners.lives
        self.propagation = Propagation(settings, cluster_id, roster.ids)
        self.troubles = Troubles(roster.ids, self.emit)
        self.splits = Splits(self)

        self.time = 0
        """The time of the last message."""
        self.frame: int | None = 0
        """The frame of the last message; None at the end of the capture."""
        self.decimals = 6
        self.began = 0
        """The time of the first message."""
        self.is_probed = False
        self.stated_at = 0
        """The time of the last message with a digest."""

        self.messages = 0
        self.read = 0
        """The number of captured messages that nodes have read."""
        self.not_read = 0
        self.not_captured = 0
        self.losses: deque[tuple[int, int | None, int]] = deque(maxlen=MOST_COUNTED)
        """The time, the sender and the receiver of the latest lost requests."""
        self._asked_at: dict[Pair, int] = {}
        """The pairs that had a request lately, and when."""

        self.detector = DetectorSettings.of(settings)
        self.interval = round((settings.interval or 0) * SECOND)
        """The gossip interval in nanoseconds; 0 while it is unknown."""
        self.intervals = Samples()
        self.most_rounds = 0
        """The largest number of captured rounds of one observer."""
        self.tombstone_graces = Samples()
        self.dead_graces = Samples()
        self.initial = InitialInterval()

    def emit(self, event: Kind, subject: int | None, observer: int | None = None, **fields: object) -> None:
        """Add an event about a subject. ``observer``: the generation whose verdict or replica it is about, if any."""
        identity = self.ids[subject] if subject is not None else None
        self._events.append(
            Event(
                time=self.time,
                decimals=self.decimals,
                frame=self.frame,
                event=event,
                cluster_id=self.cluster_id,
                observer=self.ids[observer] if observer is not None else None,
                node_id=identity.node_id if identity else None,
                generation_id=identity.generation_id if identity else None,
                **fields,  # type: ignore[arg-type]
            )
        )

    # --- digests: what their senders have read, and which replicas they have ---

    def take_digest(
        self, sent: Delivered, generation: int, digest: Digest, inbox: Inbox, answered: Delivered | None, size: int
    ) -> None:
        """Predict the replicas of a digest's sender from the messages that it read, then correct them by the digest.

        The digest has ``size`` bytes and came in the message ``sent`` from ``generation``. ``inbox`` has the messages
        to it. If ``sent`` is a SynAck, ``answered`` is the Syn that it answers; None if that Syn was not captured.
        """
        heartbeat, is_syn = sent.heartbeat, sent.kind == "Syn"
        self.owners.add_generations(digest.places, self.time)
        observer = self._observer_of(generation, inbox, heartbeat)
        if observer is None:  # the message is late, and a newer digest of its sender was already taken
            return
        self.owners.take_own_heartbeat(generation, heartbeat, inbox, self.time, self.interval)
        if observer.last_digest_at < self.owners.idle.resumed and self.interval and self.has_traffic_of(generation):
            rounds = (self.time - observer.last_digest_at) // self.interval
            self.owners.idle.explain(heartbeat - observer.heartbeat, rounds)
        begins_round = is_syn and heartbeat != observer.round_heartbeat
        if begins_round or not is_syn:
            self.judge(observer, digest)
        else:
            observer.round_end = self.time
            observer.round_peers.add(sent.to)
        if observer.has_stated:
            self._settle_inbox(observer, sent, answered, begins_round)
        else:
            self._begin_observer(observer, heartbeat, answered)
        self._correct_replicas(observer, digest)
        self.troubles.check_digest(generation, digest, size)
        self.troubles.check_address(generation, sent.source, sent.to)
        observer.last_digest_at = self.time
        self.lives[generation].speak(self.time, self.frame)
        if begins_round:
            self._begin_round(observer, heartbeat, sent.to)

    def repeat_digest(self, generation: int, digest: Digest, to: str) -> bool:
        """Record one more Syn of a generation's round, to the address ``to``. Return False if its ``digest`` is new."""
        observer = self.observers.get(generation)
        if observer is None or observer.last_digest is not digest or observer.heartbeat != observer.round_heartbeat:
            return False
        observer.repeat_digest(to, self.time)
        self.lives[generation].speak(self.time, self.frame)
        return True

    def _observer_of(self, generation: int, inbox: Inbox, heartbeat: int) -> Observer | None:
        """Return the ``Observer`` for a generation whose new digest states this heartbeat; None if it came late.

        A heartbeat lower than the last one means a late digest, or a restart with the same generation_id. After a
        restart, the generation gets a new ``Observer``. ``inbox`` has the messages to the generation.
        """
        observer = self.observers.get(generation)
        if observer is not None:
            observer.inbox = inbox
            if heartbeat >= observer.heartbeat:
                return observer
            before = observer.heartbeat, observer.last_digest_at
            if not self.owners.has_restarted(generation, heartbeat, *before, self.time):
                return None
            self.histories[generation].restart()
            del self.observers[generation]
        observer = self.observers[generation] = Observer(generation, self.settings.rules)
        observer.inbox = inbox
        return observer

    def _begin_observer(self, observer: Observer, heartbeat: int, answered: Delivered | None) -> None:
        """Set the first heartbeat of a new observer, and apply the messages that it read before its first digest.

        A heartbeat begins at 1 and rises with each message, so that at most ``heartbeat`` - 1 are applied. ``answered``
        is the Syn that the digest answers. If it is None, nothing proves that a message was read: apply none.
        """
        self.lives[observer.generation].first_statement = self.time, heartbeat
        observer.heartbeat = heartbeat
        observer.started_in_capture = heartbeat <= (2 if answered is None else 1 + len(observer.inbox.waiting))
        observer.replicas[observer.generation] = (heartbeat, 0, 0)
        waiting = observer.inbox.flush(everything=answered is None and heartbeat <= 2)
        if answered is not None:
            for message in waiting[max(0, len(waiting) - max(0, heartbeat - 1)) :]:
                self._apply_message(observer, message)

    def _settle_inbox(
        self, observer: Observer, sent: Delivered, answered: Delivered | None, begins_round: bool
    ) -> None:
        """Apply the messages that an observer has read since its last digest.

        The heartbeat rises by their number, and by one more if the new digest begins a round. This digest is in
        ``sent``. ``answered`` is the Syn that a SynAck answers; None if that Syn was not captured.
        """
        reads = sent.heartbeat - observer.heartbeat - begins_round
        observer.heartbeat = sent.heartbeat
        result = observer.inbox.settle(reads, self.time, sent.kind == "SynAck", answered)
        for message in result.read:
            self._apply_message(observer, message)
        self._report_losses(observer, result, begins_round)
        for message in result.read:
            message.settled = True
            if message.read_at or not message.wants_answer:
                message.digest, message.sections = None, ()  # otherwise its answer will be compared with them
        for message in result.lost:
            message.settled, message.digest, message.sections = True, None, ()

    def _apply_message(self, observer: Observer, message: Delivered) -> None:
        """Predict the replicas of an observer after it has read a message."""
        if message.cluster_id != self.cluster_id:
            return
        for subject, section, kind, before, after in observer.read_message(message, self.detector):
            if after > before and self.propagation.is_watched(subject):
                self._note_version(observer, subject, after)
            if kind in ("gap", "inapplicable") or (kind == "reset" and before):
                self.emit(
                    kind,
                    subject,
                    observer.generation,
                    from_version_excluded=section.from_version_excluded,
                    max_version=section.max_version,
                    last_gc_version=section.last_gc_version,
                )

    def _correct_replicas(self, observer: Observer, digest: Digest) -> None:
        """Correct an observer's replicas by its own digest, and report what follows, such as a dropped subject."""
        generation, is_first = observer.generation, not observer.has_stated
        own_before = None if is_first else observer.replicas.get(generation)
        for subject, predicted_version, stated in observer.take_own_digest(digest, self.time, self.detector):
            _, _, version = stated
            if version > predicted_version and self.propagation.is_watched(subject):
                self._note_version(observer, subject, version)
            self.owners.take_claim(subject, stated, self.frame, self.time, self.interval)
        if is_first and not observer.started_in_capture:
            observer.expect_unknown_intervals(digest, self.time)
        self._take_own_entry(observer, own_before, digest[generation])
        self._note_dropped(observer, digest)

    def _take_own_entry(self, observer: Observer, before: Numbers | None, stated: Numbers) -> None:
        """Report what has changed in an observer's own numbers, from ``before`` (None: first digest) to ``stated``."""
        generation = observer.generation
        self.owners.check_own_numbers(generation, before, stated, self.time)
        _, gc_version_before, version_before = before or (0, 0, 0)
        _, gc_version, version = stated
        if version != version_before:
            observer.correct_replica(generation, version_before, stated)
        if version > version_before:
            self.lives[generation].version_since = self.time
            self.lives[generation].note_version(version, self.time)
        if before is None:
            return
        if version > version_before:
            self.propagation.watch_version(generation, version, self.time, self.observers.values())
        if gc_version > gc_version_before:
            for old in self.histories[generation].tombstones(gc_version_before, gc_version):
                self.emit("collected", generation, key=old.key, value=old.value, version=old.version, status=old.status)
                self.tombstone_graces.add(observer.round_start - old.since, self.time - old.since)

    def _note_version(self, observer: Observer, subject: int, version: int) -> None:
        """Record that an observer has a version of a subject. Report the versions that all observers have now."""
        for spreading in self.propagation.note_replica(subject, observer.generation, version, self.time):
            self.emit("propagated", subject, None, **spreading.event_fields(self.ids))

    def _note_dropped(self, observer: Observer, digest: Digest) -> None:
        """Report the subjects that an observer's new ``digest`` no longer names."""
        dropped = observer.dropped
        if not dropped and len(digest.places) == len(observer.replicas.places):
            return
        for subject in [subject for subject in dropped if subject in digest]:
            del dropped[subject]
        for subject in observer.replicas.keys() - digest.keys() - dropped.keys():
            dropped[subject] = self.time
            self.emit("dropped", subject, observer.generation)
            window = observer.windows.get(subject)
            if window and window.judged_dead:
                earliest = observer.round_start - window.judged_dead
                self.dead_graces.add(2 * earliest, 2 * (self.time - window.judged_dead))
        while len(dropped) > max(_MOST_DROPPED, len(digest.places)):
            observer.forget_subject(next(iter(dropped)))

    def _begin_round(self, observer: Observer, heartbeat: int, to: str) -> None:
        """Begin a new round of an observer. Its first Syn has this heartbeat, and goes to the address ``to``."""
        since, until = self.lives[observer.generation].stalled
        observer.pause_before_round = until - since if until > observer.round_end else 0
        # the capture may lack rounds of observers with few rounds
        if observer.round_end and 2 * observer.rounds >= self.most_rounds:
            between = self.time - observer.round_start
            self.intervals.add(between, between)
            if self.settings.interval is None:
                self.interval = self.intervals.guess
        observer.round_heartbeat = heartbeat
        observer.round_start = observer.round_end = self.time
        observer.has_judged = False
        observer.rounds += 1
        self.most_rounds = max(self.most_rounds, observer.rounds)
        observer.round_peers = {to}
        observer.keep_own_version(self.time, longest_silence(self.interval) // 12)
        self.splits.update(self.time)

    # --- deltas: the contents of subjects ---

    def add_delta(
        self, sender: int | None, sections: tuple[tuple[int, ReadSection], ...], digest: Digest | None
    ) -> tuple[int, ...]:
        """Add the sections of a delta to the histories of their subjects. Return the sender_version of each section.

        The ``digest`` of a SynAck has these versions. An Ack has no digest: they come from the replicas of ``sender``.
        """
        observer = self.observers.get(sender) if sender is not None else None
        numbers = digest if digest is not None else observer.replicas if observer else EMPTY_DIGEST
        histories, lives, take_claim = self.histories, self.lives, self.owners.take_claim
        sender_versions = []
        for subject, section in sections:
            sender_version = max(section.max_version, numbers.max_version_of(subject))
            sender_versions.append(sender_version)
            if subject not in lives:
                self.owners.add_generations({subject: 0}, self.time)
            if subject != sender and sender_version > lives[subject].claimed_version:
                take_claim(subject, (0, 0, sender_version), self.frame, self.time, self.interval)
            history = histories.get(subject)
            if history is None or not section.max_version or not history.has(section, sender_version):
                self._add_section(subject, section, sender_version)
            self.troubles.check_section(subject, section, sender_version, is_first=len(sender_versions) == 1)
        return tuple(sender_versions)

    def _add_section(self, subject: int, section: ReadSection, sender_version: int) -> None:
        """Add the key-values of a section to the history of its subject, and report those that are new."""
        history, life = self.histories[subject], self.lives[subject]
        new, contested = history.add(section, sender_version, self.time)
        for version in new:
            owner = self.observers.get(subject)
            since = life.version_since if owner and owner.replicas.max_version_of(subject) >= version.version else 0
            self.propagation.follow_version(subject, version, since, self.time, self.observers.values())
            if history.newest(version.key) is version:
                earlier = history.before(version)
                # a node gives a key a new version only if its value changes
                is_ready = earlier is None and (version.key, version.value) == ("readiness", "READY")
                if is_ready and life.early_version and history.has_all(life.early_version, version.version):
                    life.turned_ready = self.time
                self.emit(
                    "deleted" if DeletionStatus[version.status].is_deleted else "changed",
                    subject,
                    key=version.key,
                    value=version.value,
                    earlier=earlier.value if earlier else None,
                    version=version.version,
                    status=version.status,
                )
        for version in contested:
            if life.starts > 1:
                self.emit("contested", subject, version=version.version, key=version.key)
            else:
                what = f"version {version.version} of {version.key!r} was sent with another content before"
                self.emit("contradiction", subject, version=version.version, key=version.key, what=what)
        if len(history.order) > 2 * history.size_when_tidied:
            self.tidy(subject, history)

    def tidy(self, subject: int, history: History) -> None:
        """Remove the versions that no replica can hold any more from a subject's ``history``."""
        replicas = [numbers for observer in self.observers.values() if (numbers := observer.replicas.get(subject))]
        history.tidy([(version, gc_version) for _, gc_version, version in replicas])

    # --- messages that were not read, not captured or not answered ---

    def _report_losses(self, observer: Observer, result: InboxResult, begins_round: bool) -> None:
        """Count and report the messages that an observer has not read, and those that the capture lacks.

        ``result`` says what became of the messages to the observer. ``begins_round``: its new digest begins a round.
        """
        inbox, uncaptured = observer.inbox, result.read_uncaptured
        if uncaptured >= _HANDSHAKE and self._gossips_uncaptured_with_itself(observer):
            uncaptured %= _HANDSHAKE
        inbox.read_uncaptured_or_rounds += uncaptured
        inbox.read_before_captured += uncaptured
        first_time, _ = self.lives[observer.generation].first_statement or (0, 0)
        for message in result.lost:
            if inbox.read_before_captured:
                inbox.read_before_captured -= 1  # the frames are out of order: it was read before its frame
            elif self.is_whole(inbox) and message.time >= first_time:  # earlier messages went to an earlier generation
                self.not_read += 1
                self.emit("not-read", observer.generation, source=message.source, type=message.kind)
        for message in result.read if self.is_whole(inbox) else ():  # otherwise the capture may lack the answer
            is_unanswered = message.kind == "Syn" and not message.read_at
            if is_unanswered and self._answer_size(observer, message.digest) > MAX_DATAGRAM:
                self.emit("oversized-answer", observer.generation, to=message.source)
        if uncaptured and self.interval and observer.round_start:
            # a node that knows no other one has rounds without a Syn
            rounds = (self.time - observer.round_start + self.interval // 8) // self.interval
            uncaptured -= max(0, rounds - begins_round)
        inbox.read_captured += len(result.read)
        self.read += len(result.read)
        if uncaptured > 0:
            self.not_captured += uncaptured
            if inbox.is_whole:
                self.emit("not-captured", observer.generation, count=uncaptured)
            inbox.add_uncaptured(uncaptured)

    def _gossips_uncaptured_with_itself(self, observer: Observer) -> bool:
        """Return whether a node probably sends messages to itself, which do not leave its host and are not captured.

        A restarted node does so, because it gossips with its earlier generation, which had the same address. So do all
        nodes that know one which advertises a loopback address.
        """
        if any(each != observer.generation and each in observer.last_digest for each in self.troubles.loopback):
            return True
        others = self.roster.by_address[self.ids[observer.generation].gossip_advertise_addr]
        return (
            len(others) > 1
            and any(each != observer.generation and each in observer.last_digest for each in reversed(others))
            and not self.peers.reaches_itself(observer.generation)
        )

    def _answer_size(self, observer: Observer, digest: Digest | None) -> int:
        """Estimate how many bytes an observer's answer to a Syn with this digest has, without compression."""
        size = sum(_ENTRY + len(self.ids[generation].node_id) for generation in observer.replicas)
        for subject, (_, _, version) in observer.replicas.items():
            known_version = digest.max_version_of(subject) if digest else 0
            history = self.histories.get(subject)
            if history and version > known_version:
                size += history.size_above(known_version)
        return size

    def settle_request(self, request: Delivered, pair: Pair, now: int, frame: int) -> None:
        """Record what became of a Syn or SynAck that has waited long enough: answered, unanswered, lost or unknown.

        A request without an answer is lost if a later heartbeat proves that its receiver was alive. ``now`` and
        ``frame`` are those of the last message.
        """
        asker = pair.source.inbox
        self._asked_at[pair] = now
        if not request.read_at and pair.destination.cut_at >= request.time:
            return  # the answer may be among the messages that the capture has cut short
        outcome = pair.settle(request)
        if request.read_at:
            return
        if asker.read_uncaptured_or_rounds > request.uncaptured_at_sender:
            pair.back.missing += 1
        receiver = self.peers.generation_at(pair.destination)
        is_complete = self._has_all_since(request, asker, request.sender, request.uncaptured_at_sender)
        is_unread = self._has_all_since(request, pair.destination.inbox, receiver, request.uncaptured_at_receiver)
        if not (is_complete or is_unread) or pair.take_unmatched_answer(request) or pair.may_be_refused(request):
            return
        if is_complete and self.is_whole(asker):
            self.time, self.frame = now, frame
            self.emit("unanswered", request.sender, to=request.to, type=request.kind)
        life = self.lives.get(receiver) if receiver is not None else None
        if receiver is not None and life and 0 < life.lives_since <= request.time < life.last_rise - self.interval:
            outcome.is_lost, outcome.is_unread = True, is_unread
            pair.lost_syns += request.kind == "Syn"
            self.losses.append((request.time, request.sender, receiver))

    def recent_pairs(self) -> list[tuple[int, int | None, Pair]]:
        """Return the sender, the receiver (None: unknown) and the ``Pair`` of all with a request in two minutes."""
        self._asked_at = {pair: time for pair, time in self._asked_at.items() if time > self.time - RECENT}
        receiver_of = self.peers.generation_at
        return [
            (pair.source.generation, receiver_of(pair.destination), pair)
            for pair in self._asked_at
            if pair.source.generation is not None
        ]

    def _has_all_since(self, request: Delivered, inbox: Inbox, generation: int | None, uncaptured_then: int) -> bool:
        """Return whether the capture has all messages that a generation has read since a request, as its digests prove.

        Before the request, the generation had read ``uncaptured_then`` messages that the capture lacks.
        """
        observer = self.observers.get(generation) if generation is not None else None
        has_stated_since = observer is not None and observer.last_digest_at - request.time > self.interval
        return has_stated_since and inbox.read_uncaptured_or_rounds <= uncaptured_then

    def is_whole(self, inbox: Inbox) -> bool:
        """Return whether the capture has all messages that a node reads, and so proves which ones it did not read.

        The capture must have the last 100 messages that the node read. If it lacks one percent or more of the cluster's
        messages, it must have every message that the node ever read.
        """
        return inbox.is_whole and (not inbox.read_uncaptured or self.not_captured < MISSING * self.read)

    def has_traffic_of(self, generation: int) -> bool:
        """Return whether the capture has most messages that a generation has read, as the rise of its heartbeat proves.

        A generation that has read no message in several rounds counts, too: there was nothing to capture.
        """
        observer = self.observers.get(generation)
        if observer is None:
            return self.lives[generation].was_captured
        inbox = observer.inbox
        has_read_nothing = (
            not inbox.read_captured and not inbox.read_uncaptured and observer.rounds > ROUNDS_UNTIL_SILENT
        )
        return has_read_nothing or inbox.share >= WHOLE

    def share(self, generations: Iterable[int]) -> float | None:
        """Return the captured share of the messages that generations have read; None if they have read no message.

        Only those count for which ``has_traffic_of`` is true.
        """
        inboxes = [
            self.observers[each].inbox for each in generations if each in self.observers and self.has_traffic_of(each)
        ]
        read = sum(inbox.read_captured + inbox.read_uncaptured for inbox in inboxes)
        return sum(inbox.read_captured for inbox in inboxes) / read if read else None

    @property
    def predicted(self) -> float | None:
        """The share of digest entries about other nodes that the engine predicted correctly; None if there are none."""
        entries = sum(observer.entries for observer in self.observers.values())
        wrong = sum(observer.wrong_entries for observer in self.observers.values())
        return 1 - wrong / entries if entries else None

    # --- verdicts: who considers whom alive ---

    def judge(self, observer: Observer, digest: Digest | None = None) -> None:
        """Let an observer decide which subjects are alive, at the end of its last round, unless it has done so.

        ``digest`` is the observer's first digest after this round; None if it has not sent one yet.
        """
        if observer.has_judged or not self.has_times:
            return
        observer.has_judged = True
        now, detector = observer.round_end, self.detector
        for subject in observer.subjects_to_judge(now):  # few: the verdict about most subjects cannot have changed
            if subject != observer.generation:
                self._judge(observer, subject, digest or observer.last_digest)
            observer.schedule_verdict(subject, detector)
        grace = self.dead_grace
        for subject in list(observer.dropped) if grace else ():
            window = observer.windows.get(subject)
            if window and window.judged_dead and now >= window.judged_dead + grace:
                observer.forget_subject(subject)
                self.emit("forgotten", subject, observer.generation)
        if self.settings.initial_interval is None and self.initial.learn_from_round(
            observer, self.ids, detector, self.interval
        ):
            self.detector = detector._replace(initial=self.initial.guess or detector.initial)
            for other in self.observers.values():
                other.judge_all_again()

    def _judge(self, observer: Observer, subject: int, digest: Digest) -> None:
        """Report whether an observer considers a subject alive, if that has changed.

        ``digest`` is the observer's next digest, which proves the heartbeats that it had read by then.
        """
        now, detector = observer.round_end, self.detector
        window = observer.windows.setdefault(subject, Window())
        verdict = window.verdict(now, detector)
        if verdict is None:
            window.alive = None
        elif verdict:
            was_read = subject in digest and digest.heartbeat_of(subject) >= observer.replicas.heartbeat_of(subject)
            if was_read and not window.alive:
                window.alive, window.judged_dead = True, 0
                self.emit("alive", subject, observer.generation, phi=window.phi(now, detector))
        else:
            if window.alive or window.incomplete_since:
                self.emit("dead", subject, observer.generation, phi=window.phi(now, detector))
                for owner, spreading in self.propagation.give_up_observer(subject, self.time):
                    self.emit("propagated", owner, None, **spreading.event_fields(self.ids))
                silence = self._proven_silence(subject, now)
                self.owners.report_silence(subject, silence, observer.generation, observer.pause_before_round, now)
            window.die(now)

    def _proven_silence(self, generation: int, now: int) -> int:
        """Return for how many nanoseconds a generation has given no sign of life; 0 if its silence is not proved."""
        silence = now - self.lives[generation].last_rise
        return silence if silence > ROUNDS_UNTIL_SILENT * self.interval > 0 and self.has_traffic_of(generation) else 0

    @property
    def has_times(self) -> bool:
        """Whether the messages have different times. In a capture without time stamps, all times are equal."""
        return self.time != self.began

    @property
    def dead_grace(self) -> int:
        """The ``dead_node_grace_period`` of the nodes in nanoseconds, given or estimated; 0 while it is unknown."""
        given = self.settings.dead_grace
        return self.dead_graces.guess if given is None else round(given * SECOND)

    # --- followed versions ---

    def followed_versions(self) -> list[Step]:
        """Return when each observer had the key versions that ``Settings.follow`` selects, or why it lacks them."""
        return [
            msgspec.structs.replace(
                step,
                rungs=[
                    *step.rungs,
                    *(
                        Rung(self.ids[each], None, self._why(each, subject))
                        for each in self._lacking(subject, step, lacking)
                    ),
                ],
                decimals=self.decimals,
            )
            for subject, step, lacking in self.propagation.steps
        ]

    def _lacking(self, subject: int, step: Step, awaited: set[int]) -> list[int]:
        """Return the observers that lack a followed version: those in ``awaited``, and live ones that joined later."""
        joined = {
            generation
            for generation, observer in self.observers.items()
            if generation != subject
            and subject in self.lives
            and self.lives[generation].first_seen > step.first_time
            and counts_in_state(observer.last_digest_at, self.time, self.interval)
            and not self.lives[subject].replaced_at
            and observer.replicas.max_version_of(subject) < step.version
        }
        return sorted(awaited | joined)

    def _why(self, generation: int, subject: int) -> Why:
        """Return why an observer lacks the newest versions of a subject."""
        observer = self.observers[generation]
        if not counts_in_state(observer.last_digest_at, self.time, self.interval):
            return "silent"
        if self.troubles.is_stuck(subject):
            return "stuck"
        if any(subject == other for message in observer.inbox.waiting for other, _ in message.sections):
            return "not-read"
        return "gap" if subject in observer.blocked else "no-round"

    # --- memory ---

    def forget_silent_observers(self, before: int) -> None:
        """Forget the replicas of all generations without a sign of life since ``before``, in nanoseconds since 1970.

        The generations themselves stay, because other nodes name a dead node for hours.
        """
        last_signs = {
            each: max(observer.last_digest_at, self.lives[each].last_rise) for each, observer in self.observers.items()
        }
        silent = {generation for generation, time in last_signs.items() if time < before}
        for generation in silent:
            self.lives[generation].was_captured = self.has_traffic_of(generation)
            del self.observers[generation]
        if silent:
            self.propagation.forget(silent)
            self.initial.forget(silent)

    def forget(self, before: int) -> set[int]:
        """Forget the generations that sent nothing and were not named since the time ``before``, and return them."""
        self.splits.forget(before)
        self._asked_at = {pair: time for pair, time in self._asked_at.items() if time >= before}
        for life in self.lives.values():
            life.absences = [absence for absence in life.absences if absence.until >= before]
        lasting = [observer for observer in self.observers.values() if observer.last_digest_at >= before]
        named = {subject for observer in lasting for subject in observer.last_digest}
        gone = {each for each, life in self.lives.items() if life.last_seen < before and each not in named}
        if not gone:
            return gone
        for generation in gone:
            self.observers.pop(generation, None)
            self.histories.pop(generation, None)
        for observer in self.observers.values():
            observer.forget_generations(gone)
        for part in (self.owners, self.troubles, self.propagation, self.initial):
            part.forget(gone)
        return gone
