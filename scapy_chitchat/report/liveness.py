# SPDX-License-Identifier: GPL-2.0-or-later
"""Samples, over time, which nodes each observer considers alive, and its phi (level of suspicion) for them.

For each *subject* (the node being judged) we always keep the vote count and the largest phi. We also keep a phi curve
per *pair* of observer and subject. But 100 nodes have 9,900 pairs, which would make the page huge. So once a cluster
has more than MAX_PAIRS, a new pair only gets a curve if:

- its phi is *notable*, meaning more than half the threshold at which a node is considered dead; or
- it is the observer's example of an ordinary pair, for comparison. The nth observer's example is its nth subject, so
  an observer can gain another when the membership changes.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

from scapy_chitchat.cluster import Glance
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.report.bins import Bins

MAX_PAIRS = 600
"""The maximum number of pairs with a phi curve. This is enough for all pairs of 25 nodes."""

_MAX_ORDINARY_PAIRS = 300
"""In a large cluster, ordinary pairs are only added up to this total, to leave room for notable ones."""


@dataclass(slots=True)
class SubjectLiveness:
    """The observers' verdicts on one subject at one moment."""

    alive: int = 0
    """The number of observers that consider the subject alive."""
    judged: int = 0
    """The number of observers that consider it alive or dead."""
    phi: float | None = None
    """The largest phi of an observer; None if no observer has one, as for a dead node."""

    def add_phi(self, phi: float | None) -> None:
        """Keep another observer's phi if it is the largest so far."""
        if phi is not None and (self.phi is None or phi > self.phi):
            self.phi = phi

    def alive_fraction(self) -> float:
        """Return the fraction of verdicts that are "alive". Without any, return infinity, so it is never the worst."""
        return self.alive / self.judged if self.judged else math.inf

    def worse(self, other: SubjectLiveness) -> SubjectLiveness:
        """Combine the worst of two samples: the smaller fraction of "alive" verdicts, and the larger phi."""
        worst = min(other, self, key=SubjectLiveness.alive_fraction)
        phis = [phi for phi in (self.phi, other.phi) if phi is not None]
        return SubjectLiveness(worst.alive, worst.judged, max(phis, default=None))


class Sample:
    """The observers' verdicts on all subjects of a cluster at one moment, or the worst verdicts of several moments."""

    def __init__(self) -> None:
        self.subjects: dict[ChitchatId, SubjectLiveness] = {}
        self.phi_of: dict[tuple[ChitchatId, ChitchatId], float] = {}
        """By pair of observer and subject."""

    def merge(self, later: Sample) -> Sample:
        """Merge a later sample into this one, keeping the worse verdict on each subject. Return ``self``."""
        for subject, liveness in later.subjects.items():
            own = self.subjects.get(subject)
            self.subjects[subject] = liveness if own is None else own.worse(liveness)
        for pair, phi in later.phi_of.items():
            self.phi_of[pair] = max(phi, self.phi_of.get(pair, 0.0))
        return self


class Liveness:
    """The observers' verdicts on all subjects of one cluster, as samples over time."""

    def __init__(self, start: int, phi_threshold: float) -> None:
        self.samples: Bins[Sample] = Bins(start, Sample, Sample.merge)
        self.phi_threshold = float(phi_threshold)
        self._notable_phi = phi_threshold / 2
        """A phi above this is notable."""
        self.pairs: dict[ChitchatId, dict[ChitchatId, None]] = {}
        """The pairs with a phi curve: for each observer, its subjects (a dict used as an ordered set)."""
        self.pair_count = 0
        """The number of these pairs."""
        self.all_kept = True
        """True while the cluster is small enough for every pair to have a curve."""
        self._generations: dict[tuple[str, int], ChitchatId] = {}
        """Each subject by its node_id and generation_id, which is all that ``record_death`` is given."""

    def add_sample(self, time: int, glances: list[Glance]) -> None:
        """Add a sample at ``time``, in nanoseconds since 1970. Each glance has one observer's verdicts and phis."""
        if self.all_kept and sum(len(glance.judged) for glance in glances) > MAX_PAIRS:
            self._thin_out_pairs()
        sample = Sample()
        for number, glance in enumerate(glances):
            self._add_glance(sample, glance, number)
        self.samples.at(time).merge(sample)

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
        """Add one observer's verdicts to a sample. ``observer_index`` is its position among the observers."""
        observer, verdicts = glance
        subjects_with_curve = self.pairs.get(observer, {})
        # Local variables, because the loop below runs for every pair in the cluster.
        subjects, notable_phi, all_kept = sample.subjects, self._notable_phi, self.all_kept
        example = observer_index % len(verdicts) if verdicts else 0  # a different subject for each observer
        for position, (subject, alive, phi) in enumerate(verdicts):
            liveness = subjects.get(subject)
            if liveness is None:
                liveness = subjects[subject] = SubjectLiveness()
                node_id, generation_id, _ = subject
                self._generations[node_id, generation_id] = subject
            if alive is None:
                continue
            liveness.judged += 1
            if alive:
                liveness.alive += 1
            if phi is None:
                continue
            liveness.add_phi(phi)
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
        sample.subjects.setdefault(generation, SubjectLiveness()).add_phi(phi)
        has_curve = generation in self.pairs.get(observer, ())
        if not has_curve:
            has_curve = self._keep_pair(observer, generation, is_notable=phi > self._notable_phi)
        if has_curve:
            pair = observer, generation
            sample.phi_of[pair] = max(phi, sample.phi_of.get(pair, 0.0))
