# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for members whose keys refer to the node or to other members, and for members with unusual names."""

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz.search.members import MemberFactory, life_deviations
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.keys import keys_in
from scapy_chitchat.fuzz.strategies.messages import ack, section
from scapy_chitchat.fuzz.strategies.references import node_renamer, reference_deviations, with_node_renamed
from scapy_chitchat.fuzz.strategies.wrong_values import wrong_values
from scapy_chitchat.net.hosts import has_other_host
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from tests.support import model_applications
from tests.support.model_applications import (
    NODE,
    REFERENCES,
    Application,
    Bug,
    campaign_findings,
    minimize,
    reproduce_outcome,
)


def members_that_refer(node, keys):
    return MemberFactory(node, []).members(keys, reference_deviations(node, keys))


@pytest.mark.parametrize(
    ("key", "value", "expected"),
    [
        ("handoff", "node-7", ("handoff", "node-1")),
        ("handoff", "node-1", ("handoff", "node-1")),
        ("successor", "", ("successor", "node-1")),
        ("next", "node-7,node-8", ("next", "node-7,node-1")),
        ("meta", '{"term":7,"vote":"node-7"}', ("meta", '{"term":7,"vote":"node-1"}')),
        ("lock", "7#node-7#held", ("lock", "7#node-1#held")),
        ("lease/node-7", "30", ("lease/node-1", "30")),
        ("follows", "127.0.0.1:7281", ("follows", "127.0.0.1:7280")),
    ],
)
def test_node_is_tried_wherever_a_key_refers_to_a_member(key, value, expected):
    deviations = [member.deviation for member in members_that_refer(NODE, {key: value})]
    assert expected in [(deviation.name or deviation.key, deviation.value) for deviation in deviations]


def test_keys_without_names_or_addresses_get_no_references():
    assert reference_deviations(NODE, {"slots": "1", "zone": "north-1", "version": "1.1.1"}) == []


def test_references_never_contain_the_address_of_another_machine():
    node = ChitchatId("db.example.com", 1, "192.0.2.7:7280")
    members = members_that_refer(node, {"leader": "", "seed": "127.66.2.7:7280", "api": "http://localhost:80"})
    assert members
    assert not any(has_other_host(member.deviation.key, member.deviation.value) for member in members)


def test_plain_members_do_not_get_a_name_that_the_real_keys_mention():
    members = MemberFactory(NODE, []).members({"next": "node-2,node-3"}, [PLAIN, PLAIN])
    assert [member.id.node_id for member in members] == ["node-4", "node-5"]


def test_wrong_value_that_happens_to_be_the_name_of_the_node_is_sent_as_it_is():
    (member,) = MemberFactory(NODE, []).members({"handoff": "node-0"}, [Deviation("handoff", NODE.node_id)])
    assert member.deviation.value == NODE.node_id


def test_unusual_names_are_not_reused_in_one_node():
    factory = MemberFactory(NODE, [])
    deviations = [deviation for deviation in life_deviations(NODE, {}) if deviation.life == "unusual-name"]
    names = [member.id.node_id for _ in range(2) for member in factory.members({}, deviations)]
    assert len(set(names)) == len(names) == 8


def test_renaming_the_node_leaves_the_names_of_its_members_alone():
    rename = node_renamer(ChitchatId("alpha", 1, "127.0.0.1:7280"), ChitchatId("beta", 1, "127.0.0.1:7290"))
    assert rename("alpha,alpha-2,127.0.0.1:7280") == "beta,alpha-2,127.0.0.1:7290"


@pytest.mark.parametrize(
    ("real", "wrong"), [("3+2", "3+0"), ("eu-1#5", "eu-1#0"), ("127.0.0.1:80~5", "127.0.0.1:80~0")]
)
def test_values_are_split_at_any_punctuation(real, wrong):
    assert wrong in [candidate.text for candidate in wrong_values(real)]


# --- campaigns against model applications ---


def application_with(trigger, value="node-0", **timing):
    return Application((Bug(trigger, "panic", key="handoff"),), {"slots": "4", "handoff": value}, **timing)


def only_finding(application, clock):
    (finding,) = campaign_findings(application, clock, seed=1, seconds=120, stop_on_first=True)
    return finding


@pytest.mark.parametrize("trigger", [*REFERENCES, "no number"])
def test_bug_gets_its_true_cause_and_reproduces(clock, trigger):
    application = application_with(trigger)
    finding = only_finding(application, clock)
    assert finding.after_seconds < 20
    assert application.bugs[0].is_described_by(finding.cause)
    assert reproduce_outcome(application, clock, 1, finding) == "fails"


@pytest.mark.long
def test_reference_is_not_blamed_if_outliving_any_member_is_fatal(clock):
    findings = campaign_findings(application_with("outlived"), clock, seed=1, seconds=400, stop_on_first=True)
    assert ["refers to" in finding.cause for finding in findings] == [False]


@pytest.mark.parametrize("trigger", ["cycle", "names a dead one"])
def test_minimize_keeps_the_member_that_is_referred_to(clock, trigger):
    application = application_with(trigger, "127.0.0.1:7281", start=2)
    (unexplained,) = campaign_findings(application, clock, seed=1, seconds=5 if trigger == "cycle" else 20)
    assert not unexplained.cause
    finding = minimize(application, clock, unexplained, seconds=2000).finding
    assert application.bugs[0].is_described_by(finding.cause)


def test_reference_to_the_node_reproduces_after_its_name_has_changed(clock, monkeypatch):
    application = application_with("names the node")
    finding = only_finding(application, clock)
    monkeypatch.setattr(model_applications, "NODE", ChitchatId("renamed", 1, "127.0.0.1:7290"))
    assert reproduce_outcome(application, clock, 1, finding) == "fails"


@pytest.mark.parametrize("node_id", ["127.0.0.1:7280", "127.0.0.1", "localhost:7280"])
def test_unusual_name_never_becomes_a_host_if_the_node_is_named_after_its_address(node_id):
    node = ChitchatId(node_id, 1, "127.0.0.1:7280")
    keys = {"url": f"http://{node_id}/api", "grpc": "127.0.0.1:7281"}
    members = MemberFactory(node, []).members(keys, life_deviations(node, keys))
    assert [
        member.keys for member in members if any(map(has_other_host, member.keys, member.keys.values(), strict=True))
    ] == []


def test_replay_on_a_renamed_node_leaves_keys_that_merely_contain_its_name_alone(clock):
    application = Application((Bug("key", "panic"),), {"slots": "4"})
    (finding,) = campaign_findings(application, clock, seed=1, seconds=20, stop_on_first=True)
    finding.receiver = finding.receiver._replace(node_id="slots")
    assert reproduce_outcome(application, clock, 1, finding) == "fails"


@pytest.mark.parametrize("key", ["leader", 'svc{"a"}.leader', "k" * 200])
def test_key_that_refers_to_the_node_follows_its_new_name(key):
    description = Deviation(key, NODE.node_id, life="refers-to-node").described(dies=False)
    message = encode(ack(section(FAKE_NODES[0], [KeyValueOp(key, NODE.node_id, 1, "Set")])))
    renamed = with_node_renamed((message,), [description], NODE, NODE._replace(node_id="node-77"))
    assert [op.value for op in keys_in(renamed)] == ["node-77"]
