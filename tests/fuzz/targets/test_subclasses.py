# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the fuzzer goes through the properties of Target, which users override, and doesn't bypass them."""

from contextlib import closing

import pytest

from scapy_chitchat.fuzz import Campaign, Plan, Report, Target
from scapy_chitchat.fuzz.oracles import all_oracles
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch, await_round
from scapy_chitchat.fuzz.workflows.reproduction import try_again
from tests.support.fuzzing import real_node_command, run_plan, sample_finding, spawns_real_node
from tests.support.peers import free_port

pytestmark = [spawns_real_node, pytest.mark.usefixtures("no_batch_worker")]

SHORT_PLAN = Plan(cases=20, strategies=("truncation",))


def new_target(target_class, **options):
    return target_class(("127.0.0.1", free_port()), real_node_command("--interval 100"), "c", **options)


def test_overridden_answer_size_makes_the_campaign_restart_the_node(tmp_path):
    class AlwaysFull(Target):
        answer_size = property(lambda self: 10**9)

    plan = Plan(cases=3, strategies=("truncation",))  # the first batches have one case each
    assert run_plan(new_target(Target), plan, tmp_path).target.starts == 1
    assert run_plan(new_target(AlwaysFull), plan, tmp_path).target.starts == 3


def recording_subclass(used):
    """Return a subclass of Target that overrides every property, and adds the name of each one used to ``used``."""

    def override(name, original):
        def read(target):
            used.add(name)
            return original.fget(target)

        def assign(target, value):
            used.add(name)
            original.fset(target, value)

        return property(read, assign)

    overrides = {name: override(name, value) for name, value in vars(Target).items() if isinstance(value, property)}
    return type("RecordingTarget", (Target,), overrides)


def test_each_part_of_the_fuzzer_uses_the_overridden_properties(tmp_path):
    used = set()

    def properties_used_by(function, *arguments):
        used.clear()
        function(*arguments)
        return used

    with closing(new_target(recording_subclass(used), oracles=all_oracles())) as target:
        campaign = Campaign(target, SHORT_PLAN, tmp_path)
        more_than_the_node_can_buffer = [b""] * 200

        expected = {"address_text", "command", "context", "is_fresh", "knows_cluster", "process", "view"}
        assert properties_used_by(target.start) >= expected
        assert properties_used_by(target.may_send, [b""]) >= {"allow_remote", "context"}
        assert properties_used_by(target.send, more_than_the_node_can_buffer) >= {"patience"}
        assert properties_used_by(target.verdicts) >= {"context", "knows_cluster", "process", "view"}
        assert properties_used_by(await_round, target) >= {"heartbeat"}
        assert properties_used_by(lambda: CostWatch(target, members=1).failure()) >= {"process", "shows_costs"}
        expected = {"address", "allow_remote", "answer_size", "context", "while_starting"}
        assert properties_used_by(campaign.run) >= expected
        assert properties_used_by(Report.of, campaign) >= {"address_text", "command"}
        expected = {"backtraces", "command", "context", "startup"}
        assert properties_used_by(lambda: list(try_again(target, sample_finding(), tries=1))) >= expected
