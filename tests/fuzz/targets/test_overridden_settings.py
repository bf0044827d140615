# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a setting which a subclass of Target overrides reaches the node and the probes, even without a setter."""

from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

import pytest

from scapy_chitchat import decode
from scapy_chitchat.fuzz import Campaign, Plan, Target, TargetDownError
from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.oracles import all_oracles
from scapy_chitchat.fuzz.workflows.reproduction import try_again
from tests.support.fuzzing import (
    fake_node_command,
    real_node_command,
    sample_finding,
    spawns_fake_node,
    spawns_real_node,
)
from tests.support.peers import free_port


def target_with(overrides, command="", **options):
    """Return an instance of a subclass of Target that has these attributes, as a context manager."""
    subclass = type("Subclass", (Target,), overrides)
    return closing(subclass(("127.0.0.1", free_port()), command, "c", **options))


def read_only(value):
    return property(lambda self: value)


@spawns_real_node
@pytest.mark.usefixtures("no_batch_worker")
def test_campaign_and_try_again_work_with_read_only_overrides(tmp_path):
    getters = {name: property(value.fget) for name, value in vars(Target).items() if isinstance(value, property)}
    with target_with(getters, real_node_command(), oracles=all_oracles()) as target:
        campaign = Campaign(target, Plan(cases=20, strategies=("truncation",)), tmp_path)
        campaign.run()
        assert campaign.progress.cases == 20
        assert target.context.receiver.node_id == "target"
        assert list(try_again(target, sample_finding(), tries=1)) == [None]


@spawns_real_node
@pytest.mark.parametrize("override", [read_only, lambda value: value], ids=["property", "class attribute"])
def test_overridden_command_and_name_are_used_to_start_the_node(override):
    with target_with({"command": override(real_node_command()), "name": override("mine")}, "false") as target:
        target.start()
        assert [node.node_id for node in target.view.generations] == ["mine"]


@spawns_fake_node
def test_overridden_environment_is_merged_with_that_of_coverage(tmp_path):
    overrides = {"environment": read_only({"MINE": "1"}), "backtraces": read_only(False)}
    command = f"""sh -c 'env >{tmp_path}/env; exec "$@"' sh {fake_node_command()}"""
    with target_with(overrides, command) as target:
        Explorer(target, SimpleNamespace(environment={"PROFILE": "2"}), Corpus())
        target.start()
    variables = (tmp_path / "env").read_text().splitlines()
    assert {"MINE=1", "PROFILE=2", "RUST_BACKTRACE=0"} - set(variables) == set()


@spawns_fake_node
def test_overridden_check_and_start_timeout_apply_to_a_start():
    overrides = {"check": read_only("sh -c 'sleep 0.5; false'"), "start_timeout": read_only(1.25)}
    with (
        target_with(overrides, fake_node_command()) as target,
        pytest.raises(TargetDownError, match=r"check .* 1\.25 s"),
    ):
        target.start()


def test_overridden_patience_applies_to_probes():
    with target_with({"patience": read_only(30.0)}) as target, mock.patch.object(target.prober, "ask") as ask:
        target.ask_all()
        target.failure()
    assert ask.call_args_list == [mock.call(30.0)] * 2


def test_overridden_context_applies_to_probes():
    context = property(lambda self: replace(Target.context.fget(self), cluster_id="mine"))
    with target_with({"context": context}) as target:
        assert decode(target.question()).cluster_id == "mine"


def test_overridden_property_can_forward_to_the_prober():
    patience = property(lambda self: self.prober.patience, lambda self, value: setattr(self.prober, "patience", value))
    with target_with({"patience": patience}) as target:
        target.patience = 7.0
        assert (target.patience, target.prober.patience) == (7.0, 7.0)
