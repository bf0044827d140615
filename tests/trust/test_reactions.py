# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that every view knows whether an operator's fix has worked. For more, use ``tools.trust --reactions``."""

import sys

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.cli.commands.watch import settings_of
from scapy_chitchat.watch.backend.model import WatchModel
from scapy_chitchat.watch.backend.verdict import Level
from tests.support import member_views as views
from tests.support.alerts import SECOND, needs_promtool
from tests.support.commands import output_of
from tests.support.diagnosing import diagnose_json
from tests.support.trust.outputs.monitoring import alerts_over_time
from tests.support.trust.reactions import ReactionStory, seed_of
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import EPOCH, WARM_UP
from tests.support.trust.trial import try_seed
from tests.support.watching import OPTIONS, last_watch_snapshot

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]


def captured(folder, *plot):
    story = ReactionStory(seed_of(*plot))
    return story, write_simulated_capture(folder / "network.pcap", Simulation(story).captured())


@pytest.mark.parametrize(
    "plot",
    [
        ("unplugged", "restart", "with the reaction"),
        ("deaf", "new address", "never"),
        ("mute", "rolling restart", "never"),
        ("partition", "restart all", "never"),
        ("three sides", "restart", "with the reaction"),
        ("three sides", "new name", "later"),
    ],
    ids=", ".join,
)
def test_diagnosis_agrees_with_the_nodes_after_a_reaction(plot, tmp_path):
    failures = [str(result) for result in try_seed(seed_of(*plot), tmp_path, ReactionStory) if result.mistakes]
    assert not failures, "\n".join(failures)


@pytest.mark.parametrize("reaction", ["restart", "new name"])
def test_useless_restart_does_not_look_like_a_recovery_even_for_a_second(reaction, tmp_path):
    story, capture = captured(tmp_path, "unplugged", reaction, "never")
    model, levels = WatchModel(settings_of(OPTIONS), [capture.name]), set()
    next_check = (EPOCH + story.reacted_at) * SECOND
    for message in read_messages(capture):
        model.message_captured(message)
        if message.nanoseconds >= next_check:
            next_check += SECOND
            levels.update(cluster.verdict.level for cluster in model.snapshot(message.nanoseconds).clusters)
    assert levels - {Level.WARNING} == {Level.PROBLEM}


@needs_promtool
@pytest.mark.parametrize("cure", ["never", "later"])
def test_alert_and_views_show_the_partition_until_the_real_cure(cure, tmp_path):
    story, capture = captured(tmp_path, "unplugged", "restart", cure)
    is_cured = cure == "later"
    alerts = alerts_over_time(capture, story.end - WARM_UP)
    firing = {WARM_UP + second: "ChitchatSplit" in names for second, names in alerts.items()}
    assert all(firing[time] for time in firing if story.reacted_at + 15 <= time <= story.cured_at + 280)
    assert firing[max(firing)] != is_cured

    (watched,) = last_watch_snapshot(capture).clusters
    assert watched.verdict.level is (Level.RECOVERED if is_cured else Level.PROBLEM)
    assert ("has reconnected" in output_of("timeline", "--kind", "split", capture)) == is_cured
    page, in_state = views.report_about(capture), views.conditions_in_state(capture)
    assert ("cut off (side B)" in in_state.values()) != is_cured
    assert in_state == views.conditions_in_report(page) == views.conditions_in_watch(capture)
    assert list(views.contradictions(page, diagnose_json(capture))) == []
