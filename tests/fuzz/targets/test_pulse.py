# SPDX-License-Identifier: GPL-2.0-or-later
"""The heartbeats of simulated members cause a node little work, and that work isn't held against it."""

from types import SimpleNamespace

import pytest

from scapy_chitchat import decode
from scapy_chitchat.fuzz.failures.catalogue import SPINS
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch
from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.fuzz.strategies.messages import entry
from scapy_chitchat.fuzz.targets.pulse import Pulse
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.wire.protocol import MAX_U64
from tests.support.model_applications import virtual_time

NODE, LIVE, DEAD = (ChitchatId(name, 1, "127.0.0.1:7280") for name in ("node", "live", "dead"))


def test_heartbeat_asks_for_no_keys_and_revives_no_dead_member():
    sent = []
    pulse = Pulse(sent.append, lambda: {member: entry(member, 50, 0, 7) for member in (NODE, LIVE, DEAD)})
    sent += pulse.follow([heartbeat_message([LIVE], 2)])
    pulse.beat()
    digests = [{id_of(item): (item.heartbeat, item.max_version) for item in decode(data).digest} for data in sent]
    assert digests == [{LIVE: (heartbeat, MAX_U64), NODE: (0, 7), DEAD: (0, 7)} for heartbeat in (2, 3)]


def test_heartbeat_leaves_out_the_other_members_if_they_do_not_fit():
    crowd = [DEAD._replace(generation_id=number) for number in range(2000)]
    assert heartbeat_message([LIVE], 2, {member: entry(member, 1) for member in crowd}) == heartbeat_message([LIVE], 2)


@pytest.mark.parametrize(("seconds_per_heartbeat", "failure"), [(0.15, None), (100, SPINS)])
def test_cost_watch_only_reports_work_that_outlasts_a_heartbeat(seconds_per_heartbeat, failure):
    with virtual_time() as clock:
        beats = []
        process = SimpleNamespace(usage=lambda: None, wants_cpu=lambda: clock.now < beats[-1] + seconds_per_heartbeat)
        target = SimpleNamespace(
            pulse=SimpleNamespace(beat=lambda: beats.append(clock.now)),
            launcher=SimpleNamespace(has_crashed=lambda: False),
            shows_costs=True,
            process=process,
            cpu_seconds=lambda: 0.0,
        )
        assert CostWatch(target, 10).failure() == failure
