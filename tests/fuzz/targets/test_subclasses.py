# SPDX-License-Identifier: GPL-2.0-or-later
"""The fuzzer uses the properties that a subclass of Target overrides."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from scapy_chitchat.fuzz import Campaign, Plan, Report, Target
from scapy_chitchat.fuzz.oracles import all_oracles
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch, await_round
from scapy_chitchat.fuzz.workflows.reproduction import try_again
from tests.support.fuzzing import sample_finding
from tests.support.peers import free_port

pytestmark = pytest.mark.usefixtures("short_fuzzer_waits")


def node(kind: type[Target], peer: Path, **options) -> Target:
    command = f"{peer} node --version 0.13 --node-id n --cluster-id c --interval 100 --listen {{listen}}"
    return kind(("127.0.0.1", free_port()), command, "c", **options)


def recording(used: set[str]) -> type[Target]:
    """Return a subclass of Target that overrides every property, and adds the name of each one used to ``used``."""

    def override(name: str, original: property) -> property:
        def read(target):
            used.add(name)
            return original.fget(target)

        def assign(target, value):
            used.add(name)
            original.fset(target, value)

        return property(read, assign)

    properties = {name: value for name, value in vars(Target).items() if isinstance(value, property)}
    return type("Recording", (Target,), {name: override(name, value) for name, value in properties.items()})


def test_overridden_answer_size_makes_the_campaign_restart_the_node(peer: Path, tmp_path: Path) -> None:
    class Heavy(Target):
        answer_size = property(lambda self: 10**9)

    starts = {}
    for kind in (Target, Heavy):
        with closing(node(kind, peer)) as target:
            Campaign(target, Plan(cases=300, strategies=("truncation",)), tmp_path).run()
            starts[kind] = target.starts
    assert starts[Heavy] > starts[Target]


def test_each_part_of_the_fuzzer_uses_the_overridden_properties(peer: Path, tmp_path: Path) -> None:
    used: set[str] = set()
    with closing(node(recording(used), peer, oracles=all_oracles())) as target:
        campaign = Campaign(target, Plan(cases=20, strategies=("truncation",)), tmp_path)
        steps = [
            (target.start, "address_text command context is_fresh knows_cluster process view"),
            (lambda: target.may_send([b""]), "allow_remote context"),
            (lambda: target.send([b""] * 200), "patience"),
            (target.verdicts, "context knows_cluster process view"),
            (lambda: await_round(target), "heartbeat"),
            (lambda: CostWatch(target, 1).failure(), "process shows_costs"),
            (campaign.run, "address allow_remote answer_size context while_starting"),
            (lambda: Report.of(campaign), "address_text command"),
            (lambda: list(try_again(target, sample_finding((b"",)), 1)), "backtraces command context startup"),
        ]
        bypassed = {}
        for number, (step, expected) in enumerate(steps):
            used.clear()
            step()
            bypassed[number] = set(expected.split()) - used
    assert bypassed == {number: set() for number in bypassed}
