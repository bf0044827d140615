# SPDX-License-Identifier: GPL-2.0-or-later
"""The dashboard, the alerts and the page: they speak of metrics that there are, and say what they mean."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from scapy_chitchat.capture import Counters
from scapy_chitchat.metrics.definitions import TABLE
from scapy_chitchat.metrics.families import families, written
from scapy_chitchat.metrics.tally import Tally
from tests.support import ROOT
from tests.support.alerts import ALERTS_FILE, PROMTOOL, alert_rules, needs_promtool
from tests.support.captures import STORY_PCAP

DASHBOARD: dict[str, Any] = json.loads((ROOT / "dashboards" / "chitchat.json").read_text("utf-8"))
PAGE = (ROOT / "docs" / "monitoring.md").read_text("utf-8")


def expressions() -> Iterator[tuple[str, str]]:
    """All queries, each with the name of what asks it."""
    for panel in DASHBOARD["panels"]:
        for target in panel["targets"]:
            yield panel["title"], target["expr"]
    for each in DASHBOARD["templating"]["list"]:
        if each["type"] == "query":
            yield each["name"], each["query"]["query"]
    for rule in alert_rules():
        yield rule["alert"], rule["expr"]


def unknown_in(expression: str) -> set[str]:
    """What an expression names that the exporter does not tell: metrics, and labels of the metric before them."""
    wrong = set()
    for name, selector in re.findall(r"(chitchat_\w+)(\{[^}]*\})?", expression):
        base = re.sub(r"_(bucket|count|sum)$", "", name) if "propagation" in name else name
        if base not in TABLE:
            wrong.add(name)
            continue
        known = {*TABLE[base].labels, "job", "instance"}
        wrong |= {each for each in re.findall(r"(\w+)\s*(?:=~|!~|!=|=)", selector) if each not in known}
    return wrong


@pytest.mark.parametrize(("name", "expression"), list(expressions()))
def test_queries_only_use_metrics_and_labels_that_exist(name: str, expression: str) -> None:
    assert "chitchat_" in expression
    assert not unknown_in(expression)


def test_sums_of_counters_are_grouped_by_instance() -> None:
    sums = [
        found for _, each in expressions() for found in re.findall(r"sum (?:by \((.*?)\) )?\((?:rate|increase)", each)
    ]
    assert len(sums) > 15
    assert all("instance" in labels for labels in sums)


def test_unknown_names_detects_a_wrong_metric_or_label() -> None:
    assert unknown_in('rate(chitchat_nothing_total{type="Syn"}[5m])') == {"chitchat_nothing_total"}
    assert unknown_in('chitchat_members{status="dead",cluster=~"a"}') == {"status"}


def test_every_metric_is_on_the_dashboard() -> None:
    asked = " ".join(expression for _, expression in expressions())
    assert not {name for name in TABLE if not re.search(rf"{name}(_bucket)?\b", asked)}


def test_every_panel_has_a_description_and_no_panels_overlap() -> None:
    taken: set[tuple[int, int]] = set()
    for panel in DASHBOARD["panels"]:
        assert panel["description"].endswith("."), panel["title"]
        assert panel["datasource"] == {"type": "prometheus", "uid": "${datasource}"}
        place = panel["gridPos"]
        cells = {
            (x, y)
            for x in range(place["x"], place["x"] + place["w"])
            for y in range(place["y"], place["y"] + place["h"])
        }
        assert not cells & taken, panel["title"]
        assert place["x"] + place["w"] <= 24
        taken |= cells
    assert len({panel["id"] for panel in DASHBOARD["panels"]}) == len(DASHBOARD["panels"])
    assert [each["name"] for each in DASHBOARD["templating"]["list"]] == ["datasource", "job", "instance", "cluster"]


def test_every_alert_has_a_severity_and_a_summary() -> None:
    alerts = alert_rules()
    assert len({rule["alert"] for rule in alerts}) == len(alerts) > 10
    for rule in alerts:
        assert rule["labels"]["severity"] in ("info", "warning", "critical")
        said = rule["annotations"]["summary"]
        assert said.endswith("."), rule["alert"]
        assert re.search(r"[:,;]", said), rule["alert"]


@needs_promtool
def test_promtool_accepts_the_alert_rules() -> None:
    done = subprocess.run([PROMTOOL, "check", "rules", ALERTS_FILE], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def check_alert(folder: Path, name: str, series: dict[str, str], firing: dict[str, list[str]]) -> None:
    """Have promtool check when an alert fires.

    ``series`` are the samples of each metric, one per minute, in promtool's notation. ``firing`` has the summaries of
    the alert at some times.
    """
    (rule,) = (rule for rule in alert_rules() if rule["alert"] == name)
    case = {
        "interval": "1m",
        "input_series": [{"series": metric, "values": values} for metric, values in series.items()],
        "alert_rule_test": [
            {
                "eval_time": at,
                "alertname": name,
                "exp_alerts": [
                    {"exp_labels": {**rule["labels"], "cluster": "prod"}, "exp_annotations": {"summary": summary}}
                    for summary in summaries
                ],
            }
            for at, summaries in firing.items()
        ],
    }
    path = folder / "alerts_test.yml"
    path.write_text(yaml.safe_dump({"rule_files": [str(ALERTS_FILE)], "evaluation_interval": "1m", "tests": [case]}))
    done = subprocess.run([PROMTOOL, "test", "rules", path], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@needs_promtool
def test_digest_near_limit_alert_fires_early_and_outlasts_the_traffic(tmp_path: Path) -> None:
    size, limit = 'chitchat_digest_bytes{cluster="prod",instance="a"}', 'chitchat_digest_limit_bytes{instance="a"}'
    summary = next(rule for rule in alert_rules() if rule["alert"] == "ChitchatDigestNearLimit")["annotations"][
        "summary"
    ]
    large = re.sub(r"{{.*?}}", "prod", summary.replace("{{ $value }}", "60000"))
    name = "ChitchatDigestNearLimit"
    check_alert(tmp_path, name, {size: "30000x90 58000x30", limit: "65507x120"}, {"1h": [], "2h": []})
    # ten minutes of 30,000 bytes, two of 60,000, and then no member sends a Syn
    grown = {size: "30000x9 60000x1 0x100", limit: "65507x120"}
    check_alert(tmp_path, name, grown, {"9m": [], "10m": [large], "60m": [large], "90m": []})


@needs_promtool
def test_promtool_accepts_the_metrics() -> None:
    _, text = written(families(Tally(), Counters(), 0, 0, per_node=True))
    told = example()
    for each in (text.decode(), told):
        done = subprocess.run([PROMTOOL, "check", "metrics"], input=each, capture_output=True, text=True, check=False)
        assert (done.returncode, done.stdout + done.stderr) == (0, "")


def example() -> str:
    """What the page's command prints."""
    command = [sys.executable, str(ROOT / "examples" / "metrics_of_a_capture.py"), str(STORY_PCAP)]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


# --- the page ---


def test_monitoring_page_only_mentions_metrics_and_alerts_that_exist() -> None:
    assert not unknown_in(PAGE)
    assert set(re.findall(r"`(Chitchat\w+)`", PAGE)) <= {rule["alert"] for rule in alert_rules()}


@pytest.mark.long
def test_monitoring_page_shows_the_real_output_of_the_example_script() -> None:
    (shown,) = re.findall(r"```\n\$ python examples/metrics_of_a_capture.py.*?\n(.*?)```", PAGE, re.DOTALL)
    lines = set(shown.splitlines()) - {"…"}
    assert lines
    assert lines <= set(example().splitlines())


def test_example_prometheus_configuration_loads_the_alerts() -> None:
    path = ROOT / "examples" / "deploy" / "prometheus.yml"
    (rule_file,) = yaml.safe_load(path.read_text("utf-8"))["rule_files"]
    assert (path.parent / rule_file).samefile(ALERTS_FILE)


def test_monitoring_page_links_to_every_file_in_dashboards() -> None:
    named = set(re.findall(r"\.\./dashboards/([\w.]+)", PAGE))
    assert named == {path.name for path in Path(ROOT / "dashboards").iterdir()}
