# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``mutations``. The messages are built from the layers, so these tests also cover any addition to them."""

import multiprocessing
import re
import threading
from itertools import product

import pytest
from msgspec import structs
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN
from scapy.utils import rdpcap, wrpcap, wrpcapng
from scapy.volatile import RandLong

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    decode,
    read_messages,
)
from scapy_chitchat.capture.generated_cases import is_generated_case, is_mutation
from scapy_chitchat.capture.mutation_labels import key_in
from scapy_chitchat.fuzz import mutations
from scapy_chitchat.replay import names_elsewhere
from scapy_chitchat.wire.field_contract import holds_items
from scapy_chitchat.wire.layers import MESSAGES
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, ProtocolVersion, first_version
from tests.support.commands import output_of
from tests.support.layer_versions import fields_in_version, filled
from tests.support.spawning import framed, introduces, picked
from tests.support.systems import needs_unix
from tests.support.waiting import TIMEOUT

MACS = {"src": "02:00:00:00:00:01", "dst": "02:00:00:00:00:02"}


def syn_ack(members=1, value="leader"):
    names = [f"m{number}" for number in range(members)]
    delta = [op for name in names for op in (NodeOp(node_id=name), KeyValueOp(key="role", value=value))]
    return Chitchat() / ChitchatSynAck(digest=[NodeDigest(node_id=name, heartbeat=5) for name in names], delta=delta)


def data_of(case):
    return bytes(case[UDP].payload)


def field_of(case):
    return re.match(r"\S+", case.comment.decode())[0]


def on_loopback(message):
    """Return a dissected copy of a message in which every address is a loopback one."""
    message = Chitchat(bytes(message))
    lists = [
        message.getfieldval(field.name)
        for field in message.payload.fields_desc
        if field.name in message.payload.fields and field.holds_packets
    ]
    for layer in [message.payload, *(item for items in lists for item in items)]:
        if layer.fields.get("ip") == "10.0.0.1":
            layer.ip = "127.0.0.1"
    return message


@pytest.mark.parametrize(
    ("kind", "version"),
    [(kind, version) for kind, version in product(MESSAGES, ProtocolVersion) if version >= first_version(kind)],
    ids=lambda value: value.name,
)
def test_every_declared_field_is_mutated(kind, version):
    message = on_loopback(Chitchat(version=version) / filled(MESSAGES[kind], version))
    expected = {field.name for field in Chitchat.fields_desc}
    for field in fields_in_version(MESSAGES[kind], version):
        expected.add(field.name)
        if holds_items(field):
            for item in message.getfieldval(field.name):
                expected |= {f"{field.name}.{own.name}" for own in fields_in_version(type(item), version)}
    cases = list(mutations(message))
    assert {re.sub(r"\[\d+\]", "", field_of(case)) for case in cases} >= expected
    assert len({bytes(message), *map(data_of, cases)}) == len(cases) + 1
    assert not any(len(data_of(case)) > MAX_DATAGRAM or names_elsewhere(data_of(case)) for case in cases)


@pytest.mark.parametrize("version", [0, 1])
def test_a_changed_value_is_the_only_difference_even_in_a_long_list(version):
    packet = syn_ack(members=6)
    packet.version = version
    original = decode(bytes(packet))
    compared = 0
    for case in mutations(packet):
        found = re.match(
            r"(digest|delta)\[(\d+)\]\.(heartbeat|max_version|value) = (\d+|'[^']*') [m(]", case.comment.decode()
        )
        if found:
            name, index, field, value = found[1], int(found[2]), found[3], eval(found[4])
            items = list(getattr(original, name))
            items[index] = structs.replace(items[index], **{field: value})
            assert decode(data_of(case)) == structs.replace(original, **{name: tuple(items)})
            assert getattr(getattr(case, name)[index], field) == value
            compared += 1
    assert compared > 80


def test_only_the_first_two_items_and_the_last_of_each_kind_are_mutated():
    items = {field_of(case).partition(".")[0] for case in mutations(syn_ack(members=9))}
    expected = {*(f"digest[{index}]" for index in (0, 1, 8)), *(f"delta[{index}]" for index in (0, 1, 2, 3, 16, 17))}
    assert {item for item in items if re.match(r"(digest|delta)\[", item)} == expected


def test_packet_is_left_alone_and_the_order_is_fixed():
    frame = Ether(bytes(Ether(**MACS) / IP(dst="127.0.0.2") / UDP(sport=5000, dport=7280) / syn_ack()))
    before = frame.command(), bytes(frame)
    first, second = ([(case.comment, case.time, bytes(case)) for case in mutations(frame)] for _ in range(2))
    assert first == second
    assert (frame.command(), bytes(frame)) == before
    assert first[0][0] == b"magic = 0 mutation=1"


@pytest.mark.parametrize("label", ["magic", "digest[0].port", "delta[1].value", "delta[1]"])
def test_editing_one_copy_leaves_the_others_alone(label):
    cases = list(mutations(syn_ack(members=5)))
    before = list(map(data_of, cases))
    edited = [field_of(case) for case in cases].index(label)
    cases[edited].digest[3].heartbeat = 99
    assert [index for index, case in enumerate(cases) if data_of(case) != before[index]] == [edited]


@needs_unix("fork")
@pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")
def test_forked_child_can_use_the_mutations_that_a_thread_was_reading():
    cases = picked(syn_ack(members=300), r"delta\[1\]\.value ")

    def read():
        for case in cases:
            case.summary()

    thread = threading.Thread(target=read)
    child = multiprocessing.get_context("fork").Process(target=read)
    thread.start()
    child.start()
    thread.join()
    child.join(TIMEOUT)
    child.kill()
    assert child.exitcode == 0


def test_copy_of_a_message_is_mutated_and_not_the_frame_that_it_came_from():
    message = (IP() / UDP() / syn_ack())[Chitchat].copy()
    message.delta[1].value = "edited"
    assert (
        decode(data_of(next(case for case in mutations(message) if field_of(case) == "digest[0].port"))).delta[1].value
        == "edited"
    )


def test_random_values_are_drawn_once():
    packet = Chitchat() / ChitchatSyn(digest=[NodeDigest(heartbeat=RandLong())])
    cases = [case for case in mutations(packet) if field_of(case) == "digest[0].port"]
    assert len({decode(data_of(case)).digest[0].heartbeat for case in cases}) == 1


@pytest.mark.parametrize("save", [wrpcap, wrpcapng])
@pytest.mark.parametrize(
    "headers",
    [None, IP(dst="127.0.0.2") / UDP(dport=9000), Ether(**MACS) / IPv6(src="::1", dst="::1") / UDP(dport=9000)],
    ids=["bare", "IPv4", "IPv6"],
)
def test_every_local_mutation_survives_in_a_file_and_passes_the_gate(tmp_path, headers, save):
    cases = list(mutations(syn_ack() if headers is None else type(headers)(bytes(headers / syn_ack()))))
    save(str(tmp_path / "sweep"), cases)
    assert all(is_mutation(message.datagram) for message in read_messages(tmp_path / "sweep"))
    output_of("replay", "-w", tmp_path / "sent.pcapng", "--to", "127.0.0.1:7290", tmp_path / "sweep")
    assert [message.data for message in read_messages(tmp_path / "sent.pcapng", [7290])] == list(map(data_of, cases))


def test_mutations_in_a_tunnel_leave_room_for_its_headers(tmp_path):
    below = Ether(**MACS) / IP(src="127.0.0.1", dst="127.0.0.1")
    message = Chitchat() / ChitchatSyn(cluster_id="c" * 49049, digest=[NodeDigest(ip="127.0.0.1")])
    cases = list(mutations(below / UDP(sport=50000, dport=4789) / VXLAN(flags=8) / below / UDP() / message))
    wrpcapng(str(tmp_path / "sweep"), cases)
    assert len(cases) == len(list(mutations(message))) - 1


def test_packet_from_the_network_keeps_its_addresses(tmp_path):
    frame = IP(src="192.0.2.1", dst="192.0.2.2") / UDP(sport=7280, dport=7280) / syn_ack()
    wrpcapng(str(tmp_path / "sweep"), mutations(frame))
    assert {(packet[IP].src, packet[UDP].sport) for packet in rdpcap(str(tmp_path / "sweep"))} == {("192.0.2.1", 7280)}
    assert not any(is_generated_case(message.datagram) for message in read_messages(tmp_path / "sweep"))


@pytest.mark.parametrize(
    ("packet", "error", "advice"),
    [
        ([syn_ack()], TypeError, "one Scapy packet"),
        (ChitchatAck(), ValueError, r"put Chitchat\(\) in front"),
        (Chitchat(magic=0) / ChitchatAck(), ValueError, "start from a valid one"),
        (Chitchat() / ChitchatSyn(cluster_id="c" * 65535), ValueError, "too large to fit"),
        (Chitchat() / ChitchatSyn(digest=[NodeDigest(ip="192.0.2.1")]), ValueError, "--to-loopback"),
        (syn_ack(value="192.0.2.9:5432"), ValueError, "--to-loopback"),
    ],
    ids=["list", "no header", "invalid", "too large", "remote member", "remote value"],
)
def test_unsuitable_packet_is_refused_at_once(packet, error, advice):
    with pytest.raises(error, match=advice):
        mutations(packet)


# --- the user's keys ---


def labels_of(packet):
    return [case.comment.decode() for case in mutations(packet)]


def test_first_key_of_each_kind_is_left_out_and_gets_derived_values_and_names():
    keys = {"a": "x", "b": "x", "quota:1": "100/60", "quota:2": "5/60", "c": "x"}
    changes = {label.partition(" mutation=")[0] for label in labels_of(introduces(keys, others=["erin"]))}
    expected = ["left out", "value = ''", "value = '100/0'", "value = 'dave'", "value = 'erin'", "key = 'quota:-1'"]
    assert changes >= {f"delta[3]{'.' if '=' in text else ' '}{text} (key 'quota:1')" for text in expected}
    assert not any("(key 'quota:2')" in change for change in changes)


def test_only_one_name_hits_the_crates_panic():
    names = [decode(data_of(case)).delta[1].key for case in picked(introduces({"a": "x"}), r"delta\[1\]\.key = '")]
    assert [name for name in names if not name[:1].isascii()] == ["é"]


def test_label_quotes_a_value_truly_or_says_that_it_is_abbreviated():
    compared = 0
    for case in picked(introduces({"queues": "mail-and-post,video-and-audio"}), r"delta\[1\]\.value = ['\"]"):
        shown, length = re.match(r".*? = (.*?)(?: <(\d+) characters>)? \(key", case.comment.decode()).groups()
        value = decode(data_of(case)).delta[1].value
        assert len(value) == int(length) if length else value == eval(shown)
        compared += 1
    assert compared > 50


@pytest.mark.parametrize("key", ["role", "it's", "a\"b'c\\", ") mutation=1", "\n"])
def test_label_gives_back_the_keys_name(key):
    assert {key_in(case.comment.decode()) for case in picked(introduces({key: "x"}), r"delta\[1\]")} == {key}


def collected_lease():
    packet = introduces({"a": "x"})
    packet.delta[0].last_gc_version, packet.delta[1].status = 9, "DeleteAfterTtl"
    return packet


@pytest.mark.parametrize(
    "packet",
    [introduces({"a": "x"}, after=17), framed(ChitchatAck(delta=introduces({"a": "x"}).delta)), collected_lease()],
    ids=["gap", "Ack", "collected"],
)
def test_keys_that_a_fresh_node_ignores_are_also_mutated_in_a_syn_ack_from_version_0(packet):
    as_captured, rebuilt = picked(packet, r"delta\[1\]\.value = '' ")
    assert b"SynAck" not in as_captured.comment
    assert b" in a SynAck from version 0 " in rebuilt.comment
    message = decode(data_of(rebuilt))
    assert [entry.node_id for entry in message.digest] == ["dave"]
    assert (message.delta[0].from_version_excluded, message.delta[0].last_gc_version) == (0, 0)


def test_too_many_kinds_of_keys_get_a_warning_at_once():
    with pytest.warns(UserWarning, match="only the first 64 of 65 kinds"):
        mutations(introduces({"k" * length: "" for length in range(1, 66)}))


def test_members_name_is_never_tried_as_a_host():
    labels = labels_of(introduces({"db_host": "localhost", "leader": ""}, others=["prod-db"]))
    assert [label.split()[0] for label in labels if "'prod-db'" in label] == ["delta[2].value"]
