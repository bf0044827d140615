# SPDX-License-Identifier: GPL-2.0-or-later
"""Estimates the nodes' settings from their traffic.

Most settings can be observed directly, and we take the median. Each observation only gives a lower and an upper bound,
so we pick the roundest value in between, as a person would have: 1.9 s to 2.3 s becomes 2 s.

The failure detector's ``initial_interval`` takes more work. In each round, a node gossips with three of the peers that
it considers alive, so a node with at most three peers gossips with all of them. When it leaves one out, it must have
declared that peer dead at the end of the previous round, and not yet the round before. We know the heartbeat intervals
that it had at both times, so we can solve for the range of ``initial_interval`` that explains this.
"""

from collections import deque
from statistics import median

from scapy_chitchat.cluster.base.settings import Settings
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings, initial_interval_above
from scapy_chitchat.cluster.nodes.rounds import PEERS_PER_ROUND, Rounds
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.units import MILLISECOND, SECOND

_SAMPLES = 1000
"""How many recent observations an estimate is based on. More are steadier, but slower to follow a change."""
_SLACK = 2 * MILLISECOND
"""The margin added to each observation, because the nodes' timers only have millisecond resolution."""
_FEW_SAMPLES = 32
"""Until there are this many observations, each one updates the estimate, so that it settles quickly."""
_UPDATE_EVERY = 64
"""After that, the estimate is only updated once per this many observations, since a median takes time to calculate."""
_MIN_ROUND_SHARE = 0.5
"""An observer must have this fraction of the rounds of the best-captured one to count towards the gossip interval.
Otherwise, we are probably missing some of its rounds, which would make the interval look too long."""
_GRACE_PER_DROP = 2
"""A node drops a dead subject from its digests after half of the ``dead_node_grace_period``."""
_ROUNDS_UNHEARD = 3
"""How many rounds a peer's heartbeat must have stopped before a round without a Syn to it counts as a "dead"
verdict."""


class Timing:
    """The gossip interval, the grace periods and the failure detector's settings of one cluster: given or estimated."""

    def __init__(self, settings: Settings, ids: list[ChitchatId]) -> None:
        self._given = settings
        self._ids = ids
        self.interval = round((settings.interval or 0) * SECOND)
        """The gossip interval in nanoseconds; 0 while it is unknown."""
        self.detector = DetectorSettings.of(settings)
        self.intervals = Samples()
        self.tombstone_graces = Samples()
        self.dead_graces = Samples()
        self.initial = InitialInterval()
        self._most_rounds = 0
        """The highest number of rounds captured for any one observer."""

    @property
    def dead_grace(self) -> int:
        """The ``dead_node_grace_period`` of the nodes in nanoseconds; 0 while it is unknown."""
        given = self._given.dead_grace
        return self.dead_graces.guess if given is None else round(given * SECOND)

    def round_began(self, earlier: Rounds, now: int) -> None:
        """Learn the gossip interval from an observer that begins a round after the ``earlier`` ones."""
        if earlier.end and earlier.count >= _MIN_ROUND_SHARE * self._most_rounds:
            between = now - earlier.start
            self.intervals.add(between, between)
            if self._given.interval is None:
                self.interval = self.intervals.guess
        self._most_rounds = max(self._most_rounds, earlier.count + 1)

    def round_judged(self, observer: Observer) -> bool:
        """Learn about ``initial_interval`` from an observer's last round. Return whether ``detector`` was updated."""
        if self._given.initial_interval is not None:
            return False
        has_learned = self.initial.learn_from_round(observer, self._ids, self.detector, self.interval)
        if has_learned:
            self.detector = self.detector._replace(initial=self.initial.guess or self.detector.initial)
        return has_learned

    def tombstone_collected(self, deleted_at: int, earliest: int, latest: int) -> None:
        """Learn the grace period of deleted keys from one that was collected between ``earliest`` and ``latest``."""
        self.tombstone_graces.add(earliest - deleted_at, latest - deleted_at)

    def subject_dropped(self, dead_since: int, earliest: int, latest: int) -> None:
        """Learn the grace period of dead nodes from one that was dropped between ``earliest`` and ``latest``."""
        self.dead_graces.add(_GRACE_PER_DROP * (earliest - dead_since), _GRACE_PER_DROP * (latest - dead_since))

    def forget(self, generations: set[int]) -> None:
        """Forget generations that are gone. The estimates stay."""
        self.initial.forget(generations)


class Samples:
    """Observations of one setting of the nodes, each with a lower and an upper bound. Their median is the estimate."""

    def __init__(self) -> None:
        self._low: deque[int] = deque(maxlen=_SAMPLES)
        self._high: deque[int] = deque(maxlen=_SAMPLES)
        self.count = 0
        self.guess = 0
        """The estimate in nanoseconds; 0 if there is no observation."""

    def add(self, low: int, high: int) -> None:
        """Add an observation: the setting is between ``low`` and ``high`` nanoseconds."""
        self._low.append(low - _SLACK)
        self._high.append(high + _SLACK)
        self.count += 1
        if self.count < _FEW_SAMPLES or self.count % _UPDATE_EVERY == 0:
            self.guess = roundest(int(median(self._low)), int(median(self._high)))


_STEPS = tuple(step * MILLISECOND for step in (10000, 5000, 2000, 1000, 500, 200, 100, 50, 20, 10, 5, 2, 1))
"""The multiples that count as round, roundest first."""


class InitialInterval:
    """An estimate of the failure detector's ``initial_interval``, from the peers with which nodes gossip."""

    def __init__(self) -> None:
        self.samples: deque[tuple[int, int]] = deque(maxlen=_SAMPLES)
        """The lower and upper bound that each "dead" verdict puts on the setting."""
        self._bounds: dict[tuple[int, int], tuple[int, int]] = {}
        """By observer and subject, the bounds that we will have if the observer's next round leaves the subject out."""

    def learn_from_round(
        self, observer: Observer, ids: list[ChitchatId], detector_settings: DetectorSettings, interval: int
    ) -> bool:
        """Learn ``initial_interval`` from the peers of an observer's last round. Return whether they showed anything.

        ``ids`` has the ChitchatId of each generation.
        """
        if not observer.started_in_capture:
            return False  # it has heartbeat intervals that we don't know about
        addresses = {
            ids[subject].gossip_advertise_addr for subject in observer.replicas if subject != observer.generation
        }
        if len(addresses) > PEERS_PER_ROUND:
            return False
        has_learned = False
        now = observer.rounds.end
        for subject, window in observer.detector.windows.items():
            if not window.alive or not window.count:
                continue
            pair = observer.generation, subject
            low, high = self._bounds.get(pair, (0, 0))
            if ids[subject].gossip_advertise_addr in observer.rounds.peers:
                # It was still alive at the end of the previous round, so that round's upper bound is now the lower one.
                self._bounds[pair] = (high, initial_interval_above(window, now, detector_settings))
            elif now - window.last > _ROUNDS_UNHEARD * interval and high > 0:
                del self._bounds[pair]
                window.die(now)
                self.samples.append((max(0, low), high))
                has_learned = True
        return has_learned

    def forget(self, generations: set[int]) -> None:
        """Forget the generations that are gone from the cluster. The estimated ``initial_interval`` stays."""
        self._bounds = {pair: bounds for pair, bounds in self._bounds.items() if generations.isdisjoint(pair)}

    @property
    def guess(self) -> int | None:
        """The roundest ``initial_interval`` in nanoseconds that fits the verdicts, or None if there haven't been
        any."""
        if not self.samples:
            return None
        high = min(high for _, high in self.samples)
        low = max((low for low, _ in self.samples if low < high), default=0)
        return roundest(low, high)


def roundest(low: int, high: int) -> int:
    """Return the roundest duration in (low, high], such as a whole second, or the midpoint if none is round."""
    for step in _STEPS:
        value = (low // step + 1) * step
        if value <= high:
            return value
    return (low + high) // 2
