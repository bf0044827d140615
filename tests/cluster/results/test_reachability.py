# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Cluster.reach``, the summary of a cluster that the diagnosis works from."""

import pytest

from scapy_chitchat.cluster import Settings
from tests.support.scripted_messages import A, B, Entry, ScriptedEngine


@pytest.mark.parametrize(("seconds", "changes_per_second"), [(9, 0), (20, 150)])
def test_key_changes_per_second_are_measured_only_after_ten_seconds(seconds, changes_per_second):
    engine = ScriptedEngine(Settings(interval=1.0))
    for second in range(1, seconds + 1):
        engine.wait(1000)
        engine.syn(A, B, {A: Entry(heartbeat=2 * second, max_version=150 * second), B: Entry(heartbeat=2 * second)})
    assert engine.cluster.reach()["c"].changes == {A.node_id: changes_per_second}
