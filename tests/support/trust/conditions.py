# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges a report's chart of the members by what really happened in its story, without looking at the diagnosis."""

from math import inf

from tests.support.trust.judge import MARGIN, QUIET, overlap
from tests.support.trust.stories import CUT_FAULTS, LINK_FAULTS, STOP_FAULTS

LAG = 6
"""How many seconds a heartbeat or a key may take to reach the capture."""
_CUTS = (*CUT_FAULTS, "mtu")  # a digest may outgrow the MTU


class ChartJudge:
    """Checks the chart for a capture that starts at ``start``, in the story's seconds.

    ``host`` is the machine on which the capture was made, or None if it has the whole network.
    """

    def __init__(self, simulation, start, host=None):
        self.simulation = simulation
        self.story = simulation.story
        self.start = start
        self.host = host

    def mistakes(self, rows):
        """Yield a description of each bar that is false, and of each restart that is missing or misplaced."""
        for name, row in rows.items():
            for bar in row["bars"]:
                false_at = [time for time in self._seconds_in(bar) if not self._is_true(name, bar, time)]
                if false_at:
                    yield f"{name} isn't {bar['label']} at {self._offsets(false_at)}"
            yield from self._restart_mistakes(name, [self.start + restart["time"] for restart in row["restarts"]])
        yield from self._side_mistakes(rows)

    def _offsets(self, times):
        return [round(time - self.start) for time in times]

    def _seconds_in(self, bar):
        return range(int(self.start + bar["since"]) + 1, int(self.start + bar["until"]) + 1)

    def _is_true(self, name, bar, time):
        look, label = bar["look"], bar["label"]
        machine = self.story.machine_of(name)
        may_be_hidden = self._is_during(_CUTS, time, MARGIN) or self._is_host_down(time)
        if look == "healthy":
            return self._may_be_healthy(name, label, time)
        if look in ("gone", "gone-warning"):
            return self._is_down(name, time, throughout=False) or may_be_hidden
        if look == "stalled":
            return self._is_during(["pause"], time, LAG, machine)
        if look == "retired":
            return not self._runs(name, time + LAG, inf)
        if label.startswith("NOT_READY") or label == "starting":
            return overlap(self._not_ready(machine), [(time - MARGIN, time + LAG)]) > 0 or may_be_hidden
        if label == "restarting":
            return any(0 <= start + LAG - time < 60 for start in self._restarts(name)) or may_be_hidden
        if label in ("shutting down", "slow shutdown"):
            exits_soon = any(0 <= pod.until + LAG - time <= 2 * LAG for pod in self._pods(name))
            return exits_soon or self._is_during(["hang"], time, LAG, machine)
        if label in ("lost contact", "not heard"):
            return self._is_during([*_CUTS, *STOP_FAULTS, "pause"], time, MARGIN)
        if label == "peers flapping":  # the lull after a split, for as long as it may happen again
            return self._is_during(_CUTS, time, QUIET)
        if look in ("cut-off", "majority") or look.startswith("side"):
            return self._is_during(_CUTS, time, MARGIN)
        if look in ("degraded", "harmless"):
            return any(overlap(fault.spans, [(time - QUIET, time + MARGIN)]) for fault in self._incidents())
        return look == "unknown"

    def _may_be_healthy(self, name, label, time):
        machine = self.story.machine_of(name)
        if self._is_down(name, time, throughout=True):
            return False
        if self.host is None and self._is_during(["partition", "unplugged", "deaf", "mute"], time, -MARGIN, machine):
            return False
        is_not_ready = any(since + LAG < time < until - LAG for since, until in self._not_ready(machine))
        keys_may_be_late = self.story.has_large_keys or self._is_during([*_CUTS, *LINK_FAULTS], time, MARGIN)
        return label == "live" or not is_not_ready or keys_may_be_late

    def _restart_mistakes(self, name, shown):
        real = [time for time in self._restarts(name) if self.start < time < self.story.end - LAG]
        for time in real:
            may_be_hidden = self._is_during(_CUTS, time, MARGIN) or self._is_host_down(time)
            if not may_be_hidden and not any(abs(mark - time) <= LAG for mark in shown):
                yield f"{name} restarted at {self._offsets([time])}, but its marks are at {self._offsets(shown)}"
        if len(shown) > len(self._restarts(name)):
            yield f"{name} has {len(shown)} marks for {len(self._restarts(name))} restarts"

    def _side_mistakes(self, rows):
        """If a partition is the only fault, no side may have nodes from both of its halves."""
        if [fault.kind for fault in self.story.faults] != ["partition"]:
            return
        cut_off = self.story.faults[0].machines
        halves_by_side = {}
        for name, row in rows.items():
            for bar in row["bars"]:
                if "(side " in bar["label"]:
                    side = bar["label"].partition("(side ")[2][0]
                    halves_by_side.setdefault(side, set()).add(self.story.machine_of(name) in cut_off)
        yield from (f"side {side} mixes both halves" for side, halves in halves_by_side.items() if len(halves) > 1)

    # --- what really happened ---

    def _incidents(self):
        return [*self.story.faults, *self.story.routine]

    def _pods(self, name):
        return [pod for pod in self.story.machine_of(name).pods if pod.name == name]

    def _restarts(self, name):
        return [pod.since for pod in self._pods(name)[1:]]

    def _runs(self, name, since, until):
        return any(pod.since <= until and since < pod.until for pod in self._pods(name))

    def _is_down(self, name, time, *, throughout):
        """Return whether a node was stopped or paused for all the seconds around a time, or for any of them."""
        machine = self.story.machine_of(name)
        moments = [time + step / 2 for step in range(-2 * LAG, 2 * LAG + 1)]
        down = [not self._runs(name, at, at) or self._is_during(["pause"], at, 0, machine) for at in moments]
        return all(down) if throughout else any(down)

    def _is_host_down(self, time):
        return self.host is not None and self._is_during([*STOP_FAULTS, "pause", "rollout"], time, MARGIN, self.host)

    def _is_during(self, kinds, time, margin, machine=None):
        """Return whether an incident of one of these kinds was going on, give or take ``margin`` seconds."""
        return any(
            since - margin <= time <= until + margin
            for incident in self._incidents()
            if incident.kind in kinds and machine in (None, *incident.machines)
            for since, until in incident.spans
        )

    def _not_ready(self, machine):
        return list(self.simulation.times_when(machine, lambda view: view["readiness"] == "NOT_READY"))
