# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the text of ``summary()``, ``show()``, ``repr()``, ``command()`` and ``json()``.

test_printing.py checks that none of them raises, whatever values a packet has.
"""

import json

import pytest
from scapy.fields import RawVal
from scapy.packet import Raw, fuzz
from scapy.volatile import RandChoice, RandNum, RandString

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from tests.support.packets import EVAL_NAMESPACE, SYN, both_versions, dissected_syn_ack, redissect
from tests.wire.samples import ACK, UNKNOWN, end_block, in_udp

# --- summary ---


@pytest.mark.parametrize(
    ("contents", "make_body"),
    [
        ("Syn cluster=a\\x1b[2J digest=0", lambda: ChitchatSyn(cluster_id="a\x1b[2J")),
        ("SynAck digest=2 delta=2 nodes/2 keys", lambda: dissected_syn_ack(1).payload),
        ("Ack delta=0 nodes/0 keys", ChitchatAck),
        ("Ack delta=1 node/1 key", lambda: ChitchatAck(delta=NodeOp() / KeyValueOp())),
        ("BadCluster", ChitchatBadCluster),
    ],
)
def test_summary_shows_the_version_type_and_contents(contents, make_body):
    message = Chitchat(version=1) / make_body()
    assert message.summary() == f"Chitchat V1 {contents}"
    assert message.payload.summary() == f"Chitchat {contents}"
    assert in_udp(message).summary() == f"IP / UDP 127.0.0.1:7281 > 127.0.0.1:7280 / Chitchat V1 {contents}"


@pytest.mark.parametrize(
    ("expected", "make_message"),
    [
        ("Chitchat V0", Chitchat),
        ("Chitchat", lambda: Chitchat(version=ABSENT, type=ABSENT)),
        ("Chitchat version=255 BadCluster", lambda: Chitchat(version=UNKNOWN) / ChitchatBadCluster()),
        ("Chitchat V0 type=Ack BadCluster", lambda: Chitchat(type="Ack") / ChitchatBadCluster()),
        ("Chitchat V0 type=Syn / Raw", lambda: Chitchat(type="Syn") / Raw(b"x")),
        ("Chitchat V0 type=random", lambda: Chitchat(type=RandNum(0, 3))),
        ("Chitchat version=[V0, V1] type=[Syn, 255]", lambda: Chitchat(version=[0, 1], type=[0, UNKNOWN])),
        ("Chitchat V0 Syn digest=0", lambda: Chitchat() / ChitchatSyn(cluster_id=ABSENT)),
        (
            "Chitchat V0 SynAck digest=random delta=random nodes/random keys",
            lambda: Chitchat() / fuzz(ChitchatSynAck()),
        ),
    ],
)
def test_summary_shows_missing_mismatched_and_random_values(expected, make_message):
    assert make_message().summary() == expected


def test_summary_of_a_body_without_a_header_says_so():
    assert ChitchatBadCluster().summary() == "BadCluster (no Chitchat() header)"
    assert "no Chitchat() header" in in_udp(ChitchatSyn()).summary()


def test_summary_of_an_invalid_message_shows_its_error():
    unknown_block_type = Chitchat(bytes.fromhex("53b0 01 00 ff"))
    assert unknown_block_type.summary() == "Chitchat V1 Syn digest=incomplete (bad-block-type at byte 4)"
    assert Chitchat(b"S").summary() == "Chitchat / Malformed too-short (1 bytes)"


@pytest.mark.parametrize(("size", "code"), [(2, "too-short"), (3, "bad-type")])
def test_summary_of_a_truncated_header_does_not_say_0_bytes(size, code):
    assert Chitchat(SYN[:size]).summary().endswith(f"Malformed {code}")


def test_summary_of_a_truncated_message_leaves_out_absent_fields():
    summaries = [Chitchat(SYN[:size]).summary() for size in range(1, len(SYN))]
    assert [summary for summary in summaries if "ABSENT" in summary] == []


@pytest.mark.parametrize(
    ("expected", "make_item"),
    [
        ("a ([::1]:7280): heartbeat 2, max version 0", lambda: NodeDigest(node_id="a", ip="::1", heartbeat=2)),
        ("Section: a, after version 0 / Set Max Version: 0", lambda: NodeOp(node_id="a") / SetMaxVersionOp()),
        ("k [deleted] (version ?)", lambda: KeyValueOp(key="k", status="Delete")),
        (r"\n = ABSENT (version ?), status=255", lambda: KeyValueOp(key="\n", value=ABSENT, status=UNKNOWN)),
        (
            "k = random (version ?), status=random",
            lambda: KeyValueOp(key="k", value=RandString(), status=RandNum(0, 2)),
        ),
        ("Block: uncompressed, 2 bytes / Block: end of stream", lambda: Block(data=b"ab") / end_block()),
    ],
)
def test_summary_of_an_item_shows_its_main_values(expected, make_item):
    assert make_item().summary() == expected


# --- show and repr ---


def test_show_prints_the_magic_number_in_hex():
    assert "magic     = 0xb053" in Chitchat().show(dump=True)


def test_show_escapes_control_characters_in_strings():
    output = NodeDigest(node_id="a\x1b[2J\u202eb\udcff").show(dump=True)
    assert r"'a\x1b[2J\u202eb\udcff'" in output
    assert "\x1b[2J" not in output


def test_load_of_more_than_1000_bytes_is_abbreviated():
    assert "x" * 1000 in repr(Malformed(load=b"x" * 1000))
    assert "and 901 more bytes" in repr(Malformed(load=b"x" * 1001))


def test_repr_of_a_dissected_header_has_all_its_fields():
    assert repr(Chitchat(ACK)).startswith("<Chitchat  magic=0xb053 version=V0 type=Ack |<ChitchatAck ")


def test_repr_only_shows_blocks_if_they_are_broken():
    assert "delta_blocks" not in repr(Chitchat(ACK))
    assert "delta_blocks" in repr(Chitchat(ACK[:-3]))


def test_repr_does_not_show_broken_blocks_that_were_replaced():
    message = Chitchat(ACK[:-3])
    message.delta_blocks = [end_block()]
    assert repr(message).count("Malformed") == repr(message.delta).count("Malformed") == 1


# --- command and json ---


@both_versions
def test_evaluating_command_gives_an_equal_message(version):
    message = dissected_syn_ack(version) / Raw(b"trailing")
    assert eval(message.command(), EVAL_NAMESPACE) == message


def test_command_leaves_out_correct_lengths_but_has_wrong_ones():
    assert "cluster_id_len" not in Chitchat(SYN).command()
    assert "cluster_id_len=9" in redissect(Chitchat() / ChitchatSyn(cluster_id_len=9)).command()


def test_command_leaves_out_the_type_if_a_body_implies_it():
    assert "type=" not in Chitchat().command()
    assert "type=" not in Chitchat(ACK).command()


def test_command_and_json_have_the_type_of_a_header_without_a_body():
    dissected = Chitchat(ACK)
    dissected.remove_payload()
    for header in (dissected, Chitchat(type="Ack")):
        assert header.command().count("type=2") == 1
        assert json.loads(header.json())["type"] == 2


def test_command_of_a_random_list_names_its_layers():
    fuzzed = fuzz(ChitchatSynAck())
    assert fuzzed.digest.command() == "RandItems([NodeDigest])"
    assert fuzzed.delta.command().endswith("], NodeOp)")


@pytest.mark.parametrize(
    "make_body",
    [
        lambda: ChitchatAck(delta=[NodeOp(), b"\1", RawVal(b"\2")]),
        lambda: ChitchatSyn(cluster_id=RandChoice("demo"), cluster_id_len=RandChoice(3)),
    ],
    ids=["bytes as items", "RandChoice"],
)
def test_command_of_unusual_values_builds_the_same_bytes(make_body):
    body = make_body()
    namespace = {**EVAL_NAMESPACE, "RawVal": RawVal, "RandChoice": RandChoice}
    assert bytes(eval(body.command(), namespace)) == bytes(body)


def test_absent_fields_are_null_in_json():
    values = json.loads(Chitchat(b"\x53\xb0").json())
    assert (values["magic"], values["version"], values["type"]) == (0xB053, None, None)


def test_json_shows_a_list_of_values_as_an_array():
    values = json.loads(KeyValueOp(key=["a", "b"], version=[1, None]).json())
    assert (values["key"], values["version"]) == (["a", "b"], [1, None])
