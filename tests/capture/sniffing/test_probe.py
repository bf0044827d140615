# SPDX-License-Identifier: GPL-2.0-or-later
"""``--probe`` with real nodes that were NOT_READY before the capture, and a real Prometheus behind the exporter."""

from __future__ import annotations

import json
import re
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path
from shutil import which

import pytest

from tests.support.alerts import ALERTS_FILE, PROMTOOL, needs_promtool
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.lab import Lab
from tests.support.peers import running_nodes
from tests.support.waiting import wait_until, wait_until_contains, wait_until_equal

pytestmark = pytest.mark.long
PROBE = "--probe 127.0.0.1:7280"


@pytest.fixture
def nodes(lab: Lab, peer):
    """Three nodes on the loopback of the host, of which two are NOT_READY. All know that already."""
    states = {"metastore-0": "READY", "indexer-0": "NOT_READY", "searcher-0": "NOT_READY"}
    common = {"version": "0.13", "cluster_id": "prod", "seeds": ["127.0.0.1:7280"], "interval": 200}
    configs = [
        {**common, "node_id": name, "listen": f"127.0.0.{number}:7280", "keys": {"readiness": state}}
        for number, (name, state) in enumerate(states.items(), 1)
    ]
    with running_nodes(*configs, command_prefix=lab.host) as started:
        for name in states:
            wait_until_equal(lambda: sum(each["max_version"] for each in started.members_known_to(name).values()), 3)  # noqa: B023
        yield started


def test_diagnose_needs_probe_to_see_readiness_set_before_the_capture(lab: Lab, nodes) -> None:
    silent = lab.start("diagnose", "-i lo --seconds 8")
    assert silent.process.wait(60) == 0
    assert re.search(r"No problem found.*\n.*3 nodes.*readiness is unknown(.|\n)*--probe", silent.output)
    assert set(map(tuple, lab.saved_fields("udp.srcport"))) == {("7280",)}, "it has sent something"
    asking = lab.start("diagnose", f"-i lo --seconds 15 {PROBE}")
    assert asking.process.wait(60) == 3
    assert "sent the keys of 3 nodes" in asking.output
    assert "indexer-0 and searcher-0 are gossiping but have been NOT_READY" in asking.output
    assert "since before the capture" in " ".join(asking.output.split())


def test_watch_with_probe_shows_nodes_that_are_not_ready(lab: Lab, nodes) -> None:
    view = lab.start("watch", f"-i lo {PROBE}")
    wait_until_contains(lambda: view.output, "have been NOT_READY")
    view.stop()


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("diagnose a.pcap --probe 127.0.0.1", "--probe needs -i"),
        ("sniff -i lo --probe 127.0.0.1", "--probe needs --metrics"),
        ("diagnose -i lo --allow-remote", "--allow-remote needs --probe"),
    ],
)
def test_probe_option_without_the_option_it_needs_exits_2(words: str, said: str, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("a.pcap").symlink_to(THREE_NODES_PCAP)
    done = run(*words.split())
    assert (done.returncode, said in done.stderr) == (2, True), done.stderr


@pytest.mark.parametrize("command", ["diagnose", "watch", "sniff --metrics 9117"])
def test_probe_of_another_machine_needs_allow_remote(lab: Lab, command: str) -> None:
    refused = lab.start(command, "-i e1 --probe 10.9.1.2:7280", wait=False)
    assert refused.process.wait(60) == 2
    assert "--allow-remote" in refused.output


@needs_promtool
def test_prometheus_keeps_the_alert_firing_while_the_exporter_is_gone(lab: Lab, nodes, tmp_path: Path) -> None:
    # the alerts as they are, with a second for each minute that they wait
    (tmp_path / "alerts.yml").write_text(re.sub(r"( for: \d+)m", r"\1s", ALERTS_FILE.read_text("utf-8")))
    target = {"targets": ["127.0.0.1:9117"], "labels": {"cluster": "eu-west"}}
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": ["alerts.yml"],
        "scrape_configs": [{"job_name": "chitchat", "static_configs": [target]}],
    }
    (tmp_path / "prometheus.yml").write_text(json.dumps(config))

    def query(expression: str) -> list[dict[str, str]]:
        command = [*lab.host, PROMTOOL, "query", "instant", "-o", "json", "http://127.0.0.1:9090", expression]
        return [each["metric"] for each in json.loads(subprocess.run(command, capture_output=True).stdout or "[]")]

    def wait_for_alerts(expected: set[str]) -> None:
        wait_until_equal(lambda: {each["alertname"] for each in query('ALERTS{alertstate="firing"}')}, expected, 90)

    exporter = lab.start("sniff", f"-i lo --metrics 9117 {PROBE}")
    server = [*lab.host, Path(which(PROMTOOL)).with_name("prometheus"), "--web.listen-address=127.0.0.1:9090"]
    with ExitStack() as stack:
        server += ["--config.file=prometheus.yml", "--storage.tsdb.path=data"]
        stack.callback(stack.enter_context(subprocess.Popen(server, cwd=tmp_path, stderr=subprocess.DEVNULL)).kill)
        wait_for_alerts({"ChitchatNotReady"})
        (alert,) = query("ALERTS")
        assert (alert["cluster"], alert["exported_cluster"]) == ("eu-west", "prod")
        exporter.stop(signal.SIGKILL)
        wait_for_alerts({"ChitchatNotReady", "ChitchatExporterGone"})
        lab.start("sniff", f"-i lo --metrics 9117 {PROBE}")
        wait_until(lambda: query('chitchat_problems{kind="not-ready"} > 0'), timeout=90)
        wait_for_alerts({"ChitchatNotReady"})
