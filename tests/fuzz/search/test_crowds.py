# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that simulated members don't hide each other from an application that only reads some of them."""

import json
from contextlib import suppress
from dataclasses import dataclass

import pytest

from scapy_chitchat.cli.commands.fuzz.summary import _about_application
from scapy_chitchat.fuzz.search.members import MemberFactory
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, SECOND_PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.keys import keys_in
from scapy_chitchat.records.identity import ChitchatId
from tests.support.model_applications import NODE, Application, Bug, run_campaign

KEYS = {"epoch": "7", "workers": "4"}
JOBS = {"job:export": '{"rev":4,"period":30,"after":[]}'}


@dataclass(frozen=True)
class ReaderBug(Bug):
    """Its ``trigger`` is a function of the live members' keys by name, including the node's own."""

    own_keys: tuple = ()

    def is_triggered(self, before, live, ever_live, time):
        return self.trigger({NODE.node_id: dict(self.own_keys)} | {member.node_id: live[member] for member in live})


def campaign_for(trigger, keys, clock, seconds, **settings):
    bugs = (ReaderBug(trigger, "panic", own_keys=tuple(keys.items())),)
    application = Application(bugs, keys, **{"interval": 0.2, "start": 0.05, **settings})
    return run_campaign(application, clock, seed=1, seconds=seconds)


def causes(*args, **settings):
    return [finding.cause for finding in campaign_for(*args, **settings).progress.findings]


def latest_epoch(members):
    """Return the valid members that have the highest epoch."""
    valid = {name: keys for name, keys in members.items() if all(keys.get(key, "").isdecimal() for key in KEYS)}
    latest = max(int(keys["epoch"]) for keys in valid.values())
    return {name: keys for name, keys in valid.items() if int(keys["epoch"]) == latest}


def newest_jobs(members):
    """Return each job's highest revision. Among equal ones, the lowest name wins."""
    jobs = {}
    for name in sorted(members):
        for key, value in members[name].items():
            with suppress(ValueError, TypeError, KeyError, RecursionError):
                job = json.loads(value)
                if job["rev"] > jobs.get(key, {"rev": -1})["rev"] and job["period"] >= 0 and job["after"] + [0]:
                    jobs[key] = job
    return jobs


def test_value_is_found_although_a_higher_epoch_hides_it_in_a_crowd(clock):
    def trigger(members):
        return any(keys["workers"] == "0" for keys in latest_epoch(members).values())

    assert causes(trigger, KEYS, clock, 60) == ['a member joins with the key "workers" = "0"']


@pytest.mark.parametrize("start", [0.05, 2])
@pytest.mark.parametrize(("elect", "side"), [(min, '"node-0" sorts before'), (max, '"node-99999" sorts after')])
def test_bug_in_the_keys_of_the_leader_is_found_in_the_advised_time(clock, elect, side, start):
    def trigger(members):
        return members[elect(latest_epoch(members))]["workers"] == "0"

    advised = campaign_for(lambda _: False, KEYS, clock, 10, start=start).seconds_needed
    (cause,) = causes(trigger, KEYS, clock, advised, start=start)
    assert cause == f'a member joins with the key "workers" = "0", and its node_id {side} all others'


def test_no_value_is_blamed_if_any_other_leader_is_fatal(clock):
    (cause,) = causes(lambda members: min(members) != NODE.node_id, KEYS, clock, 300)
    assert cause == 'a member joins with the same keys as a real one, and its node_id "node-0" sorts before all others'


@pytest.mark.parametrize("timer", [0, 1])
def test_cause_names_the_further_key_that_no_other_member_can_outrank(clock, timer):
    def trigger(members):
        return any(job["period"] == 0 for job in newest_jobs(members).values())

    (finding,) = campaign_for(trigger, JOBS, clock, 35, timer=timer).progress.findings
    key = finding.cause.split('"')[1]
    assert finding.cause == f'a member joins with the further key "{key}", in which .period is 0 instead of 30'
    assert key in [op.key for op in keys_in(finding.messages)]


def test_summary_says_that_members_shared_nodes_until_the_leaders_are_tested(clock):
    def says_so(campaign):
        return any("shared nodes" in line for line in _about_application(campaign.keys))

    short = campaign_for(lambda _: False, KEYS, clock, 30)
    assert says_so(short)
    assert not says_so(campaign_for(lambda _: False, KEYS, clock, short.seconds_needed))


@pytest.mark.parametrize("name", ["node-1", "node-0", "alpha", "0", "zz", "é", "host-2f9c1", "node-99999"])
def test_leaders_sort_before_and_after_all_other_members(name):
    node, peers = (ChitchatId(name, 1, "127.0.0.1:1"), [ChitchatId(peer, 1, "127.0.0.1:2") for peer in ("a", "z")])
    deviations = [PLAIN, SECOND_PLAIN, Deviation(sorts="before"), Deviation(sorts="after")]
    for taken in ([], peers):
        *others, first, last = (member.id for member in MemberFactory(node, taken).members({"id": "2f9c1"}, deviations))
        assert all(first.node_id < other.node_id < last.node_id for other in (node, *others, *taken))
