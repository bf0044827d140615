# SPDX-License-Identifier: GPL-2.0-or-later
"""Samples each observer's phi (level of suspicion) for the other nodes over time.

For each *subject* (the node being judged) we always keep the largest phi. We also keep a phi curve per *pair* of
observer and subject. But 100 nodes have 9,900 pairs, which would make the page huge. So once a cluster has more than
MAX_PAIRS, a new pair only gets a curve if:

- its phi is *notable*, meaning more than half the threshold at which a node is considered dead; or
- it is the observer's example of an ordinary pair, for comparison. The nth observer's example is its nth subject, so
  an observer can gain another when the membership changes.
"""

from collections.abc import Container

from scapy_chitchat.cluster import Glance
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.report.bins import Bins

MAX_PAIRS = 600
"""The maximum number of pairs with a phi curve. This is enough for all pairs of 25 nodes."""

_MAX_ORDINARY_PAIRS = 300
"""In a large cluster, ordinary pairs are only added up to this total, to leave room for notable ones."""


class Sample:
    """The phi values in a cluster at one moment, or the largest of several moments."""

    def __init__(self) -> None:
        self.largest: dict[ChitchatId, float] = {}
        """The largest phi of any observer, by subject."""
        self.phi_of: dict[tuple[ChitchatId, ChitchatId], float] = {}
        """By pair of observer and subject."""
        self.given_up: set[ChitchatId] = set()
        """The subjects that some observer considers dead. It no longer calculates a phi for them."""

    def highest(self, subject: ChitchatId, threshold: float) -> float | None:
        """Return a subject's highest phi, or None if it would look normal only because an observer has given up."""
        phi = self.largest.get(subject)
        if phi is not None and phi < threshold and subject in self.given_up:
            return None
        return phi

    def merge(self, later: Sample) -> Sample:
        """Merge a later sample into this one, keeping the larger of each phi. Return ``self``."""
        for subject, phi in later.largest.items():
            self.largest[subject] = max(phi, self.largest.get(subject, 0.0))
        for pair, phi in later.phi_of.items():
            self.phi_of[pair] = max(phi, self.phi_of.get(pair, 0.0))
        self.given_up |= later.given_up
        return self


class PhiSamples:
    """The phi values in one cluster, as samples over time."""

    def __init__(self, start: int, phi_threshold: float) -> None:
        self.samples: Bins[Sample] = Bins(start, Sample, Sample.merge)
        self.phi_threshold = float(phi_threshold)
        self._notable_phi = phi_threshold / 2
        self.pairs: dict[ChitchatId, dict[ChitchatId, None]] = {}
        """The pairs with a phi curve: for each observer, its subjects (a dict used as an ordered set)."""
        self.pair_count = 0
        """The number of these pairs."""
        self.all_kept = True
        """True while the cluster is small enough for every pair to have a curve."""
        self._generations: dict[tuple[str, int], ChitchatId] = {}
        """Each subject by its node_id and generation_id, which is all that ``record_death`` is given."""
        self._dead: dict[ChitchatId, set[ChitchatId]] = {}
        """The subjects that each observer considered dead in the last sample."""

    def add_sample(self, time: int, glances: list[Glance], silent: Container[ChitchatId] = ()) -> None:
        """Add a sample at ``time``, in nanoseconds since 1970. Each glance has one observer's phi values.

        Those of the ``silent`` observers are left out.
        """
        if self.all_kept and sum(len(glance.judged) for glance in glances) > MAX_PAIRS:
            self._thin_out_pairs()
        sample = Sample()
        for number, glance in enumerate(glances):
            if glance.observer not in silent:
                self._add_glance(sample, glance, number)
        self._dead = {glance.observer: self._dead_subjects(glance) for glance in glances}
        sample.given_up.update(*self._dead.values())
        self.samples.at(time).merge(sample)

    def _dead_subjects(self, glance: Glance) -> set[ChitchatId]:
        """Return the subjects that an observer considers dead, including those that it has since stopped listing."""
        dead = {subject for subject, alive, _ in glance.judged if alive is False}
        dropped = self._dead.get(glance.observer, set()) - dead
        if dropped:
            dropped.difference_update(verdict.subject for verdict in glance.judged)
        return dead | dropped

    def _thin_out_pairs(self) -> None:
        """Switch to the rules for a large cluster. Keep an even spread of the pairs, leaving room for notable ones."""
        self.all_kept = False
        pairs = [(observer, subject) for observer, subjects in self.pairs.items() for subject in subjects]
        self.pairs = {}
        self.pair_count = 0
        stride = 1 + len(pairs) // _MAX_ORDINARY_PAIRS
        for observer, subject in pairs[::stride]:
            self._keep_pair(observer, subject, is_notable=False)

    def _add_glance(self, sample: Sample, glance: Glance, observer_index: int) -> None:
        """Add one observer's phi values to a sample. ``observer_index`` is its position among the observers."""
        observer, verdicts = glance
        subjects_with_curve = self.pairs.get(observer, {})
        # Local variables, because the loop below runs for every pair in the cluster.
        largest, notable_phi, all_kept = sample.largest, self._notable_phi, self.all_kept
        example = observer_index % len(verdicts) if verdicts else 0  # a different subject for each observer
        for position, (subject, _, phi) in enumerate(verdicts):
            if phi is None:
                continue
            if subject not in largest:
                self._generations[subject.node_id, subject.generation_id] = subject
            if phi >= largest.get(subject, 0.0):
                largest[subject] = phi
            has_curve = subject in subjects_with_curve
            deserves_curve = all_kept or phi > notable_phi or position == example
            if deserves_curve and not has_curve:
                has_curve = self._keep_pair(observer, subject, is_notable=phi > notable_phi)
            if has_curve:
                sample.phi_of[observer, subject] = phi

    def _keep_pair(self, observer: ChitchatId, subject: ChitchatId, *, is_notable: bool) -> bool:
        """Give a pair a phi curve. Return False if there is no room for it."""
        limit = MAX_PAIRS if self.all_kept or is_notable else _MAX_ORDINARY_PAIRS
        if self.pair_count >= limit:
            return False
        self.pairs.setdefault(observer, {})[subject] = None
        self.pair_count += 1
        return True

    def record_death(self, observer: ChitchatId, subject: tuple[str, int], phi: float, time: int) -> None:
        """Record the phi at which an observer declared a generation dead, because the regular samples can miss it.

        ``subject``: the generation's node_id and generation_id.
        """
        generation = self._generations.get(subject)
        if generation is None:
            return
        sample = self.samples.at(time)
        sample.largest[generation] = max(phi, sample.largest.get(generation, 0.0))
        has_curve = generation in self.pairs.get(observer, ())
        if not has_curve:
            has_curve = self._keep_pair(observer, generation, is_notable=phi > self._notable_phi)
        if has_curve:
            pair = observer, generation
            sample.phi_of[pair] = max(phi, sample.phi_of.get(pair, 0.0))
