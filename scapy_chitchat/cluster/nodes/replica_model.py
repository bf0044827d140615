# SPDX-License-Identifier: GPL-2.0-or-later
"""Predicts the replicas of one observer from the messages that it reads, and corrects them from its own digests.

A replica is just three ``Numbers``: a heartbeat, a last_gc_version and a max_version. The key-values follow from those
(key_history.py). Reading a digest raises heartbeats, and reading a delta changes the versions. When the observer next
sends a digest, we compare it with our prediction. A difference has one of two explanations:

- The capture is incomplete. If we predicted max_version 7 and the digest says 9, the observer got versions 8 and 9 in
  a message that we missed. We record them in the replica's ``Gaps``.
- The observer runs a chitchat version with other rules (delta_rules.py). Whenever the rules disagree about a section,
  we keep each outcome as an *alternative*. If the digest matches one of them, we switch to its rules.

``Gaps`` covers everything that the three numbers don't tell us about a replica's key-values. Besides missed versions,
that includes sections that were *cut short* to fit in a datagram. We recognize one because it ends below the
``sender_version``, which is the max_version of the sender's own replica. ``gaps_after`` has an example.

We also count how many predictions were right, which measures the quality of both the capture and the model.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster.base.settings import RulesName
from scapy_chitchat.cluster.nodes.delta_rules import (
    DEFAULT,
    RULES,
    Kind,
    Rules,
    all_rules_agree,
    equivalent_versions,
    outcome,
)
from scapy_chitchat.cluster.nodes.key_history import NEVER, NO_GAPS, Cut, Gaps
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.digests import Digest, Numbers, Replicas
from scapy_chitchat.cluster.traffic.inbox import Delivered
from scapy_chitchat.records.version_ranges import add_range

# The positions in ``Numbers``, which is a plain tuple because we create so many.
_HEARTBEAT = 0
_GC_VERSION = 1
_MAX_VERSION = 2

_NO_REPLICA: Numbers = (0, 0, 0)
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

        Return None if the section has nothing new, or if the observer doesn't even consider it.
        """
        if subject == self.generation:  # a node never takes its own state from others
            return None
        replicas = self.replicas
        place = replicas.places.get(subject)
        if place is None:
            if not self.rules.creates_unknown_subjects:
                return None
            return self._apply_rules(subject, section, sender_version)

        # Nearly every section simply continues the replica. This shortcut gives the same result as ``_apply_rules``
        # for those, and has ``all_rules_agree`` inlined because it runs for every section.
        version = replicas.max_versions[place]
        end = section.max_version
        rules_agree = section.key_values and section.last_gc_version <= replicas.gc_versions[place] < end
        continues_replica = section.from_version_excluded <= version
        if rules_agree and continues_replica and subject not in self.gaps:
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
        before = self.replicas.get(subject, _NO_REPLICA)
        kind, after = outcome(self.rules, before, section)
        gaps = self.gaps.get(subject, NO_GAPS)
        self._try_other_rules(subject, before, gaps, section, sender_version, after)
        if kind == "old":
            return None
        version_before = before[_MAX_VERSION]
        if kind in ("apply", "reset"):
            self.replicas[subject] = after
            self._set_gaps(subject, gaps_after(gaps, kind, section, sender_version, version_before))
            self.blocked.discard(subject)
        else:
            self.blocked.add(subject)
        return SectionEffect(subject, section, kind, version_before, after[_MAX_VERSION])

    def _try_other_rules(
        self, subject: int, before: Numbers, gaps: Gaps, section: ReadSection, sender_version: int, after: Numbers
    ) -> None:
        """Record an alternative for each chitchat version that wouldn't turn the numbers ``before`` into ``after``."""
        if len(self.possible_rules) == 1 or all_rules_agree(section, before[_GC_VERSION]):
            return
        for name in self.possible_rules:
            kind, other_numbers = outcome(RULES[name], before, section)
            if other_numbers == after:
                continue
            other_gaps = gaps
            if kind in ("apply", "reset"):
                other_gaps = gaps_after(gaps, kind, section, sender_version, before[_MAX_VERSION])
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
            predicted = replicas.get(subject, _NO_REPLICA)
            predicted_version = predicted[_MAX_VERSION]
            is_known = subject in replicas.places
            is_as_predicted = predicted[_HEARTBEAT] == stated[_HEARTBEAT] and predicted_version == stated[_MAX_VERSION]
            if is_known and is_as_predicted:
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
        self.entries += len(digest.places) - 1

    def correct_replica(self, subject: int, predicted_version: int, stated: Numbers) -> None:
        """Set a replica to the ``stated`` numbers, and record any versions that we didn't see it receive as unknown."""
        self.replicas[subject] = stated
        version = stated[_MAX_VERSION]
        gaps = self.gaps.get(subject, NO_GAPS)
        if version < predicted_version:
            # Treat this as a reset that we didn't see, after which the replica was refilled from scratch.
            gaps = NO_GAPS
            predicted_version = 0
        if version > predicted_version:
            gaps = gaps._replace(unknown=add_range(gaps.unknown, predicted_version, version))
        if stated[_GC_VERSION] > version:
            # Only a reset leaves last_gc_version above max_version, so the replica is partway through being refilled.
            # We treat all that it has as one section that was cut short, from a sender whose max_version we don't know.
            gaps = gaps._replace(cuts=(Cut(after=0, sender_version=NEVER),))
        self._set_gaps(subject, gaps)

    def _matching_alternative(self, subject: int, stated: Numbers) -> _Alternative | None:
        """Return the first alternative that explains the ``stated`` numbers of a subject, if any does."""
        for alternative in self.alternatives[subject]:
            numbers = alternative.numbers
            # The observer may have read a higher heartbeat since we recorded the alternative.
            if numbers[_MAX_VERSION] == stated[_MAX_VERSION] and numbers[_HEARTBEAT] <= stated[_HEARTBEAT]:
                return alternative
        return None

    def _switch_rules(self, subject: int, stated: Numbers, alternative: _Alternative) -> None:
        """Adopt the rules of an alternative that turned out to be right, and rule out the current ones."""
        self.possible_rules -= equivalent_versions(self.rules.name)
        self.rules = alternative.rules
        self.replicas[subject] = stated
        self._set_gaps(subject, alternative.gaps)

    def _rule_out(self, digest: Digest) -> None:
        """Rule out the chitchat versions whose alternatives the observer's digest contradicts."""
        for subject, alternatives in self.alternatives.items():
            # The digest only counts as evidence where it lists the subject, and agrees with our own replica.
            if subject not in digest or digest[subject] != self.replicas.get(subject):
                continue
            stated_version = digest.max_version_of(subject)
            for alternative in alternatives:
                if alternative.rules is self.rules:  # ``_switch_rules`` has just adopted these
                    continue
                if alternative.numbers[_MAX_VERSION] != stated_version:
                    self.possible_rules -= equivalent_versions(alternative.rules.name)
        self.alternatives.clear()

    # --- subjects that are gone ---

    def forget_subject(self, subject: int) -> None:
        """Remove the replica of a subject that the observer has forgotten."""
        heartbeat = self.replicas.heartbeat_of(subject)
        del self.replicas[subject]
        self.gaps.pop(subject, None)
        if self.rules.max_forgotten:
            self.forgotten[subject] = heartbeat
            while len(self.forgotten) > self.rules.max_forgotten:
                oldest = next(iter(self.forgotten))
                del self.forgotten[oldest]

    def forget_generations(self, generations: set[int]) -> None:
        """Remove all traces of generations that are gone from the whole cluster."""
        for generation in generations:
            if generation in self.replicas:
                del self.replicas[generation]
            for by_subject in (self.gaps, self.alternatives, self.forgotten):
                by_subject.pop(generation, None)
        self.blocked -= generations


def gaps_after(gaps: Gaps, kind: Kind, section: ReadSection, sender_version: int, version_before: int) -> Gaps:
    """Return a replica's gaps after it has applied a section, or has been reset by it.

    For example, an empty replica needs three datagrams to catch up with a sender at version 9::

        section             cuts afterwards
        versions 1 to 5     Cut(after=0, sender_version=9)
        versions 6 to 7     the same, and Cut(after=5, sender_version=9)
        versions 8 to 9     none, since the replica has caught up
    """
    if kind == "reset":
        version_before = section.from_version_excluded
        gaps = NO_GAPS._replace(lost_up_to=version_before)
    is_cut_short = section.max_version < sender_version
    if not gaps.cuts and not is_cut_short:
        return gaps

    # Drop any earlier cut that brought the replica no versions, such as an empty section that only reset it.
    cuts = [cut for cut in gaps.cuts if cut.after < version_before]
    cuts.append(Cut(version_before, sender_version))
    cuts = cuts[-_MAX_CUTS:]
    has_caught_up = all(cut.sender_version <= section.max_version for cut in cuts)
    return gaps._replace(cuts=() if has_caught_up else tuple(cuts))
