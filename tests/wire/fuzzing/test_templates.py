# SPDX-License-Identifier: GPL-2.0-or-later
"""Lists, ranges and subnets in items expand into several messages."""

from itertools import islice

import pytest
from scapy.layers.inet import IP, UDP
from scapy.volatile import RandNum

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    UnbuildableError,
    decode,
    findings,
)
from tests.wire.samples import in_udp


def sent(template):
    return [decode(bytes(packet[Chitchat])) for packet in template]


@pytest.mark.parametrize(
    "values",
    [
        {"node_id": ["a", "b"]},
        {"heartbeat": range(3)},
        {"ip": "127.0.0.0/30", "port": (1, 3)},
        {"ip": ["::1", "fd00::/127"]},
        {"node_id": []},
    ],
    ids=str,
)
def test_item_gives_the_same_values_in_a_message_as_scapy_gives_on_its_own(values):
    template = Chitchat() / ChitchatSyn(digest=[NodeDigest(), NodeDigest(**values)])
    assert [bytes(packet.digest[1]) for packet in template] == [bytes(item) for item in NodeDigest(**values)]


def test_every_combination_is_sent_once():
    delta = [NodeOp(from_version_excluded=[0, 5]) / KeyValueOp(status=["Set", "Delete"])]
    template = Chitchat(version=[0, 1]) / ChitchatSynAck(digest=[NodeDigest(heartbeat=(1, 2))], delta=delta)
    found = [(m.version, m.digest[0].heartbeat, m.delta[1].version, m.delta[1].status) for m in sent(template)]
    assert len(found) == len(set(found)) == 16
    assert {version for _, _, version, _ in found} == {1, 6}
    assert len(list(template)) == 16  # the template is still one


def test_list_in_a_dissected_message_is_expanded():
    packet = in_udp(Chitchat(bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), KeyValueOp()]))))
    packet.delta[1].value = ["a", "bb"]
    assert [message.delta[1].value for message in sent(packet)] == ["a", "bb"]


def test_random_values_are_drawn_for_each_message():
    digest = [NodeDigest(port=[1, 2], heartbeat=RandNum(0, 2**60)), NodeDigest(port=[1, 2])]
    assert len({message.digest[0].heartbeat for message in sent(Chitchat() / ChitchatSyn(digest=digest))}) == 4


def test_huge_subnets_and_more_subnets_than_the_recursion_limit_are_expanded_lazily():
    template = Chitchat() / ChitchatSyn(digest=[NodeDigest(ip="fd00::/64")] * 1100)
    assert [packet.digest[-1].ip for packet in islice(template, 2)] == ["fd00::", "fd00::1"]


def test_expanding_is_not_an_edit_that_conflicts_with_the_blocks():
    body = ChitchatAck(delta=[NodeOp(port=[1, 2])], delta_blocks=[Block(data=[b"a", b"b"])])
    assert {bytes(drawn)[-1:] for drawn in body} == {b"a", b"b"}
    body.delta[0].port = [3, 4]
    with pytest.raises(UnbuildableError, match="has changed"):
        list(body)


@pytest.mark.parametrize(
    ("template", "codes"),
    [
        (Chitchat(version=[0, 9]) / ChitchatSyn(), ["bad-version"]),
        (Chitchat() / ChitchatSyn(cluster_id=["demo", b"\xff", b"\xfe"]), ["bad-utf8", "bad-utf8"]),
        (Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=["a", b"\xff"])]), ["bad-utf8"]),
        (Chitchat() / ChitchatSyn(cluster_id=["a", "b"]), []),
    ],
    ids=["header", "body", "item", "all valid"],
)
def test_findings_checks_every_message_of_a_template(template, codes):
    assert [finding.code for finding in findings(template)] == codes
    assert [finding.code for finding in findings(IP(dst="127.0.0.0/8") / UDP() / template)] == codes


def test_findings_does_not_vouch_for_a_template_without_messages():
    with pytest.raises(ValueError, match="has no messages"):
        findings(Chitchat(version=9) / ChitchatSyn(cluster_id=[]))


def test_findings_refuses_a_template_that_would_take_hours():
    with pytest.raises(ValueError, match="template for more than 1,000 messages"):
        findings(Chitchat() / ChitchatSyn(digest=[NodeDigest(ip="127.0.0.0/8")]))
