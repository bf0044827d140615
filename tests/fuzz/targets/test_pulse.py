# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the heartbeats of simulated members cause a node little work, and that it isn't blamed for that work."""

from types import SimpleNamespace

import pytest

from scapy_chitchat import decode
from scapy_chitchat.fuzz.failures.catalogue import SPINS
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch
from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.fuzz.strategies.messages import entry
from scapy_chitchat.fuzz.targets.pulse import Pulse
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

NODE, LIVE, DEAD = (ChitchatId(name, 1, "127.0.0.1:7280") for name in ("node", "live", "dead"))


def test_heartbeat_asks_for_no_keys_and_revives_no_dead_member():
    """The node would answer with the keys of any member that is left out, or listed with too low a version."""
    digest_of_the_node = {member: entry(member, heartbeat=50, max_version=7) for member in (NODE, LIVE, DEAD)}
    sent = []
    pulse = Pulse(sent.append, lambda: digest_of_the_node)
    sent += pulse.follow([heartbeat_message([LIVE], heartbeat=2)])
    pulse.beat()

    others = [entry(member, heartbeat=0, max_version=7) for member in (NODE, DEAD)]
    assert [list(decode(message).digest) for message in sent] == [
        [entry(LIVE, heartbeat=2, max_version=MAX_U64), *others],
        [entry(LIVE, heartbeat=3, max_version=MAX_U64), *others],
    ]


def test_heartbeat_leaves_out_the_other_members_if_they_do_not_fit():
    crowd = [DEAD._replace(generation_id=number) for number in range(2000)]
    known = {member: entry(member) for member in crowd}
    assert heartbeat_message([LIVE], heartbeat=2, known=known) == heartbeat_message([LIVE], heartbeat=2)


@pytest.mark.parametrize(
    ("busy_seconds", "failure"), [pytest.param(0.15, None, id="briefly busy"), pytest.param(100, SPINS, id="spinning")]
)
def test_cost_watch_only_reports_work_that_outlasts_a_heartbeat(clock, busy_seconds, failure):
    heartbeat_times = []

    def is_still_busy():
        return clock.now < heartbeat_times[-1] + busy_seconds

    process = SimpleNamespace(wants_cpu=is_still_busy, usage=lambda: None)
    target = SimpleNamespace(
        pulse=SimpleNamespace(beat=lambda: heartbeat_times.append(clock.now)),
        launcher=SimpleNamespace(process=process, has_crashed=lambda: False, shows_costs=True, cpu_seconds=lambda: 0.0),
    )
    assert CostWatch(target, members=10).failure() == failure
