# SPDX-License-Identifier: GPL-2.0-or-later
"""Predicts the replicas of one observer from the messages that it reads, and corrects them from its own digests.

A replica is just three ``Numbers``: a heartbeat, a last_gc_version and a max_version. The key-values follow from those
(key_history.py). Reading a digest raises heartbeats, and reading a delta changes the versions. When the observer next
sends a digest, we compare it with our prediction. A difference has one of two explanations:

- The capture is incomplete. If we predicted max_version 7 and the digest says 9, the observer got versions 8 and 9 in
  a message that we missed. We record them in the replica's ``Gaps``.
- The observer runs a chitchat version with other rules (delta_rules.py). Whenever the rules disagree about a section,
  we keep each outcome as an *alternative*. If the digest matches one of them, we switch to its rules.

We also count how many predictions were right, which measures the quality of both the capture and the model.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster.base.settings import RulesName
from scapy_chitchat.cluster.nodes.delta_rules import DEFAULT, RULES, Kind, Rules, outcome, versions_like
from scapy_chitchat.cluster.nodes.key_history import NEVER, NO_GAPS, Gaps
from scapy_chitchat.cluster.nodes.version_ranges import add_range
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.digests import Digest, Numbers, Replicas
from scapy_chitchat.cluster.traffic.inbox import Delivered

_MAX_CUTS = 8
"""How many consecutive cut-short sections to remember per replica. Each one is searched for every key in a state, but
once one is discarded, we no longer know which keys it left out."""


class SectionEffect(msgspec.Struct, gc=False):
    """What an observer did with a section, and the replica's max_version before and after."""

    subject: int
    section: ReadSection
    kind: Kind
    version_before: int
    version_after: int


class Misprediction(msgspec.Struct, gc=False):
    """An entry of an observer's digest that differs from the predicted replica."""

    subject: int
    predicted_version: int
    stated: Numbers


class _Alternative(NamedTuple):
    """What a replica would look like if the observer followed other rules."""

    rules: Rules
    numbers: Numbers
    gaps: Gaps


@dataclass(slots=True, eq=False)
class ReplicaModel:
    """The replicas that one generation has of all subjects, as far as the capture shows them."""

    generation: int
    rules: Rules
    possible_rules: set[RulesName]
    """The rules that agree with everything that the observer has done."""
    replicas: Replicas = field(default_factory=Replicas)
    gaps: dict[int, Gaps] = field(default_factory=dict)
    """By subject. Replicas without gaps have no entry."""
    forgotten: dict[int, int] = field(default_factory=dict)
    """The last heartbeat of each subject that the observer has forgotten. Only a higher one brings the subject back."""
    blocked: set[int] = field(default_factory=set)
    """The subjects whose last section couldn't be applied to the replica."""
    alternatives: dict[int, list[_Alternative]] = field(default_factory=dict)
    """By subject, what other rules would have done since the observer's last digest."""
    entries: int = 0
    """The number of entries in the observer's digests that were predicted."""
    wrong_entries: int = 0

    @classmethod
    def empty(cls, generation: int, rules: RulesName | None) -> ReplicaModel:
        """Return a model without replicas. If ``rules`` is None, we work them out from the observer's digests."""
        if rules:
            return cls(generation, RULES[rules], possible_rules={rules})
        return cls(generation, RULES[DEFAULT], possible_rules=set(RULES))

    def trial(self) -> ReplicaModel:
        """Return a copy that can read messages without affecting this model. It sticks to the current rules."""
        return ReplicaModel(
            self.generation, self.rules, {self.rules.name}, self.replicas.copy(), dict(self.gaps), dict(self.forgotten)
        )

    # --- messages that the observer reads ---

    def read_digest(self, digest: Digest, now: int) -> list[int]:
        """Add a digest's new subjects, and take its higher heartbeats.

        Return the places in ``replicas`` of the subjects whose heartbeat increased.
        """
        for subject in self.replicas.missing_subjects(digest):
            heartbeat = digest.heartbeat_of(subject)
            if heartbeat > self.forgotten.get(subject, -1):
                self.forgotten.pop(subject, None)
                self.replicas[subject] = (heartbeat, 0, 0)
        return self.replicas.take_heartbeats(digest, self.generation, now)

    def read_delta(self, message: Delivered) -> list[SectionEffect]:
        """Apply the sections of a message. Return the effect of each one that has something new."""
        effects = []
        for (subject, section), sender_version in zip(message.sections, message.sender_versions, strict=True):
            effect = self._read_section(subject, section, sender_version)
            if effect is not None:
                effects.append(effect)
        return effects

    def _read_section(self, subject: int, section: ReadSection, sender_version: int) -> SectionEffect | None:
        """Predict the observer's replica of a subject after it has read a section.

        Return None if the section has nothing new, or is about the observer itself or an unknown subject.
        """
        if subject == self.generation:
            return None
        replicas = self.replicas
        place = replicas.places.get(subject)
        if place is None:
            return self._apply_rules(subject, section, sender_version) if self.rules.creates else None

        # Nearly every section simply continues the replica. All rules agree about those, so take a shortcut.
        _, gc_version, start, key_values, end, _ = section
        version = replicas.max_versions[place]
        leaves_no_gap = start <= version
        is_gc_irrelevant = gc_version <= replicas.gc_versions[place] < end
        if leaves_no_gap and is_gc_irrelevant and key_values and subject not in self.gaps:
            if end <= version:
                return None
            is_cut_short = end < sender_version
            if not is_cut_short:
                replicas.max_versions[place] = end
                self.blocked.discard(subject)
                return SectionEffect(subject, section, "apply", version, end)
        return self._apply_rules(subject, section, sender_version)

    def _apply_rules(self, subject: int, section: ReadSection, sender_version: int) -> SectionEffect | None:
        """Handle the general case of ``_read_section``, which includes resets and gaps."""
        before = self.replicas.get(subject, (0, 0, 0))
        kind, after = outcome(self.rules, before, section)
        gaps = self.gaps.get(subject, NO_GAPS)
        self._try_other_rules(subject, before, gaps, section, sender_version, after)
        if kind == "old":
            return None
        _, _, version_before = before
        _, _, version_after = after
        if kind in ("apply", "reset"):
            self.replicas[subject] = after
            self._set_gaps(subject, gaps_after(gaps, kind, section, sender_version, version_before))
            self.blocked.discard(subject)
        else:
            self.blocked.add(subject)
        return SectionEffect(subject, section, kind, version_before, version_after)

    def _try_other_rules(
        self, subject: int, before: Numbers, gaps: Gaps, section: ReadSection, sender_version: int, after: Numbers
    ) -> None:
        """Record an alternative for each chitchat version that wouldn't turn the numbers ``before`` into ``after``."""
        _, gc_version, version_before = before
        all_rules_agree = section.key_values and section.last_gc_version <= gc_version < section.max_version
        if all_rules_agree or len(self.possible_rules) == 1:
            return
        for name in self.possible_rules:
            kind, other_numbers = outcome(RULES[name], before, section)
            if other_numbers == after:
                continue
            other_gaps = gaps
            if kind in ("apply", "reset"):
                other_gaps = gaps_after(gaps, kind, section, sender_version, version_before)
            self.alternatives.setdefault(subject, []).append(_Alternative(RULES[name], other_numbers, other_gaps))

    def _set_gaps(self, subject: int, gaps: Gaps) -> None:
        if gaps != NO_GAPS:
            self.gaps[subject] = gaps
        else:
            self.gaps.pop(subject, None)

    # --- digests that the observer sends ---

    def keep_only(self, digest: Digest) -> None:
        """Remove the predicted replicas that aren't in the observer's first digest."""
        for subject in self.replicas.keys() - digest.keys():
            del self.replicas[subject]

    def take_own_entry(self, numbers: Numbers) -> None:
        """Record the observer's entry for itself, which can't be predicted."""
        self.replicas[self.generation] = numbers

    def correct(self, digest: Digest, differing: list[int], *, is_first: bool) -> list[Misprediction]:
        """Correct the ``differing`` replicas from the observer's own digest, and return the mispredictions.

        A difference that other rules explain isn't a misprediction. The first digest is left out of the statistics,
        since there was nothing to predict it from.
        """
        replicas = self.replicas
        wrong = []
        for subject in differing:
            stated = digest[subject]
            is_known = subject in replicas.places
            heartbeat, _, version = stated
            predicted_heartbeat, _, predicted_version = replicas.get(subject, (0, 0, 0))
            if is_known and predicted_heartbeat == heartbeat and predicted_version == version:
                # Only last_gc_version differs. Each node collects garbage in its own time, which we don't predict.
                replicas[subject] = stated
                continue
            if is_known and subject in self.alternatives:
                alternative = self._matching_alternative(subject, stated)
                if alternative is not None:
                    self._switch_rules(subject, stated, alternative)
                    continue
            self.correct_replica(subject, predicted_version, stated)
            wrong.append(Misprediction(subject, predicted_version, stated))
        if not is_first:
            self.entries += len(digest.places) - 1
            self.wrong_entries += len(wrong)
        if self.alternatives:
            self._rule_out(digest)
        return wrong

    def digest_repeated(self, digest: Digest) -> None:
        """Count the entries about others as correctly predicted when the observer sends a digest again."""
        self.entries += len(digest.places)
        if self.generation in digest.places:
            self.entries -= 1

    def correct_replica(self, subject: int, predicted_version: int, stated: Numbers) -> None:
        """Set a replica to the ``stated`` numbers, and record any versions that we didn't see it receive as unknown."""
        self.replicas[subject] = stated
        _, gc_version, version = stated
        gaps = self.gaps.get(subject, NO_GAPS)
        if version < predicted_version:
            # Treat this as a reset that we didn't see, after which the replica was refilled from scratch.
            gaps = NO_GAPS
            predicted_version = 0
        if version > predicted_version:
            gaps = gaps._replace(unknown=add_range(gaps.unknown, predicted_version, version))
        if gc_version > version:
            # The replica is partway through being refilled, by a sender whose max_version we don't know.
            gaps = gaps._replace(cuts=((0, NEVER),))
        self._set_gaps(subject, gaps)

    def _matching_alternative(self, subject: int, stated: Numbers) -> _Alternative | None:
        """Return the first alternative that explains the ``stated`` numbers of a subject, if any does."""
        heartbeat, _, version = stated
        for alternative in self.alternatives[subject]:
            other_heartbeat, _, other_version = alternative.numbers
            if other_version == version and other_heartbeat <= heartbeat:
                return alternative
        return None

    def _switch_rules(self, subject: int, stated: Numbers, alternative: _Alternative) -> None:
        """Adopt the rules of an alternative that turned out to be right, and rule out the current ones."""
        self.possible_rules -= versions_like(self.rules.name)
        self.rules = alternative.rules
        self.replicas[subject] = stated
        self._set_gaps(subject, alternative.gaps)

    def _rule_out(self, digest: Digest) -> None:
        """Rule out the chitchat versions whose alternatives the observer's digest contradicts."""
        for subject, alternatives in self.alternatives.items():
            if subject not in digest or digest[subject] != self.replicas.get(subject):
                continue
            for alternative in alternatives:
                _, _, version = alternative.numbers
                if alternative.rules is not self.rules and version != digest.max_version_of(subject):
                    self.possible_rules -= versions_like(alternative.rules.name)
        self.alternatives.clear()

    # --- subjects that are gone ---

    def forget_subject(self, subject: int) -> None:
        """Remove the replica of a subject that the observer has forgotten."""
        heartbeat = self.replicas.heartbeat_of(subject)
        del self.replicas[subject]
        self.gaps.pop(subject, None)
        if self.rules.remembers:
            self.forgotten[subject] = heartbeat
            while len(self.forgotten) > self.rules.remembers:
                del self.forgotten[next(iter(self.forgotten))]

    def forget_generations(self, generations: set[int]) -> None:
        """Remove all traces of generations that are gone from the whole cluster."""
        for generation in generations:
            if generation in self.replicas:
                del self.replicas[generation]
            for by_subject in (self.gaps, self.alternatives, self.forgotten):
                by_subject.pop(generation, None)
        self.blocked -= generations


def gaps_after(gaps: Gaps, kind: Kind, section: ReadSection, sender_version: int, version_before: int) -> Gaps:
    """Return a replica's gaps after it has applied a section, or has been reset by it."""
    start, end = section.from_version_excluded, section.max_version
    if kind == "reset":
        gaps = NO_GAPS._replace(lost_up_to=start)
        version_before = start
    is_cut_short = end < sender_version
    if not gaps.cuts and not is_cut_short:
        return gaps
    cuts = [(after, version) for after, version in gaps.cuts if after < version_before]
    cuts.append((version_before, sender_version))
    cuts = cuts[-_MAX_CUTS:]
    # The cuts no longer matter once the replica has caught up with all of their senders.
    has_caught_up = all(version <= end for _, version in cuts)
    return gaps._replace(cuts=() if has_caught_up else tuple(cuts))
