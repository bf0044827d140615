# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which events ``watch`` lists, and that it doesn't present old values as changes."""

from itertools import islice

from msgspec import structs

from scapy_chitchat.cluster import Rung, Settings
from scapy_chitchat.util.times import Clock
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.backend.model import WatchModel
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames
from tests.support import PCAPS
from tests.support.engine_runs import cached_messages

ROLLING_RESTART = PCAPS / "quickwit-rolling-restart.pcap.gz"
OLD_METASTORE = "quickwit-metastore-5d8f7c9b6-x2k4p"


def final_snapshot(*, redraws):
    model = WatchModel(Settings(follow=("readiness", "*")), ["capture"])
    for message in islice(cached_messages(ROLLING_RESTART), 600):
        model.message_captured(message)
        if redraws and message.datagram.frame % 5 == 0:
            model.snapshot(message.nanoseconds)
    model.capture_ended()
    return model.snapshot(message.nanoseconds, with_steps=True)


def test_events_do_not_depend_on_when_the_screen_is_redrawn():
    assert final_snapshot(redraws=True).events == final_snapshot(redraws=False).events


def test_old_readiness_is_dim_and_other_old_values_are_left_out():
    snapshot = final_snapshot(redraws=False)
    table = rows.EventRows().rows(snapshot.events, snapshot.clusters[0], Clock("start", 0), 200, NodeNames())
    of_metastore = [row for row in table if row.unshortened.startswith(OLD_METASTORE) and "=" in row.unshortened]
    assert [(row.plain[1], row.style) for row in of_metastore] == [("old value", colors.DIM)]


def test_propagation_of_an_old_value_has_no_delays():
    steps = [step for step in final_snapshot(redraws=False).steps if step.subject.node_id == OLD_METASTORE]
    (row,) = rows.propagation(steps, Clock("start", steps[0].owner_time), NodeNames())
    assert "set it before +0.000" in row.plain


def test_propagation_marks_an_observer_that_skipped_the_value():
    step = final_snapshot(redraws=False).steps[0]
    skipper = Rung(step.subject._replace(node_id="bob"), step.owner_time + SECOND, skipped=True)
    _owner, row = rows.propagation([structs.replace(step, rungs=[skipper])], Clock("start", 0), NodeNames())
    assert row.plain[1:4] == ("bob", "1.000 s", "skipped this value")
