# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for applications that change their own keys when members join. They are models, on a virtual clock."""

from scapy_chitchat.fuzz.search.members import MemberFactory, life_deviations
from scapy_chitchat.fuzz.strategies.deviations import PLAIN
from scapy_chitchat.fuzz.strategies.real_keys import RealKeys
from scapy_chitchat.records.classes import KeyValueOp
from tests.support.model_applications import KEYS, MORE_KEYS, NODE, Application, Bug, run_campaign

ALL_KEYS = KEYS | MORE_KEYS


def test_keys_that_echo_our_members_are_not_given_to_plain_ones(clock):
    campaign = run_campaign(Application((), ALL_KEYS, echoes_members=True), clock, seed=1, seconds=60)
    assert campaign.keys.real.values == ALL_KEYS
    assert campaign.target.startup.late_keys == {}


def test_late_key_is_still_learned_if_the_node_also_echoes_our_members(clock):
    application = Application((Bug("key", "panic"),), ALL_KEYS, echoes_members=True, late_keys={"slots": 8})
    (finding,) = run_campaign(application, clock, seed=1, seconds=200).progress.findings
    assert application.bugs[0].is_described_by(finding.cause)


def test_list_only_gets_new_deviations_when_it_first_has_several_items():
    real = RealKeys()
    values = ("1", "1,2", "1,2,3", "4")
    assert [bool(real.learn([KeyValueOp("owns", value, 1, "Set")])) for value in values] == [True, True, False, False]


def test_members_that_name_each_other_are_older_than_the_rest():
    keys = {"leader": NODE.node_id}
    cycles = [deviation for deviation in life_deviations(NODE, keys) if deviation.life == "refers-to-each-other"]
    plain, in_cycle = MemberFactory(NODE, ()).members(keys, [PLAIN, *cycles])
    assert in_cycle.id.generation_id == in_cycle.companion.id.generation_id < plain.id.generation_id
