# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges the alerts and the dashboard's stat panels.

The exporter is scraped on the story's own clock. Some alerts wait for longer than a story lasts, so we try three
endings: everything stays as it was in the last minute, the traffic stops, or the exporter stops.
"""

from collections import deque
from unittest.mock import Mock

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.metrics.exporter import MetricsExporter
from tests.support.alerts import LAST_MESSAGE, OUTAGE, SECOND, alert_rules, is_increasing, series_name
from tests.support.prometheus import STEP, screens
from tests.support.trust.judge import CAUSES, MARGIN, OFTEN, Judge
from tests.support.trust.outage_stories import PagingStory
from tests.support.trust.stories import EPOCH, LINK_FAULTS, WARM_UP

ENDING = 17 * 60
"""How many seconds each ending lasts. The slowest alert waits for 15 minutes."""
MAX_AGE = 120
"""After this many seconds without traffic or scrapes, the panels must have stopped showing their values."""
MAX_DELAY = 240
"""After this many seconds without traffic or scrapes, an alert must have said so."""
MAX_NONE_READY = 240
"""After this many seconds without a ready node, a critical alert must be firing."""
MAX_NO_METASTORE = 360
"""After the only metastore has been down or crash-looping for this many seconds, a critical alert must be firing."""
MAX_OUTAGE = 420
"""The same for any other node that stays down, or role that is out of service. It allows for one scrape per minute."""
LATE_START = 100
"""How many seconds into an outage of the metastore we start a second exporter."""

ALERT_CAUSES = {
    "ChitchatSplit": CAUSES["split"],
    "ChitchatMemberDead": CAUSES["unreachable"],
    "ChitchatMemberStaysDead": CAUSES["unreachable"],
    "ChitchatNotReady": CAUSES["not-ready"],
    "ChitchatFlapping": CAUSES["paused"],
    "ChitchatRestarting": CAUSES["restarted"] | CAUSES["removed"],
    "ChitchatSameName": CAUSES["same-name"],
    "ChitchatSlow": CAUSES["slow"],
    "ChitchatNotRead": CAUSES["lossy"],
    "ChitchatBehind": CAUSES["behind"],
}
"""The faults that each alert counts as reporting."""


def mistakes(simulation, view, capture):
    story = simulation.story
    end = story.end - WARM_UP
    interval = 60 if story.seed % 3 == 0 else 15  # Prometheus's default, and the most common setting
    scrapes = dict(_scrapes(capture, range(interval, end + ENDING + 1, interval)))
    in_story = {second: scrape for second, scrape in scrapes.items() if second <= end}
    later = [second for second in scrapes if second > end]

    def watch(ending, seconds):
        return screens(capture.parent, _series(in_story | ending), seconds)

    continued = {second: _extrapolated(in_story, end, second) for second in later}
    seen = watch(continued, [*range(STEP, end, STEP), *range(end, end + ENDING, 5 * STEP)])
    yield from _false_alarms(story, seen)
    yield from _missed_faults(Judge(simulation, view, []), seen)
    yield from _wrong_member_counts(story, view, seen)
    yield from _missed_pages("no node is ready", _times_without_ready_node(simulation), MAX_NONE_READY, seen)
    yield from _missed_pages("no metastore", _metastore_outages(story), MAX_NO_METASTORE, seen)
    yield from _pages_missed_by_late_exporter(story, capture, interval)
    yield from _needless_pages(story, view, seen)
    if isinstance(story, PagingStory):
        yield from _wrong_pages(story, view, seen, "one exporter")
        yield from _wrong_pages(story, view, _screens_with_restart(story, capture, in_story), "a restarted exporter")

    checks = [end + MAX_AGE, end + MAX_DELAY, end + ENDING]
    yield from _stale_values("ChitchatSilent", *watch(scrapes, checks).values())
    yield from _stale_values("ChitchatExporterGone", *watch({second: {} for second in later}, checks).values())


def alerts_over_time(capture, end):
    """Return the firing alerts at each scrape. After the second ``end``, everything stays as it was."""
    scrapes = dict(_scrapes(capture, range(STEP, end + 1, STEP)))
    last = max(scrapes)
    scrapes |= {second: _extrapolated(scrapes, last, second) for second in range(last + STEP, last + ENDING, STEP)}
    return {second: screen.alerts for second, screen in screens(capture.parent, _series(scrapes), scrapes, {}).items()}


def pages_over_time(capture, story):
    """Return the critical alerts at each scrape, if the ``exporters`` of a story take turns watching a capture."""
    seconds = range(STEP, story.end - WARM_UP, STEP)
    scrapes = {second: {} for second in seconds}
    for started, stopped, instance in story.exporters:
        scrapes.update(
            _scrapes(capture, [second for second in seconds if started < second <= stopped], started, instance)
        )
    seen = screens(capture.parent, _series(scrapes), seconds, {})
    return {second: _critical_alerts(screen) for second, screen in seen.items()}


# --- what Prometheus stores ---


def _scrapes(capture, seconds, started=0, instance="host-1"):
    """Yield each of these seconds of a capture, with the value of every series at that time.

    The exporter doesn't see the messages from before the second at which it ``started``.
    """
    exporter, start = MetricsExporter(Mock(), Counters(), print), EPOCH + WARM_UP
    waiting = deque(message for message in read_messages(capture) if message.nanoseconds >= (start + started) * SECOND)
    for second in seconds:
        now = (start + second) * SECOND
        while waiting and waiting[0].nanoseconds <= now:
            exporter.take(waiting.popleft())
        scrape = {}
        for family in exporter._current_families(0, now):
            for sample in family.samples:
                offset = start if sample.name == LAST_MESSAGE else 0
                scrape[series_name(sample, instance)] = sample.value - offset
        yield second, scrape


def _extrapolated(scrapes, end, second):
    """Return a scrape after the ``end``, in which gauges have kept their values and counters have kept their rates."""
    scrape = dict(scrapes[end])
    for name in filter(is_increasing, scrape):
        rate = (scrape[name] - scrapes[end - 60].get(name, 0)) / 60
        if name.startswith(LAST_MESSAGE):
            rate = 1
        scrape[name] += rate * (second - end)
    for name in scrape:
        if name.startswith(OUTAGE) and scrape[name] > scrapes[end - 60].get(name, 0):
            scrape[name] += second - end
    return scrape


def _screens_with_restart(story, capture, scrapes):
    """Return the screens if the exporter is down for 30 s, either once a page is due or early in a rollout."""
    stopped = round(story.outage_start + MAX_OUTAGE - WARM_UP) if story.outage_start else LATE_START
    started = stopped + 30
    before = {second: scrape if second <= stopped else {} for second, scrape in scrapes.items()}
    after = dict(_scrapes(capture, [second for second in scrapes if second > started], started))
    return screens(capture.parent, _series(before | after), range(STEP, story.end - WARM_UP, STEP))


def _series(scrapes):
    """Convert scrapes to promtool's notation. Prometheus marks a series as stale when it's missing from a scrape."""
    steps = [scrapes.get(second) for second in range(0, max(scrapes) + 1, STEP)]
    return {
        name: " ".join("_" if scrape is None else str(scrape.get(name, "stale")) for scrape in steps)
        for name in set().union(*scrapes.values())
    }


# --- the rules ---


def _false_alarms(story, seen):
    """Until the first fault or scale-down, no alert may fire and no panel may be red."""
    incidents = [*story.faults, *(work for work in story.routine if work.kind == "scale-down")]
    first_seen = {}
    for second, screen in seen.items():
        if any(incident.spans[0][0] <= WARM_UP + second for incident in incidents):
            break
        for alert in screen.alerts:
            if alert == "ChitchatRestarting" and _looks_like_crash_loop(story, WARM_UP + second):
                continue
            first_seen.setdefault(("false alert", alert), second)
        for stat in screen.stats:
            if stat.color == "red":
                first_seen.setdefault(("red when healthy", stat.title), second)
    for (check, name), second in first_seen.items():
        yield check, f"{name} at {second} s"


def _looks_like_crash_loop(story, time):
    """Gossip doesn't show why a node exits, so the manual says that three rollouts in a row fire an alert."""
    return any(sum(pod.until <= time for pod in machine.pods) >= OFTEN for machine in story.machines)


def _missed_faults(judge, seen):
    """A lasting fault must fire one of its alerts, and show in the Problems panel."""
    for fault in judge.story.faults:
        if not _is_lasting(fault, judge.story) or not judge.is_obvious(fault) or judge.is_hidden(fault):
            continue
        afterward = [screen for second, screen in seen.items() if WARM_UP + second > fault.spans[0][0]]
        alerts = {alert for screen in afterward for alert in screen.alerts}
        if not any(fault.kind in ALERT_CAUSES.get(alert, ()) for alert in alerts):
            yield "missed alert", f"{fault}, which only fired {sorted(alerts)}"
        colors = {stat.color for screen in afterward for stat in screen.stats if stat.title == "Problems"}
        if colors.isdisjoint({"red", "orange"}):
            yield "green despite a fault", str(fault)


def _is_lasting(fault, story):
    since, until = fault.spans[-1]
    if until >= story.end:
        return story.end - since >= 60
    return fault.kind not in LINK_FAULTS and until - since >= 195  # alerts about links wait for up to ten minutes


def _critical_alerts(screen):
    """Return the alerts on a screen that page whoever is on call."""
    return screen.alerts & {rule["alert"] for rule in alert_rules() if rule["labels"]["severity"] == "critical"}


def _missed_pages(what, outages, max_delay, seen):
    """From ``max_delay`` seconds into each outage until its end, a critical alert must be firing."""
    for since, until in outages:
        due = [second for second in seen if since + max_delay <= WARM_UP + second < until]
        quiet = [second for second in due if not _critical_alerts(seen[second])]
        if quiet:
            yield "missed page", f"{what} since {since - WARM_UP:.0f} s, but no page at {quiet[0]} to {quiet[-1]} s"


def _pages_missed_by_late_exporter(story, capture, interval):
    """An exporter that starts during an outage has missed the changes to NOT_READY, but it must still page."""
    end = story.end - WARM_UP
    for since, until in _metastore_outages(story):
        start = since + LATE_START
        if start + MAX_NO_METASTORE >= until:
            continue
        started = round(start - WARM_UP)
        seconds = [second for second in range(interval, end + 1, interval) if second > started]
        series = _series(dict(_scrapes(capture, seconds, started)))
        seen = screens(capture.parent, series, range(seconds[0], end, STEP))
        yield from _missed_pages("a new exporter has seen no metastore", [(start, until)], MAX_NO_METASTORE, seen)


def _wrong_pages(story, view, seen, exporter):
    """A lasting outage must page until the story ends, and a rollout must never page."""
    affected = [machine for incident in (*story.faults, *story.routine) for machine in incident.machines]
    loses_own_node = all(machine in affected for machine in view.machines)
    if story.outage_start:
        if not loses_own_node:  # otherwise, the exporter only gets glimpses of the cluster
            yield from _missed_pages(f"{exporter}: outage", [(story.outage_start, story.end)], MAX_OUTAGE, seen)
        return
    in_story = [screen for second, screen in seen.items() if WARM_UP + second < story.end]
    for alert in sorted(set().union(*map(_critical_alerts, in_story))):
        if not (loses_own_node and alert == "ChitchatSilent"):
            yield "needless page", f"{exporter}: {alert}"


def _needless_pages(story, view, seen):
    """A searcher that keeps crashing must not page while the rest of the cluster works."""
    if story.routine or [fault.kind for fault in story.faults] != ["crash-loop"]:
        return
    (victim,) = story.faults[0].machines
    if victim.role != "searcher" or view.machines == [victim]:  # an exporter on its host stops seeing the cluster
        return
    in_story = [screen for second, screen in seen.items() if WARM_UP + second < story.end]
    for alert in sorted(set().union(*map(_critical_alerts, in_story))):
        yield "needless page", alert


def _times_without_ready_node(simulation):
    """Yield the start and end of each period in which no node of a Quickwit cluster was READY."""
    story = simulation.story
    if story.platform == "plain":
        return
    ready = [
        span
        for machine in story.machines
        for span in simulation.times_when(machine, lambda view: view["readiness"] == "READY")
    ]
    last_ready = WARM_UP
    for since, until in [*sorted(ready), (story.end, story.end)]:
        if since > last_ready:
            yield last_ready, since
        last_ready = max(last_ready, until)


def _metastore_outages(story):
    """Yield the start and end of each period in which Quickwit's only metastore was down or crash-looping."""
    metastores = [machine for machine in story.machines if machine.role == "metastore"]
    if story.platform == "plain" or len(metastores) != 1:
        return
    for fault in story.faults:
        if fault.kind in ("crash", "crash-loop") and metastores[0] in fault.machines:
            (since, _), (_, until) = fault.spans[0], fault.spans[-1]
            yield since, min(until, story.end)


def _wrong_member_counts(story, view, seen):
    """ChitchatMembersLost must fire if over 30% of the nodes are gone at the end, and not if they never were."""
    if any(fault.directions or fault.kind == "pause" for fault in story.faults):
        return  # a node that is cut off or stalled is still running, but may look lost
    if not any(machine.pod_at(story.end) for machine in view.machines):
        return
    sizes = [sum(bool(machine.pod_at(time)) for machine in story.machines) for time in range(WARM_UP, story.end)]
    has_fired = any("ChitchatMembersLost" in screen.alerts for screen in seen.values())
    if has_fired and min(sizes) >= 0.7 * max(sizes):
        yield "false alert", f"ChitchatMembersLost with {min(sizes)} to {max(sizes)} nodes"
    initial, final = min(sizes[:60]), max(sizes[-MARGIN:])  # the first scrape may take a minute
    if not has_fired and final < 0.7 * initial:
        yield "missed alert", f"ChitchatMembersLost with {final} of {initial} nodes"


def _stale_values(expected_alert, soon, later, last):
    """Without traffic or scrapes, no panel may be green or keep its value, and no old alert may keep firing."""
    for stat in dict.fromkeys([*soon.stats, *last.stats]):
        if stat.color == "green" or (stat.value is not None and stat.title != "Last message"):
            yield "old value shown", f"{stat} despite {expected_alert}"
    if expected_alert not in later.alerts & last.alerts:
        yield "silence not reported", expected_alert
    for alert in sorted(last.alerts - {expected_alert, "ChitchatMembersLost"}):
        yield "old alert", f"{alert} despite {expected_alert}"
