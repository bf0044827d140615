# SPDX-License-Identifier: GPL-2.0-or-later
"""What somebody who knows Scapy types first: fuzz(), an import, a question about a packet, sr1."""

from __future__ import annotations

import pickle
import random
import re
import subprocess
import sys
from pathlib import Path

import pytest
from scapy.fields import LELongField
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment, fragment6
from scapy.packet import Padding, Raw, fuzz
from scapy.volatile import RandBin, RandNum

import scapy_chitchat
from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatNode_am,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    NotDissected,
    decode,
    encode,
    findings,
    read_messages,
)
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.records.classes import SynAck
from scapy_chitchat.wire.lists import ItemsField
from tests.support import ROOT
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.namespaces import namespace

TO_NODE = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7281, dport=7280)
REAL = next(each.data for each in read_messages(FIVE_NODES_PCAP) if len(each.values().get("delta", ())) > 2)


def drawn(packet, count=500):
    random.seed(1)
    return [bytes(packet) for _ in range(count)]


def codes(packet):
    return [each.code for each in findings(packet)]


@pytest.mark.long
@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize("body", [ChitchatSyn, ChitchatSynAck, ChitchatAck])
def test_real_node_accepts_most_fuzzed_messages_but_not_all(ask_oracle, body, version):
    messages = drawn(Chitchat(version=version) / fuzz(body()))
    assert len(set(messages)) > 400
    accepted = [decode(data) for data, verdict in zip(messages, ask_oracle(messages), strict=True) if verdict["ok"]]
    assert 250 < len(accepted) < 480
    assert sum(all(getattr(each, name, True) for name in ("digest", "delta")) for each in accepted) > 150


def test_fuzz_fills_lists_with_every_kind_of_item_reproducibly():
    packet = Chitchat() / fuzz(ChitchatSynAck())
    messages = drawn(packet, 30)
    assert messages == drawn(packet, 30) == drawn(pickle.loads(pickle.dumps(packet)), 30)
    accepted = [decode(data) for data in messages if all(each.severity != "error" for each in findings(data))]
    items = [item for message in accepted for item in (*message.digest, *message.delta)]
    assert {type(item).__name__ for item in items} == {"NodeDigest", "NodeOp", "KeyValueOp", "SetMaxVersionOp"}
    assert all(stays_here(entry.gossip_advertise_addr) for message in accepted for entry in message.digest)
    assert "digest=random" in fuzz(packet).summary()


def test_fuzz_keeps_lists_that_were_set():
    appended = ChitchatSynAck(digest=[])
    appended.delta.append(NodeOp(node_id="mine"))
    for body in (ChitchatSynAck(digest=[], delta=[NodeOp(node_id="mine")]), appended):
        cases = [next(iter(fuzz(Chitchat() / body))) for _ in range(10)]
        assert {(len(case.digest), *(op.node_id for op in case.delta)) for case in cases} == {(0, "mine")}
        assert len({case.delta[0].generation_id for case in cases}) > 1
    assert ChitchatSynAck().delta == []


def test_draw_of_a_fuzzed_message_always_builds_to_the_same_bytes():
    for _ in range(20):
        case = next(iter(Chitchat() / fuzz(ChitchatSynAck(digest=[NodeDigest()]))))
        assert bytes(TO_NODE / case)[28:] == bytes(case) == bytes(case)


@pytest.mark.parametrize(
    "imports",
    [
        "import scapy.layers.inet, scapy_chitchat",
        "import scapy_chitchat, sys; assert 'scapy' not in sys.modules",
        "import scapy_chitchat.capture, importlib.util; importlib.util.find_spec('scapy.layers.inet')",
        "import scapy.config, scapy_chitchat",
    ],
)
def test_layers_are_bound_whatever_the_import_order(imports):
    use = "from scapy.layers.inet import UDP; print(UDP(bytes.fromhex('1c701c70000c000053b00003')).lastlayer().name)"
    printed = subprocess.run([sys.executable, "-c", f"{imports}\n{use}"], capture_output=True, text=True)
    assert printed.stdout == "ChitchatBadCluster\n", printed.stderr


def test_all_lists_every_lazily_exported_name():
    assert set(scapy_chitchat.__all__) == {name for names in scapy_chitchat._HOMES.values() for name in names}
    assert set(scapy_chitchat.__all__) <= set(dir(scapy_chitchat))


def test_findings_accepts_any_layer_of_a_packet():
    packet = IP(bytes(TO_NODE / Chitchat() / ChitchatSyn(cluster_id=b"\xff")))
    assert [codes(layer) for layer in (packet, packet[Chitchat], packet[ChitchatSyn])] == [["bad-utf8"]] * 3
    assert codes(TO_NODE / Raw(b"no gossip")) == ["bad-magic"]
    padded = IP(bytes(TO_NODE / Chitchat() / ChitchatBadCluster()) + bytes(14))
    assert Padding in padded
    assert (codes(padded), decode(padded).type) == ([], "BadCluster")


def test_message_beyond_max_items_is_not_dissected_rather_than_malformed():
    keys = [KeyValueOp(key="k", version=version) for version in range(1, 6000)]
    packet = Chitchat(bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), *keys])))
    assert "max_items" in packet[NotDissected].reason
    assert Malformed not in packet
    assert "not dissected further" in packet.summary()
    assert codes(packet) == []


def test_records_and_packets_can_be_mixed_in_lists():
    record, packet = decode(REAL), Chitchat(REAL)
    assert bytes(Chitchat(version=1) / ChitchatSynAck(digest=record.digest, delta=list(record.delta))) == REAL
    assert encode(SynAck(1, digest=packet.digest, delta=[*packet.delta[:2], *record.delta[2:]])) == REAL
    with pytest.raises(ValueError, match="NodeDigest is not a valid item in a delta"):
        ChitchatAck(delta=record.digest)


def test_summary_shows_a_type_that_differs_from_the_body():
    assert (Chitchat(type=2) / ChitchatSyn()).summary().startswith("Chitchat V0 type=Ack Syn ")
    assert (Chitchat(type=0) / Raw(b"x")).summary() == "Chitchat V0 type=Syn / Raw"
    assert "1 node/1 key" in ChitchatAck(delta=NodeOp() / KeyValueOp()).summary()


def test_summary_of_a_body_without_a_header_says_so():
    assert "no Chitchat() header" in (TO_NODE / ChitchatSyn()).summary()
    assert "header" not in (Chitchat() / ChitchatSyn())[ChitchatSyn].summary()


@pytest.mark.parametrize("version", [0, 1])
def test_partly_captured_datagram_is_not_dissected_rather_than_malformed(version):
    entries = [NodeDigest(node_id=random.Random(number).randbytes(20).hex()) for number in range(100)]
    message = Chitchat(version=version) / ChitchatSyn(digest=entries)
    over_ipv6 = IPv6(src="::1", dst="::1") / IPv6ExtHdrFragment() / UDP(sport=7280, dport=7280) / message
    for first in (IP(bytes(fragment(TO_NODE / message, 1480)[0])), IPv6(bytes(fragment6(over_ipv6, 1280)[0]))):
        assert "first IP fragment" in first.summary()
        assert "session=ChitchatSession" in first[NotDissected].reason
        assert codes(first) == ["cut"]
    assert IP(bytes(TO_NODE / message)[:500])[NotDissected].code == "cut"
    assert IP(bytes(TO_NODE / Raw(bytes(message)[:500])))[Malformed].code.endswith("-short")


def test_answers_compares_type_and_version():
    syn_ack, ack, syn = Chitchat(REAL), Chitchat(version=1) / ChitchatAck(), Chitchat(version=1) / ChitchatSyn()
    for request in (syn, Raw(bytes(syn)), Chitchat(version=1, type=0) / Raw(bytes(syn.payload)), syn / b"trailing"):
        assert syn_ack.answers(request)
        assert not ack.answers(request)
    assert ack.answers(syn_ack)
    assert not syn_ack.answers(Chitchat(version=0) / ChitchatSyn())
    assert not syn.answers(Raw(b"no gossip"))  # that is the node's own gossip
    assert Chitchat(bytes(Chitchat(version=1, type=99))).answers(syn)


@pytest.mark.parametrize(
    "invalid",
    [
        Chitchat(type=1) / Raw(b"x"),
        Chitchat() / ChitchatSynAck(digest_count=1),
        Chitchat() / ChitchatSynAck(delta=[KeyValueOp()]),
        *(Chitchat(**{name: 99}) / ChitchatSynAck() for name in ("magic", "version", "type")),
        Raw(b"x"),
    ],
    ids=range(7),
)
def test_response_to_an_invalid_message_answers_it(invalid):
    ack = Chitchat() / ChitchatAck()
    assert ack.answers(invalid)
    assert ack.answers(Raw(bytes(invalid)))


def test_answers_and_hashret_draw_no_random_values():
    answer = IP(bytes(IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7280, dport=7281) / Chitchat() / ChitchatAck()))
    for message in (
        Chitchat(version=RandNum(0, 1), type=RandNum(0, 3)) / ChitchatSynAck(),
        fuzz(Chitchat() / ChitchatSynAck()),
        Raw(load=RandBin(9)),
    ):
        request, before = TO_NODE / message, random.getstate()
        assert answer.hashret() == request.hashret()
        assert answer.answers(request)
        assert random.getstate() == before


def test_items_have_the_message_body_as_their_parent():
    dissected = Chitchat(REAL)
    for packet in (dissected, dissected.copy(), pickle.loads(pickle.dumps(dissected))):
        assert all(item.parent is packet.payload for item in (*packet.digest, *packet.delta))


def test_chitchat_node_am_accepts_a_path_or_json_as_a_string(tmp_path: Path):
    (path := tmp_path / "cluster.json").write_text(text := '{"cluster_id": "c", "members": []}')
    assert [ChitchatNode_am(cluster=each).cluster.cluster_id for each in (str(path), text)] == ["c", "c"]
    with pytest.raises(FileNotFoundError):
        ChitchatNode_am(cluster="typo.json")


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
def test_manual_example_gives_a_real_node_a_key_and_then_makes_it_panic(peer: Path, tmp_path: Path):
    page = (ROOT / "docs" / "scapy.md").read_text("utf-8")
    sections = page.partition("## Send a crafted SynAck\n")[2].partition("## Answer as a node\n")[0]
    send, *fuzzing = re.findall(r"```python\n(.*?)```", sections, re.S)
    ports = "opened = [GossipSocket(f'127.0.0.1:{port}') for port in (7281, 20000, 20001)]"
    send = f"from scapy.all import *\nfrom scapy_chitchat import *\n{ports}\n{send}"
    without_digest = re.sub(r" +digest=.*\n", "", send)
    large = random.Random(1).randbytes(3000).hex()  # so that the Ack has several fragments
    words = f"node --version 0.13 --node-id n --cluster-id demo --listen 127.0.0.1:7280 --key k={large}"
    with namespace("manual") as inside:
        node = subprocess.Popen(
            [*inside, peer, *words.split(), "--interval", "3600000"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        try:
            node.stdout.readline()
            ignored, done = (
                subprocess.run(
                    [*inside, sys.executable, "-c", program], cwd=tmp_path, capture_output=True, text=True, timeout=300
                )
                for program in (without_digest, send + "".join(fuzzing))
            )
        finally:
            node.kill()
            node.communicate()
    ack = "Chitchat V0 Ack delta=1 node/1 key\n"
    assert ack in ignored.stdout, ignored.stderr
    assert "made-up" not in ignored.stdout
    assert ack in done.stdout, done.stderr
    assert "made-up {'colour': 'blue'}\n" in done.stdout
    assert re.search("AssertionError: no answer to .*(non-ascii-key|lowered-max-version)", done.stderr)
    assert len(list(read_messages(tmp_path / "sent.pcap"))) == 20


@pytest.mark.parametrize(
    ("header", "layer", "values"),
    [
        ({"version": 1}, ChitchatSyn, {"digest_count": 9}),
        ({"version": 0}, ChitchatSyn, {"digest_blocks": [Block(type=0)]}),
        (None, Block, {"type": 0, "data": b"not there"}),
    ],
)
def test_setting_a_field_that_is_not_on_the_wire_raises(header, layer, values):
    given, assigned = layer(**values), layer()
    for name, value in values.items():
        setattr(assigned, name, value)
    for packet in (given, assigned):
        with pytest.raises(ValueError, match=[*values][-1]):
            bytes(packet if header is None else Chitchat(**header) / packet)


def test_delta_beyond_the_dissection_limit_is_not_called_malformed():
    keys = [KeyValueOp(key=f"k{version}", value="x" * 60_000, version=version) for version in range(1, 40)]
    data = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), *keys]))
    packet = Chitchat(data)
    assert len(decode(data).delta) == 40
    assert (NotDissected in packet, Malformed in packet, bytes(packet)) == (True, False, data)


@pytest.mark.parametrize("address", ["10.0.0.1:7281", "[fe80::1]:9"])
def test_packets_and_records_both_have_ip_port_and_gossip_advertise_addr(address):
    digest, delta = [NodeDigest(gossip_advertise_addr=address)], [NodeOp(gossip_advertise_addr=address)]
    data = bytes(Chitchat() / ChitchatSynAck(digest=digest, delta=delta))
    items = [item for message in (Chitchat(data), decode(data)) for item in (*message.digest, *message.delta)]
    ip, _, port = address.rpartition(":")
    assert [(item.gossip_advertise_addr, item.ip, item.port) for item in items] == [
        (address, ip.strip("[]"), int(port))
    ] * 4


def test_item_subclass_with_an_extra_field_round_trips():
    class Entry(NodeDigest):
        fields_desc = [*NodeDigest.fields_desc, LELongField("term", 0)]

    class Syn(ChitchatSyn):
        fields_desc = [
            ItemsField("digest", [Entry], count_from="digest_count") if field.name == "digest" else field
            for field in ChitchatSyn.fields_desc
        ]

    data = bytes(Syn(cluster_id="prod", digest=[Entry(node_id="a", term=7), Entry(node_id="b", term=8)]))
    read = Syn(data)
    assert ([(entry.node_id, entry.term) for entry in read.digest], read.cluster_id) == ([("a", 7), ("b", 8)], "prod")
    assert bytes(read) == data
