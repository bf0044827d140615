# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the further keys and the wrong values that the fuzzer and sweeps derive from real keys."""

import json
import re

import pytest

from scapy_chitchat import decode
from scapy_chitchat.capture.mutation_labels import delta_edit_in, key_in
from scapy_chitchat.fuzz import mutations
from scapy_chitchat.fuzz.search.members import MemberFactory, life_deviations
from scapy_chitchat.fuzz.strategies.deviations import NAME_PART
from scapy_chitchat.fuzz.strategies.keys import changes_of, joining_of, keys_in
from scapy_chitchat.fuzz.strategies.real_keys import RealKeys
from scapy_chitchat.fuzz.strategies.wrong_values import wrong_values
from scapy_chitchat.net.hosts import has_other_host
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.layers import Chitchat
from tests.support.spawning import introduces

NODE = ChitchatId("node-1", 1, "127.0.0.1:7280")
JOB = {"title": "Nightly export of the order tables", "after": [], "rev": 4, "steps": [{"cores": 3}, {"cores": 2}]}
WITH_HOSTS = {
    "peer:localhost": "1",
    "peer:10.1.2.3": "1",
    "peer:db.prod.example:7280": "up",
    "peer:db.prod.example/shard": "1",
    "http://db/tables": "1",
    "service:ledger": "10.1.2.3:7281",
    "service:orders": "http://db.prod.example/x",
    "service:mail": "mx.prod.example",
    "route:api": '{"upstream":"localhost","port":8080}',
    "ssh:bastion": "db:22",
    "sink:kafka": "localhost,localhost",
    "dir:corp": "ldap.prod.example:636",
    "dial:beta": "example.com",
    "svc:db": '{"ip":"","upstreams":[]}',
    "svc:cache": '{"baseUrl":null}',
    "peer:db1": "up",
    "via:db:7280": "up",
    "job:join": '{"seeds":[],"api_addr":null}',
    "job:copy": '{"host":"","to":"s3://bucket/x","net":"192.0.2.0/24"}',
}


def learned(keys):
    real = RealKeys()
    return real, real.learn(KeyValueOp(key, value, 1, "Set") for key, value in keys.items())


def further(deviations):
    return [deviation for deviation in deviations if deviation.name and not deviation.part.startswith(NAME_PART)]


def swept(keys):
    """Return the label and the keys of each mutation of a key's value."""
    cases = [
        case for case in mutations(introduces(keys)) if re.match(rb"delta\[\d+\]\.value = ('|\"|the)", case.comment)
    ]
    return {case.comment.decode(): {op.key: op.value for op in keys_in([bytes(case[Chitchat])])} for case in cases}


@pytest.mark.parametrize(
    ("real", "wrong"),
    [
        ("1800000000", "1831622400"),
        ("1800000000000", "1831622400000"),
        ('{"at":1800000000.5}', '{"at":1831622400.5}'),
        ("ssd=4,hdd=9", "ssd=0"),
        ('["ssd=4","hdd=9"]', '["ssd=0"]'),
        ('{"steps":[{"cores":3},{"cores":2}],"x":1}', '{"steps":[{"cores":0}],"x":1}'),
        ("192.0.2.0/24", "192.0.2.0/0"),
        ("192.0.2.0/24", "192.0.2.0/33"),
        ("a,fd00::/64", "a,fd00::/129"),
    ],
)
def test_wrong_value_is_tried(real, wrong):
    assert wrong in [candidate.text for candidate in wrong_values(real)]


def test_nested_lists_do_not_multiply_the_wrong_values():
    assert len(list(wrong_values("[" * 25 + "1" + ",2]" * 25))) < 5000


def test_further_keys_are_distinct_keep_the_length_of_an_id_and_are_not_real():
    keys = {f"shard:{number}": "4" for number in range(40)} | {"task/01JAAAAAAAAAAAAA": "x"}
    names = [deviation.name for deviation in further(learned(keys)[1])]
    assert len(set(names) - keys.keys()) == len(names) > 10
    assert {len(name) for name in names if name.startswith("task/")} == {len("task/01JAAAAAAAAAAAAA")}
    for label, changed in swept(keys).items():
        assert len(changed) == len(keys), label


def test_member_joins_with_a_further_key_and_deletes_it_later():
    real, deviations = learned({"lease:printer": "7"})
    (deletion,) = [deviation for deviation in further(deviations) if deviation.is_later]
    members = MemberFactory(NODE, []).members(real.values, [deletion])
    ops = [(op.key, op.value, op.version, op.status) for op in keys_in([*joining_of(members), *changes_of(members)])]
    assert ops == [("lease:printer", "7", 1, "Set"), (deletion.name, "7", 2, "Set"), (deletion.name, "", 3, "Delete")]


def test_job_waits_for_itself_under_its_real_key_and_under_a_further_one():
    keys = [
        key for job in swept({"job:export": json.dumps(JOB)}).values() for key in job if f'["{key[4:]}"]' in job[key]
    ]
    assert len(keys) == 2
    assert keys[0] == "job:export" != keys[1]


def test_label_of_a_long_value_shows_the_change_and_is_still_recognized():
    (label,) = [label for label, keys in swept({"job": json.dumps(JOB)}).items() if '"rev":0,' in keys["job"]]
    assert label.startswith("delta[1].value = the same, but .rev is 0 instead of 4 (key 'job') mutation=")
    assert (key_in(label), delta_edit_in(label)) == ("job", (1, "value"))


def test_both_tools_try_a_member_with_the_real_keys_and_an_ipv6_address():
    members = MemberFactory(NODE, []).members({"a": "1"}, life_deviations(NODE, {}))
    assert [member.keys for member in members if member.id.gossip_advertise_addr == "[::1]:9"] == [{"a": "1"}]
    message = decode(bytes(list(mutations(introduces({"a": "1"})))[-1][Chitchat]))
    assert (message.digest[0].ip, message.delta[0].ip, message.delta[1].value) == ("::1", "::1", "1")


@pytest.mark.parametrize(("key", "value"), WITH_HOSTS.items())
def test_no_name_is_made_up_from_a_host_or_in_place_of_one(key, value):
    _, deviations = learned({key: value})
    for deviation in deviations:
        assert not has_other_host(deviation.key, deviation.value or "")
        assert not has_other_host(deviation.name, deviation.value or "")
    if key.startswith(("peer", "http", "via")):
        assert not further(deviations)
    else:
        assert further(deviations)
        own_name = key.partition(":")[2]
        made_up = [deviation.value for deviation in deviations if deviation.value and deviation.fault == "other"]
        host_position = r'[:\[]"' if value.startswith("{") else "(^|//)"
        assert not [text for text in made_up if re.search(rf"{host_position}{own_name}\d*\W", text)]


@pytest.mark.parametrize("name", ["localhost", "127.0.0.1:7280", "127.0.0.1"])
def test_members_of_a_node_that_is_named_after_its_host_name_no_other_machine(name):
    host = name.partition(":")[0]
    real, deviations = learned({"url": f"http://{host}:7281/x", "host": host, "peer": f"{host}:7280"})
    variants = [deviation._replace(sorts=side) for deviation in deviations for side in (None, "before", "after")]
    for variant in variants:
        members = MemberFactory(NODE._replace(node_id=name), []).members(real.values, [variant])
        assert not [op for op in keys_in(joining_of(members)) if has_other_host(op.key, op.value)]
