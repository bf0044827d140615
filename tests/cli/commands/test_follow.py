# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the ``follow`` command, which shows how long each version of a key took to reach each observer.

A ``Step`` is one version of a key, and has one ``Rung`` per observer.
"""

import re

import pytest

from scapy_chitchat.cli.commands.follow import print_step
from scapy_chitchat.cluster.inference.propagation import Rung, Step
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.times import Clock
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import json_output_of, run

# --- arguments ---


@pytest.mark.parametrize(
    ("argument", "missing"),
    [
        pytest.param(THREE_NODES_PCAP, "KEY", id="only a file"),
        pytest.param("-", "KEY", id="only standard input"),
        pytest.param("readiness", "FILE", id="only a key"),
    ],
)
def test_follow_with_one_argument_names_the_missing_one(argument, missing):
    result = run("follow", argument)
    assert (result.returncode, result.stdout) == (2, "")
    assert f"Missing argument '{missing}'" in result.stderr


# --- JSON ---


@pytest.fixture(scope="module")
def json_step():
    return json_output_of("follow", "key-*", THREE_NODES_PCAP)[0]


def test_follow_json_has_the_documented_keys(json_step):
    assert list(json_step) == [
        "cluster_id", "node_id", "generation_id", "gossip_advertise_addr", "key", "value", "version", "status", "time",
        "since", "observers",
    ]  # fmt: skip
    observer_keys = {key for observer in json_step["observers"] for key in observer}
    assert observer_keys == {"node_id", "generation_id", "gossip_advertise_addr", "time", "seconds", "why"}


def test_follow_json_seconds_is_the_delay_since_the_version_was_first_seen(json_step):
    assert len(json_step["observers"]) == 2
    for observer in json_step["observers"]:
        assert observer["seconds"] == pytest.approx(observer["time"] - json_step["time"], abs=1e-6)


def test_follow_json_times_are_epoch_seconds_with_the_capture_precision(short_capture):
    output = run("follow", "key-1", "--json", short_capture).stdout
    assert re.search(r'"time":\d{10}\.\d{6},"since":\d{10}\.\d{6},', output)


# --- text ---


def observer(node_id, generation=1):
    return ChitchatId(node_id, generation, "")


def lines_below_heading(capsys, *rungs):
    """Print a version that was first seen at second 1. Return one line per observer, and then the summary."""
    step = Step(
        cluster_id="c",
        subject=ChitchatId("owner", 1, "1.2.3.4:1"),
        key="k",
        value="v",
        version=1,
        status="Set",
        owner_time=SECOND,
        first_time=SECOND,
        rungs=list(rungs),
    )
    print_step(step, Clock("start", 0))
    return capsys.readouterr().out.strip().splitlines()[1:]


def test_follow_shows_generations_only_for_observers_that_share_a_name(capsys):
    observers = [observer("b", generation=1), observer("b", generation=2), observer("c")]
    *rows, _summary = lines_below_heading(capsys, *(Rung(node, time=2 * SECOND) for node in observers))
    names = [row.partition("+")[0].strip() for row in rows]
    assert names == ["b (generation 1)", "b (generation 2)", "c"]


def test_follow_summary_gives_the_delay_if_every_observer_has_the_version(capsys):
    *_, summary = lines_below_heading(capsys, Rung(observer("b"), time=3 * SECOND))
    assert summary.endswith(" 2.000 s")


def test_follow_summary_counts_the_observers_reached_if_some_are_behind(capsys):
    up_to_date, behind = Rung(observer("b"), time=3 * SECOND), Rung(observer("c"), time=None, why="gap")
    *_, summary = lines_below_heading(capsys, up_to_date, behind)
    assert summary.endswith("1 observer caught up")


def test_follow_does_not_call_an_observer_behind_if_the_version_was_just_sent_to_it(capsys):
    row, _summary = lines_below_heading(capsys, Rung(observer("b"), time=None, why="not-read"))
    assert row.endswith("not seen  sent, but not confirmed")


def test_value_from_before_the_capture_is_shown_without_delays():
    capture = PCAPS / "quickwit-rolling-restart.pcap.gz"
    output = run("follow", "readiness", "--node", "quickwit-metastore-*", capture).stdout
    heading, outcome, *_ = output.splitlines()
    assert heading.endswith("set before +0.000")
    assert outcome == "  this is an old value, so the capture doesn't show how fast it spread"
