# SPDX-License-Identifier: GPL-2.0-or-later
"""Declares every kind of change at once (every_kind_of_change.txt), and tries messages that are written by hand."""

import random
import re
from operator import itemgetter
from struct import pack

import pytest

from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.recipe import inside_copy
from tests.recipe.patched_project import PatchedProject
from tests.support.agreement import disagreements
from tests.support.capture_files import write_datagrams, write_payloads
from tests.support.captures import FIVE_NODES_PCAP, THREE_NODES_PCAP
from tests.support.commands import json_output_of, output_of
from tests.support.dissecting import matching_frames
from tests.support.releases import V2_EXISTS
from tests.support.tsharks import Tshark, both_dissectors
from tools.recipe import RECIPES

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(max(ProtocolVersion) > 1, reason=V2_EXISTS),
]

SYN, SYN_ACK, ACK = 0, 1, 2
SET, FROZEN = 0, 3


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    changes = (RECIPES / "every_kind_of_change.txt").read_text("utf-8")
    with PatchedProject(tmp_path_factory.mktemp("every-kind"), changes, also_copy=["examples"]) as project:
        project.python("-m", "tools.regenerate", "codec")
        yield project


# --- the bytes ---


def header(message_type, version=2):
    return b"\x53\xb0" + bytes([version, message_type])


def string(text):
    return pack("<H", len(text)) + text.encode()


def option(form, number):
    return b"\0" if number is None else b"\1" + pack(form, number)


def stream(*items):
    data = b"".join(items)
    return b"\2" + pack("<H", len(data)) + data + b"\0" if data else b"\0"


def address(name):
    return pack("<B4BH", 4, 127, 0, 0, ord(name[0]), 7280)


def entry(name, weight=None, max_version=5):
    return string(name) + option("<H", weight) + pack("<Q", 7) + address(name) + pack("<QIBQ", 11, 99, 1, max_version)


def node_op(name, tier=None, last_gc_version=0):
    return b"\0" + string(name) + pack("<Q", 7) + option("<B", tier) + address(name) + pack("<Q", last_gc_version)


def key_value(version, status=SET):
    return b"\1" + string("key") + string("value") + pack("<QB", version, status)


def set_max_version(version, age=None):
    return b"\2" + option("<I", age) + pack("<Q", version)


def label(name, count=None, *, version=2):
    rank = pack("<H", 4) if version == 2 else b""
    return string(name) + option("<Q", count) + bytes([SET]) + string("secret") + rank


def labels(*items):
    return pack("<H", len(items)) + b"".join(items)


def random_message(rng):
    """Return a valid message of V2 or V3, or one with a duplicate or unsorted node."""
    version = rng.choice((2, 2, 3))

    def maybe():
        return rng.choice((None, 0, 200))

    digest = stream(*(entry(name, maybe()) for name in rng.choice(("", "a", "abc", "abc", "aab", "ba"))))
    operations = []
    for name in rng.choice(("", "a", "ab", "ab", "aa")):
        operations += [node_op(name, maybe(), rng.choice((0, 3))), key_value(1), key_value(2, rng.randrange(4))]
        operations += [set_max_version(9, maybe())] * rng.randrange(2)
    some_labels = labels(*(label("zone", maybe(), version=version) for _ in range(rng.randrange(3))))
    return rng.choice(
        (
            header(SYN, version) + digest + string("c") + option("<Q", maybe()),
            header(SYN_ACK, version) + some_labels + digest + stream(*operations),
            header(ACK, version) + stream(*operations) + some_labels,
        )
    )


def damaged(rng, data):
    """Truncate a message, or change up to three of its bytes after the magic number."""
    if rng.random() < 0.3:
        return data[: rng.randrange(1, len(data))]
    changed = bytearray(data)
    for _ in range(rng.randint(1, 3)):
        changed[rng.randrange(2, len(data))] = rng.choice((0, 1, 2, 3, 4, 128, 255, rng.randrange(256)))
    return bytes(changed)


# --- the decoders ---


@both_dissectors
def test_decoders_agree_on_intact_and_damaged_messages(project, tshark, tmp_path):
    rng = random.Random(1)
    messages = [random_message(rng) for _ in range(200)]
    messages += [damaged(rng, random_message(rng)) for _ in range(2000)]
    assert project.call(disagreements, tshark, messages, tmp_path) == []


def read_json(project, messages, folder):
    return project.call(json_output_of, "read", write_datagrams(folder / "read.pcap", messages))


FULL_SYN_ACK = (
    header(SYN_ACK)
    + labels(label("zone", 0), label("rack"))
    + stream(entry("a", 3), entry("b"))
    + stream(node_op("a", 0, last_gc_version=2), key_value(1, FROZEN), set_max_version(9))
)


def test_json_has_the_values_that_were_written_by_hand(project, tmp_path):
    (message,) = read_json(project, [FULL_SYN_ACK], tmp_path)

    assert message["labels"] == [
        {"type": "zone", "count": 0, "kind": "Set", "status": "secret", "rank": 4},
        {"type": "rack", "count": None, "kind": "Set", "status": "secret", "rank": 4},
    ]
    numbers = itemgetter("weight", "heartbeat", "last_gc_version", "epoch", "max_version")
    assert list(map(numbers, message["digest"])) == [(3, 11, 0, 99, 5), (None, 11, 0, 99, 5)]
    node, key, max_version = message["delta"]
    assert (node["tier"], node["last_gc_version"], node["from_version_excluded"]) == (0, 2, 0)
    assert (key["status"], max_version["age"]) == ("Frozen", None)


def test_old_captures_decode_as_before(project):
    for capture in (THREE_NODES_PCAP, FIVE_NODES_PCAP):
        assert project.output_of("read", "--json", capture) == output_of("read", "--json", capture)


@both_dissectors
def test_dissector_labels_show_a_removed_number_as_0(project, tshark, tmp_path):
    ack = header(ACK, 3) + stream(node_op("a")) + labels(label("zone", version=3))
    tree = project.call(Tshark.run, tshark, write_datagrams(tmp_path / "ack.pcap", [ack]), "-V")
    assert "Section: a, after version 0" in tree
    assert "zone: secret, rank 0" in tree


@both_dissectors
@pytest.mark.parametrize(("max_version", "expected"), [(0, []), (5, [2])])
def test_dissector_only_reports_a_reset_if_the_receiver_has_keys(project, tshark, max_version, expected, tmp_path):
    syn = header(SYN) + stream(entry("a", max_version=max_version)) + string("c") + option("<Q", None)
    reset = header(SYN_ACK) + labels() + stream() + stream(node_op("a", tier=1, last_gc_version=3))
    capture = write_payloads(tmp_path / "reset.pcap", [(syn, "10.0.0.1", "10.0.0.2"), (reset, "10.0.0.2", "10.0.0.1")])
    assert project.call(matching_frames, tshark, capture, "chitchat.reset") == expected


@both_dissectors
def test_long_list_before_the_digest_does_not_count_as_part_of_it(project, tshark, tmp_path):
    message = header(SYN_ACK) + labels(label("x" * 60_000)) + stream(entry("b"), entry("a")) + stream()
    assert project.call(disagreements, tshark, [message], tmp_path) == []


# --- Scapy ---


def run_in_scapy(project, script):
    return project.python("-c", f"from scapy.packet import fuzz; from scapy_chitchat import *; {script}").strip()


def test_layers_read_a_removed_number_as_0_and_an_absent_one_as_none(project):
    script = f"p = Chitchat({FULL_SYN_ACK!r}); print([(e.last_gc_version, e.weight) for e in p.digest])"
    assert run_in_scapy(project, script) == "[(0, 3), (0, None)]"


def test_records_can_be_put_into_the_lists_of_a_packet(project):
    body = "ChitchatSynAck(labels=r.labels, digest=r.digest, delta=r.delta)"
    script = f"r = decode({FULL_SYN_ACK!r}); print(decode(Chitchat(version=2) / {body}) == r)"
    assert run_in_scapy(project, script) == "True"


def test_appending_to_a_new_list_after_changing_the_version_leaves_other_packets_alone(project):
    upgrade = f"p = Chitchat({header(ACK, 0) + stream()!r}); p.version = 2; p.labels.append(b'x')"
    assert run_in_scapy(project, f"{upgrade}; print(decode(Chitchat(version=2) / ChitchatAck()).labels)") == "()"


def test_fuzz_varies_the_items_that_were_put_into_a_new_list(project):
    fuzzed = "Chitchat(version=2) / fuzz(ChitchatAck(labels=[Label()]))"
    distinct = f"{{next(iter({fuzzed})).labels[0].status for _ in range(20)}}"
    assert int(run_in_scapy(project, f"from scapy_chitchat.wire.layers import Label; print(len({distinct}))")) > 1


def test_optional_number_without_its_presence_byte_says_what_to_set(project):
    script = "import pytest; print(pytest.raises(ValueError, bytes, Chitchat(version=2) / ChitchatSyn(header=1)).value)"
    assert "set has_header=1" in run_in_scapy(project, script)


# --- the commands ---


def test_read_counts_the_items_of_a_new_list_and_leaves_out_an_absent_number(project, tmp_path):
    ack = header(ACK) + stream() + labels(label("a"), label("b"))
    syn = header(SYN) + stream() + string("c") + option("<Q", None)
    lines = project.output_of("read", write_datagrams(tmp_path / "read.pcap", [ack, ack[:-1], syn])).splitlines()
    assert [line.partition(" B  ")[2] for line in lines] == [
        "delta=0 nodes/0 keys  labels=2",
        "delta=0 nodes/0 keys  labels=at least 1  [field-short]",
        "cluster=c  digest=0",
    ]


def test_anonymizer_replaces_every_string_in_a_new_list(project, tmp_path):
    capture, public = write_datagrams(tmp_path / "private.pcap", [FULL_SYN_ACK]), tmp_path / "public.pcapng"
    project.python("-m", "scapy_chitchat", "anonymize", str(capture), "-o", str(public))

    (message,) = project.call(json_output_of, "read", public)

    assert [(item["count"], item["kind"]) for item in message["labels"]] == [(0, "Set"), (None, "Set")]
    assert re.findall("zone|rack|secret", str(message)) == []


def test_replay_to_an_older_version_skips_a_status_that_it_lacks_and_says_so(project, tmp_path):
    ordinary = header(ACK) + stream(node_op("a"), key_value(1)) + labels()
    capture, output = write_datagrams(tmp_path / "v2.pcap", [FULL_SYN_ACK, ordinary]), tmp_path / "v0.pcap"

    summary = project.output_of("replay", "--protocol", "0", "-w", output, capture)

    assert "not valid in V0: status 3 needs version 2" in summary
    assert [(m["type"], m["findings"]) for m in project.call(json_output_of, "read", output)] == [("Ack", [])]


def test_fuzz_cases_of_an_existing_seed_stay_the_same(project):
    generate = ("fuzz", "generate", "--seed", "3", "-c", "2000", "--json")
    assert project.output_of(*generate).splitlines() == output_of(*generate).splitlines()


def test_new_versions_strategy_varies_lists_optional_numbers_and_statuses(project, tmp_path):
    cases = tmp_path / "cases.pcapng"
    project.output_of("fuzz", "generate", "--strategy", "new-versions", "-c", "200", "-w", cases)
    messages = project.call(json_output_of, "read", cases)
    assert {type(item["count"]) for message in messages for item in message.get("labels", ())} == {int, type(None)}
    assert "Frozen" in {op.get("status") for message in messages for op in message.get("delta", ())}


V0_ACK = header(ACK, 0) + stream(b"\0" + string("a") + pack("<Q", 7) + address("a") + pack("<QQ", 0, 0))


@pytest.mark.parametrize("message", [FULL_SYN_ACK, V0_ACK], ids=["V2", "V0"])
def test_fuzzer_can_reduce_a_case_with_absent_numbers(project, message):
    reduced = project.call(inside_copy.reduce_while_it_has_a_section, message)
    assert len(reduced) <= len(message)
    assert reduced[2] == message[2]


def test_messages_of_every_version_pass_the_core_tests_that_are_generated_from_the_layers(project):
    tests = ["wire/packet/test_truncation.py", "records/test_every_version.py", "wireshark/test_declared_versions.py"]
    assert " passed" in project.python("-m", "pytest", "-q", *(f"tests/{name}" for name in tests))
