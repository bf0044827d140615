# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the alerts and stat panels in situations that the random stories in tests/trust don't cover.

Series use promtool's notation, with four values per minute. For example, "3x40" stays at 3 for ten minutes.
"""

import pytest

from tests.support.alerts import LAST_MESSAGE, needs_promtool
from tests.support.prometheus import Stat, screens

pytestmark = needs_promtool

EXPORTER = {"chitchat_exporter_info": "1x400"}
ALIVE = 'chitchat_members{cluster="prod",state="alive"}'


def alerts_within(minutes, folder, series):
    seen = screens(folder, EXPORTER | series, range(60, minutes * 60 + 1, 60), panels={})
    return {alert for screen in seen.values() for alert in screen.alerts}


@pytest.mark.parametrize(
    "alive",
    [
        pytest.param("0 3 3 4 5 4 3x120", id="brief surge"),
        pytest.param("10x40 20x40 10x40", id="twice as many nodes for ten minutes"),
        pytest.param("2x8 3x40 2x8 3x40 2x40", id="two rollouts of two nodes"),
    ],
)
def test_extra_nodes_in_a_rollout_do_not_count_as_lost_afterward(tmp_path, alive):
    assert alerts_within(30, tmp_path, {ALIVE: alive}) == set()


@pytest.mark.parametrize(
    "alive",
    [
        pytest.param("0 6 3x120", id="right after the exporter starts"),
        pytest.param("10x20 9x20 8x20 7x20 6x40", id="one by one"),
        pytest.param("3x8 10x70 6x40", id="after a scale-up"),
        pytest.param("6x20 9x8 4x90", id="during a rollout"),
        pytest.param("6x20 stale _x8 0 3x90", id="while the exporter restarts"),
        pytest.param("3 10x39 5 10x39 4x40", id="after a few low readings"),
        pytest.param("6x20 0x100", id="all of them"),
    ],
)
def test_losing_a_third_of_the_nodes_fires_the_members_lost_alert(tmp_path, alive):
    assert alerts_within(30, tmp_path, {ALIVE: alive}) == {"ChitchatMembersLost"}


@pytest.mark.parametrize(("observers", "expected"), [(35, set()), (50, {"ChitchatPropagationSlow"})])
def test_slow_propagation_only_counts_if_the_exporter_keeps_hearing_from_all_nodes(tmp_path, observers, expected):
    series = {ALIVE: "50x60", 'chitchat_observers{cluster="prod"}': f"{observers}x60"}
    for bound, values in {"30": "0+1x60", "60": "0+2x60", "+Inf": "0+2x60"}.items():
        series[f'chitchat_propagation_seconds_bucket{{cluster="prod",le="{bound}"}}'] = values
    assert alerts_within(15, tmp_path, series) == expected


def test_time_between_scrapes_does_not_count_as_silence(tmp_path):
    every_three_minutes = " ".join(f"{second - 1} _x11" for second in (0, 180, 360))
    for screen in screens(tmp_path, EXPORTER | {LAST_MESSAGE: every_three_minutes}, range(180, 360, 15)).values():
        assert screen.alerts == set()
        assert Stat("Last message", 1, "green") in screen.stats


def test_quiet_cluster_stays_on_the_dashboard_next_to_a_healthy_one(tmp_path):
    series = {ALIVE: "3x8 0x20", ALIVE.replace("prod", "staging"): "5x30"}
    stats = screens(tmp_path, series, [300])[300].stats
    assert Stat("Members alive", None, "orange") in stats
    assert Stat("Members alive", 5, "text") in stats


@pytest.mark.parametrize(
    ("size", "captured", "fires"),
    [(3, 1, True), (1, 1, False), (3, 0, False)],
    ids=["cluster", "stray node", "another cluster's Syns to a reused address"],
)
def test_quiet_cluster_fires_the_silent_alert_although_the_job_still_sees_gossip(tmp_path, size, captured, fires):
    nodes = f"{size}x8 0x30"
    series = {ALIVE: nodes, 'chitchat_observers{cluster="prod"}': nodes, LAST_MESSAGE: "0+15x40"}
    series['chitchat_nodes_captured{cluster="prod"}'] = f"{captured}x8 stale"
    assert ("ChitchatSilent" in alerts_within(8, tmp_path, series)) == fires
