# SPDX-License-Identifier: GPL-2.0-or-later
"""Decide whether the exits of one node, or of one role's nodes, are a repeated fault. rules.py reports the result.

We count *waves* of exits, so that a rollout of 20 pods counts once and not 20 times. A wave is *unclean* if any of its
nodes exited without shutting down cleanly.

    two or more waves whose downtime adds up to 30 s    a repeated fault
    three unclean waves                                 a repeated fault
    four or more unclean waves                          a crash loop, which can be urgent
"""

from collections.abc import Iterable

from scapy_chitchat.diagnosis.episode import MAX_REPEAT_GAP, MIN_REPEATS, is_likely_to_recur
from scapy_chitchat.diagnosis.outage.damage import Damage, is_long
from scapy_chitchat.diagnosis.outage.history import Outage, shut_down_cleanly

_CRASH_LOOP_WAVES = MIN_REPEATS + 1
"""How many unclean waves make a crash loop, which takes more evidence than a repeated fault."""


class RepeatedExits:
    """The exits of one node or role.

    ``recovered`` are the outages that ended with a restart or a replacement. ``gone`` are those that haven't ended.
    """

    def __init__(self, recovered: list[Outage], gone: list[Outage], damage: Damage, now: int) -> None:
        self.recovered = recovered
        self._gone = gone
        self._damage = damage
        self._now = now
        self._waves = _waves(recovered)
        self._unclean_waves = sum(_has_unclean_exit(wave) for wave in self._waves)

    @property
    def is_fault(self) -> bool:
        """Whether the exits are frequent enough, or did enough damage, to be reported as a repeated fault."""
        if self._unclean_waves >= MIN_REPEATS:
            return True
        if len(self._waves) < 2:
            return False
        longest_downtimes = [max(map(self._damage.downtime, wave)) for wave in self._waves]
        return is_long(sum(longest_downtimes))

    @property
    def down_again(self) -> list[Outage]:
        """The young nodes that are gone in a crash loop. They are probably just waiting for their next restart."""
        if not self._is_crash_loop:
            return []
        return [outage for outage in self._gone if self._now - outage.member.started <= MAX_REPEAT_GAP]

    @property
    def is_ongoing(self) -> bool:
        """Whether a node is down again, or another wave is likely."""
        if self.down_again:
            return True
        spans = [(wave[0].since, wave[-1].end) for wave in self._waves]
        return is_likely_to_recur(spans, self._now)

    @property
    def is_urgent(self) -> bool:
        """Whether this is a problem rather than a warning."""
        if not self._is_crash_loop or not self.is_ongoing:
            return False
        if self.recovered[0].outcome == "restarted":
            return True
        # Nodes that keep being replaced only count while one is missing, and a scale-down doesn't explain that.
        down_again = self.down_again
        return bool(down_again) and not self._damage.may_be_scale_down(down_again)

    @property
    def _is_crash_loop(self) -> bool:
        return self._unclean_waves >= _CRASH_LOOP_WAVES


def _waves(exits: Iterable[Outage]) -> list[list[Outage]]:
    """Divide the exits of one node or role into waves.

    A new wave begins when a node exits that only started in the current one. Each restart is a wave of its own.
    """
    waves: list[list[Outage]] = []
    newcomers: set[str] = set()
    for outage in exits:
        if not waves or outage.outcome == "restarted" or outage.member.node_id in newcomers:
            waves.append([])
            newcomers.clear()
        waves[-1].append(outage)
        if outage.successor:
            newcomers.add(outage.successor.node_id)
    return waves


def _has_unclean_exit(outages: Iterable[Outage]) -> bool:
    return not all(shut_down_cleanly(outage.member) for outage in outages)
