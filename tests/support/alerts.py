# SPDX-License-Identifier: GPL-2.0-or-later
"""Which alerts fire for a captured cluster.

The exporter's own code turns the capture into metrics, once for each second. Prometheus gets these as scrapes that are
half a minute apart: captures are short, and many alerts wait some minutes. So counters rise 30 times as much, which
keeps their rates. After the end of the capture, everything goes on as it was.
"""

from __future__ import annotations

import json
import math
import os
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import yaml
from prometheus_client.metrics_core import Metric as Family

from scapy_chitchat.capture import CapturedMessage, Counters
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.tally import Tally
from scapy_chitchat.sightings import Sightings
from tests.support import ROOT
from tests.support.programs import needs_programs

ALERTS_FILE = ROOT / "dashboards" / "alerts.yml"
PROMTOOL = os.environ.get("PROMTOOL", "promtool")
needs_promtool = needs_programs(PROMTOOL)

SECOND = 10**9
SCRAPE_INTERVAL = 30
"""Seconds of Prometheus for each second of a capture."""

LAST_MESSAGE = "chitchat_last_message_timestamp_seconds"
MISSING = float("nan")

Series = dict[str, list[float]]
"""The samples of each metric with its labels."""


def alert_rules() -> list[dict[str, Any]]:
    """The alerts."""
    return [rule for group in yaml.safe_load(ALERTS_FILE.read_text("utf-8"))["groups"] for rule in group["rules"]]


def scrape_capture(captured: Iterable[CapturedMessage], dropped: int = 0) -> Iterator[list[Family]]:
    """The metrics at each second of a capture. ``dropped``: frames that the kernel drops in each second."""
    sightings, tally, due, lost = Sightings(live=True), Tally(), 0, 0
    for sighting in captured:
        now = sighting.datagram.nanoseconds
        due = due or now + SECOND
        while now >= due:
            for message in sightings.release(due):
                tally.take(message)
            lost += dropped
            yield families(tally, Counters(), lost, due, per_node=True)
            due += SECOND
        for message in sightings.take(sighting):
            tally.take(message)


def to_time_series(scraped: Iterable[list[Family]], instance: str = "host-1", minutes: int = 0) -> Series:
    """What Prometheus stores of these scrapes; its clock begins at 0. ``minutes``: how long it goes on, at least."""
    found: defaultdict[str, list[float]] = defaultdict(list)
    first = 0.0
    for place, made in enumerate(scraped):
        for family in made:
            for each in family.samples:
                labels = {**each.labels, "instance": instance, "job": "chitchat"}
                name = f"{each.name}{{{','.join(f'{key}={value!r}' for key, value in sorted(labels.items()))}}}"
                value = each.value
                if each.name == LAST_MESSAGE and value:
                    first = first or value
                    value = 1 + (value - first) * SCRAPE_INTERVAL
                elif family.type in ("counter", "histogram"):
                    value *= SCRAPE_INTERVAL
                samples = found[name]
                samples += [MISSING] * (place - len(samples))
                samples.append(value)
    length = max(map(len, found.values()))
    for name, samples in found.items():
        rises = name.partition("{")[0].endswith(("_total", "_bucket", "_count", "_sum", LAST_MESSAGE))
        step = (samples[-1] - samples[-4]) / 3 if rises and length > 3 else 0
        if len(samples) == length:
            samples += [samples[-1] + step * more for more in range(1, minutes * 60 // SCRAPE_INTERVAL - length + 1)]
    return found


def firing_alerts(folder: Path, stored: Series) -> dict[str, list[str]]:
    """The alerts that promtool finds firing, and the minutes in which each does."""
    length = max(map(len, stored.values()))
    names = [rule["alert"] for rule in alert_rules()]
    case = {
        "interval": f"{SCRAPE_INTERVAL}s",
        "input_series": [
            {"series": name, "values": " ".join("_" if math.isnan(each) else f"{each:.6f}" for each in samples)}
            for name, samples in stored.items()
        ],
        "alert_rule_test": [
            {"eval_time": f"{minute}m", "alertname": name, "exp_alerts": []}
            for minute in range(1, length * SCRAPE_INTERVAL // 60)
            for name in names
        ],
    }
    path = folder / "alerts_test.yml"
    tests = {"rule_files": [str(ALERTS_FILE)], "evaluation_interval": f"{SCRAPE_INTERVAL}s", "tests": [case]}
    path.write_text(json.dumps(tests))
    done = subprocess.run([PROMTOOL, "test", "rules", path], capture_output=True, text=True, check=False)
    found: defaultdict[str, list[str]] = defaultdict(list)
    for name, minute in re.findall(r"alertname: ?(\w+), time: ?(\w+)", done.stdout + done.stderr):
        found[name].append(minute)
    assert found or done.returncode == 0, done.stdout + done.stderr
    return found
