# SPDX-License-Identifier: GPL-2.0-or-later
"""An overridden property of Target takes effect on the node and the probes, even if it only has a getter."""

import sys
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from scapy_chitchat import decode
from scapy_chitchat.fuzz import Campaign, Plan, Target, TargetDownError
from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.oracles import all_oracles
from scapy_chitchat.fuzz.workflows.reproduction import try_again
from tests.support.fuzzing import sample_finding
from tests.support.peers import free_port

pytestmark = pytest.mark.usefixtures("short_fuzzer_waits")


@pytest.fixture
def command(peer):
    return f"{peer} node --version 0.13 --node-id {{node_id}} --cluster-id c --interval 100 --listen {{listen}}"


def target_with(overrides, command, **options):
    kind = type("Subclass", (Target,), overrides)
    return closing(kind(("127.0.0.1", free_port()), command, "c", **options))


def constant(value):
    return property(lambda self: value)


def test_campaign_and_try_again_work_with_read_only_overrides(command, tmp_path):
    getters = {name: property(value.fget) for name, value in vars(Target).items() if isinstance(value, property)}
    with target_with(getters, command, oracles=all_oracles()) as target:
        campaign = Campaign(target, Plan(cases=20, strategies=("truncation",)), tmp_path)
        campaign.run()
        assert campaign.progress.cases == 20
        assert target.context.receiver.node_id == "target"
        list(try_again(target, sample_finding((b"",)), 1))


@pytest.mark.parametrize("override", [constant, lambda value: value], ids=["property", "class attribute"])
def test_overridden_command_and_name_are_used_to_start_the_node(command, override):
    with target_with({"command": override(command), "name": override("mine")}, "false") as target:
        target.start()
        assert [node.node_id for node in target.view.generations] == ["mine"]


def test_overridden_environment_is_merged_with_that_of_coverage(command, tmp_path):
    overrides = {"environment": constant({"MINE": "1"}), "backtraces": constant(False)}
    with target_with(overrides, f"sh -c 'env >{tmp_path}/env; exec {command}'") as target:
        Explorer(target, SimpleNamespace(environment={"PROFILE": "2"}), Corpus())
        target.start()
    variables = (tmp_path / "env").read_text().splitlines()
    assert {"MINE=1", "PROFILE=2", "RUST_BACKTRACE=0"} - set(variables) == set()


def test_overridden_check_and_start_timeout_apply_to_a_start(command):
    overrides = {"check": constant(f"{sys.executable} -c 1/0"), "start_timeout": constant(1.25)}
    with target_with(overrides, command) as target, pytest.raises(TargetDownError, match=r"check .* 1\.25 s"):
        target.start()


def test_overridden_patience_applies_to_probes(monkeypatch):
    waits = []
    with target_with({"patience": constant(30.0)}, "") as target:
        monkeypatch.setattr(target.prober, "ask", lambda patience: waits.append(patience) or b"")
        target.ask_all()
        target.failure()
    assert waits == [30.0, 30.0]


def test_overridden_context_applies_to_probes():
    context = property(lambda self: replace(Target.context.fget(self), cluster_id="mine"))
    with target_with({"context": context}, "") as target:
        assert decode(target.question()).cluster_id == "mine"


def test_overridden_property_can_forward_to_the_prober():
    patience = property(lambda self: self.prober.patience, lambda self, value: setattr(self.prober, "patience", value))
    with target_with({"patience": patience}, "") as target:
        target.patience = 7.0
        assert (target.patience, target.prober.patience) == (7.0, 7.0)
