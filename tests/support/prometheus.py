# SPDX-License-Identifier: GPL-2.0-or-later
"""Shows what an operator would see: the alerts that are firing, and the values and colors of the stat panels.

Unlike in alerts.py, time isn't stretched. promtool runs the queries, and this module imitates Grafana's part.
"""

import json
import re
from collections import defaultdict
from math import inf
from typing import NamedTuple

from tests.support import ROOT
from tests.support.alerts import all_rules, run_rule_test

DASHBOARD = json.loads((ROOT / "dashboards" / "chitchat.json").read_text("utf-8"))
STAT_PANELS = {panel["title"]: panel for panel in DASHBOARD["panels"] if panel["type"] == "stat"}

STEP = 15
"""The seconds between two values of a series, and between two evaluations of the alert rules."""

_FIRING = 'ALERTS{alertstate="firing"}'


class Stat(NamedTuple):
    """One value in a stat panel. The value is None if the panel doesn't show a number."""

    title: str
    value: float | None
    color: str


class Screen(NamedTuple):
    """What the operator sees at one moment."""

    alerts: set[str]
    stats: list[Stat]


def screens(folder, series, seconds, panels=STAT_PANELS) -> dict[int, Screen]:
    """Return the screen at each of these ``seconds``. The values in ``series`` use promtool's notation."""
    queries = {title: _query(panel) for title, panel in panels.items()}
    results = _evaluate(folder, series, [_FIRING, *queries.values()], seconds)
    by_second = {}
    for second in seconds:
        stats = []
        for title, query in queries.items():
            values = [float(value) for value in re.findall(r"\} ([^,\s]+)", results[query, second])]
            stats += [_displayed(title, value) for value in values or [None]]
        by_second[second] = Screen(set(re.findall(r'alertname="(\w+)"', results[_FIRING, second])), stats)
    return by_second


def _query(panel):
    (target,) = panel["targets"]
    query = re.sub(r"\$(job|instance|cluster)", ".*", target["expr"])
    if target.get("instant") and not target.get("range"):
        return query
    return f"last_over_time(({query})[3h:{STEP}s])"  # Grafana shows the last value in the dashboard's time range


def _displayed(title, value):
    settings = STAT_PANELS[title]["fieldConfig"]["defaults"]
    for mapping in settings.get("mappings", []):
        if value is not None and (replacement := mapping["options"].get(f"{value:g}")):
            return Stat(title, None, replacement["color"])
    base, *steps = settings["thresholds"]["steps"]
    level = -inf if value is None else value  # "No data" has the base color
    reached = [base, *(step for step in steps if step["value"] <= level)]
    return Stat(title, value, reached[-1]["color"])


def _evaluate(folder, series, queries, seconds):
    """Return the result of each query at each second, as promtool prints it when it was told to expect nothing."""
    used = " ".join([*queries, *(rule["expr"] for rule in all_rules())])
    test = {
        "interval": f"{STEP}s",
        "input_series": [
            {"series": name, "values": values} for name, values in series.items() if name.partition("{")[0] in used
        ],
        "promql_expr_test": [{"expr": query, "eval_time": f"{second}s"} for query in queries for second in seconds],
    }
    result = run_rule_test(folder, test)
    output = result.stdout + result.stderr
    results = defaultdict(str)
    for query, time, samples in re.findall(r'expr: (".*"), time: (\w+),\s+exp: ?.*\s+got: ?(.*)', output):
        second = sum(int(count) * {"h": 3600, "m": 60, "s": 1}[unit] for count, unit in re.findall(r"(\d+)(\D)", time))
        results[json.loads(query), second] = samples
    assert results or result.returncode == 0, output
    assert "err:" not in output, output
    return results
