# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the commands in the Compose, Kubernetes and systemd files in examples/deploy, without running them."""

import configparser

import pytest
import yaml

from tests.support import ROOT
from tests.support.commands import output_of

DEPLOY = ROOT / "examples" / "deploy"


def commands_in_yaml(value):
    """Yield the words of every ``command``, at any depth of a parsed document."""
    if isinstance(value, list):
        for item in value:
            yield from commands_in_yaml(item)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key == "command":
                yield item.split() if isinstance(item, str) else item
            else:
                yield from commands_in_yaml(item)


@pytest.fixture(scope="module")
def commands():
    documents = [list(yaml.safe_load_all(path.read_text("utf-8"))) for path in DEPLOY.glob("*.yaml")]
    unit = configparser.ConfigParser()
    unit.read(DEPLOY / "chitchat-metrics.service")
    _folder, _, service_command = unit["Service"]["ExecStart"].rpartition("/")
    return [*commands_in_yaml(documents), service_command.split()]


def test_deployment_examples_only_run_scapy_chitchat_and_dask(commands):
    assert len(commands) == 8
    others = {(program, subcommand) for program, subcommand, *_ in commands if program != "scapy-chitchat"}
    assert others == {("dask", "scheduler"), ("dask", "worker")}


def test_every_argument_is_a_string(commands):
    """YAML parses an unquoted port as a number, which Kubernetes rejects."""
    assert [word for command in commands for word in command if not isinstance(word, str)] == []


def test_deployment_examples_only_use_options_that_exist(commands):
    for program, subcommand, *arguments in commands:
        if program == "scapy-chitchat":
            help_text = output_of(subcommand, "--help")
            assert [word for word in arguments if word.startswith("-") and word not in help_text] == []


def test_exporter_daemonset_uses_the_clusters_dns():
    manifest = yaml.safe_load((DEPLOY / "metrics-kubernetes.yaml").read_text("utf-8"))
    assert manifest["spec"]["template"]["spec"]["dnsPolicy"] == "ClusterFirstWithHostNet"


def test_exporter_unit_waits_for_the_network_and_keeps_retrying():
    unit = configparser.ConfigParser()
    unit.read(DEPLOY / "chitchat-metrics.service")
    assert unit["Unit"]["Wants"] == unit["Unit"]["After"] == "network-online.target"
    assert unit["Service"].getint("RestartSec") > 2  # systemd gives up after five starts in ten seconds
