# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out which alerts in dashboards/alerts.yml would fire for a captured cluster.

The exporter's own code computes the metrics once per second of the capture, and promtool evaluates the alert rules on
them. Our captures are short, while many alerts wait for several minutes, so each second is stretched into a scrape
interval of 30 seconds. Counters are multiplied by the same factor to keep their rates. After the capture ends, gauges
keep their last value and counters keep their last rate. The length of an outage is stretched too, and keeps growing
if the outage hasn't ended.
"""

import json
import math
import os
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Any

import yaml
from prometheus_client.metrics_core import Metric as Family
from prometheus_client.samples import Sample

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
"""How many seconds pass for Prometheus during one second of a capture."""

LAST_MESSAGE = "chitchat_last_message_timestamp_seconds"
OUTAGE = "chitchat_longest_outage_seconds"
MISSING = math.nan
STALE = math.inf
"""Stands for the marker that Prometheus stores when a series disappears."""

Series = dict[str, list[float]]
"""One value per scrape for each time series, by a name such as ``chitchat_members{state='dead'}``."""


@cache
def all_rules() -> list[dict[str, Any]]:
    """Return the alerts and the recording rules."""
    return [rule for group in yaml.safe_load(ALERTS_FILE.read_text("utf-8"))["groups"] for rule in group["rules"]]


def alert_rules() -> list[dict[str, Any]]:
    return [rule for rule in all_rules() if "alert" in rule]


def scrape_capture(captured: Iterable[CapturedMessage], dropped: int = 0) -> Iterator[list[Family]]:
    """Yield the metrics after each second of a capture. ``dropped`` simulates that many kernel drops per second."""
    sightings, tally = Sightings(live=True), Tally()
    next_scrape = total_dropped = 0
    for sighting in captured:
        next_scrape = next_scrape or sighting.nanoseconds + SECOND
        while sighting.nanoseconds >= next_scrape:
            for message in sightings.release(next_scrape):
                tally.take(message)
            total_dropped += dropped
            yield families(tally, Counters(), total_dropped, next_scrape, per_node=True)
            next_scrape += SECOND
        for message in sightings.take(sighting):
            tally.take(message)


def to_time_series(scraped: Iterable[list[Family]], instance: str = "host-1", minutes: int = 0) -> Series:
    """Return what Prometheus would store, on a clock that starts at 0. The series last for at least ``minutes``."""
    series: defaultdict[str, list[float]] = defaultdict(list)
    first_message_time = 0.0
    for scrape_number, scrape in enumerate(scraped):
        for family in scrape:
            for sample in family.samples:
                value = sample.value
                if sample.name == LAST_MESSAGE and value:
                    first_message_time = first_message_time or value
                    value = 1 + (value - first_message_time) * SCRAPE_INTERVAL  # 0 would mean "never"
                elif family.type in ("counter", "histogram") or sample.name == OUTAGE:
                    value *= SCRAPE_INTERVAL
                values = series[series_name(sample, instance)]
                values += [MISSING] * (scrape_number - len(values))
                values.append(value)

    scrapes = max(map(len, series.values()))
    for name, values in series.items():
        if len(values) == scrapes:  # a series that has disappeared doesn't come back
            _extrapolate(name, values, length=minutes * 60 // SCRAPE_INTERVAL)
    return series


def series_name(sample: Sample, instance: str) -> str:
    labels = {**sample.labels, "instance": instance, "job": "chitchat"}
    selector = ",".join(f"{name}={value!r}" for name, value in sorted(labels.items()))
    return f"{sample.name}{{{selector}}}"


def is_increasing(name: str) -> bool:
    return name.partition("{")[0].endswith(("_total", "_bucket", "_count", "_sum", LAST_MESSAGE))


def _extrapolate(name: str, values: list[float], length: int) -> None:
    """Extend a series. One that only increases continues at the average rate of its last three intervals."""
    step = (values[-1] - values[-4]) / 3 if is_increasing(name) and len(values) > 3 else 0
    if name.startswith(OUTAGE) and len(values) > 1 and values[-1] > values[-2]:
        step = SCRAPE_INTERVAL
    values += [values[-1] + step * number for number in range(1, length - len(values) + 1)]


def last_minute(stored: Series) -> int:
    """Return the last minute at which ``firing_alerts`` looks for alerts."""
    return max(map(len, stored.values())) * SCRAPE_INTERVAL // 60 - 1


def firing_alerts(folder: Path, stored: Series) -> dict[str, list[str]]:
    """Return the name of each alert that ever fires, with the times at which it does, such as "7m".

    promtool can only check expectations, so we tell it to expect no alerts at all and read its complaints.
    """
    expressions = " ".join(rule["expr"] for rule in all_rules())
    used_series = {name: values for name, values in stored.items() if name.partition("{")[0] in expressions}
    test = {
        "interval": f"{SCRAPE_INTERVAL}s",
        "input_series": [
            {"series": name, "values": " ".join(map(_in_promtool_notation, values))}
            for name, values in used_series.items()
        ],
        "alert_rule_test": [
            {"eval_time": f"{minute}m", "alertname": rule["alert"], "exp_alerts": []}
            for minute in range(1, last_minute(stored) + 1)
            for rule in alert_rules()
        ],
    }
    result = run_rule_test(folder, test)
    output = result.stdout + result.stderr
    times_by_alert: defaultdict[str, list[str]] = defaultdict(list)
    for name, time in re.findall(r"alertname: ?(\w+), time: ?(\w+)", output):
        times_by_alert[name].append(time)
    assert times_by_alert or result.returncode == 0, output
    return times_by_alert


def _in_promtool_notation(value: float) -> str:
    if math.isnan(value):
        return "_"
    return "stale" if value == STALE else f"{value:.6f}"


def run_rule_test(folder: Path, test: dict[str, Any]) -> subprocess.CompletedProcess[str]:
    """Run ``promtool test rules`` on one test group, evaluating the rules once per interval of its input."""
    path = folder / "alerts_test.yml"
    contents = {"rule_files": [str(ALERTS_FILE)], "evaluation_interval": test["interval"], "tests": [test]}
    path.write_text(json.dumps(contents))  # JSON is valid YAML, and much faster to write
    env = os.environ | {"GOGC": "800"}  # by default, promtool spends much of its time collecting garbage
    return subprocess.run([PROMTOOL, "test", "rules", path], env=env, capture_output=True, text=True, check=False)
