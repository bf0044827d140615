# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the address guards, ``--to-loopback`` and the anonymizer handle every address in the protocol.

The cases come from the layers, so an AddressField in a new message type, operation or version is covered automatically.
Nothing here is sent over the network.
"""

import ast
import random
from typing import NamedTuple

import pytest
from scapy.packet import Raw, fuzz

from scapy_chitchat import Chitchat, decode, encode, read_messages
from scapy_chitchat.capture.anonymize.aliases import Aliases
from scapy_chitchat.fuzz.seeds import loopback_seeds
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.node.requests import try_decode
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.records.sections import with_ids
from scapy_chitchat.replay import Messages, Pace, names_elsewhere
from scapy_chitchat.replay.safety import remote_addresses
from scapy_chitchat.wire.fields import AddressField
from scapy_chitchat.wire.layers import MESSAGES, TYPE_NAMES, NodeOp
from scapy_chitchat.wire.lists.items_field import ItemsField
from scapy_chitchat.wire.protocol import MessageType, ProtocolVersion, first_version
from tests.support import ROOT
from tests.support.commands import output_of
from tests.support.layer_versions import fields_in_version, item_layers_in_version
from tests.support.replaying import write_messages
from tests.support.sources import PACKAGE, definitions

REMOTE, LOCAL = "192.0.2.7", "127.0.0.1"
GUARD_FILE = "scapy_chitchat/replay/safety/remote_addresses.py"
SHORTCUT_ADVICE = " It takes a shortcut unless the message is in WITH_OWN_ADDRESS, in scapy_chitchat/records/codec.py."

NEVER_MADE_UP = {"NodeDigest.ip", "NodeOp.ip"}
"""The addresses that our own messages always set, or whose default does no harm."""


def address_fields(layer, version):
    return [field.name for field in fields_in_version(layer, version) if isinstance(field, AddressField)]


def local_packet(layer, version):
    packet = layer(**dict.fromkeys(address_fields(layer, version), LOCAL))
    if "delta" in packet.fieldtype:  # an empty one can't be too large to decode
        packet.delta = [local_packet(NodeOp, version)]
    return packet


class Place(NamedTuple):
    """A place where a message can have an address."""

    version: ProtocolVersion
    body: type
    list_field: ItemsField | None
    """The list that contains ``layer``, or None if ``layer`` is the body itself."""
    layer: type
    field: str

    def __str__(self):
        return f"{self.version.name} {self.body.__name__} {self.name}"

    def message(self, ip, *later_items):
        """Return the bytes of a message that has ``ip`` in this place, and loopback addresses everywhere else."""
        header = Chitchat(version=self.version)
        packet = local_packet(self.layer, self.version)
        packet.setfieldval(self.field, ip)
        if self.list_field is None:
            return bytes(header / packet)
        items = [packet, *later_items]
        if self.list_field.section not in (None, self.layer):
            items.insert(0, local_packet(self.list_field.section, self.version))
        body = local_packet(self.body, self.version)
        body.setfieldval(self.list_field.name, items)
        return bytes(header / body)

    @property
    def name(self):
        return f"{self.layer.__name__}.{self.field}"

    def advice(self, function, file):
        return f"Handle {self.name} in {function}() in {file}."


def places_in(body, version):
    for name in address_fields(body, version):
        yield Place(version, body, None, body, name)
    for field in fields_in_version(body, version):
        if isinstance(field, ItemsField):
            for layer in item_layers_in_version(field, version):
                for name in address_fields(layer, version):
                    yield Place(version, body, field, layer, name)


PLACES = [
    place
    for message_type, body in MESSAGES.items()
    for version in ProtocolVersion
    if version >= first_version(message_type)
    for place in places_in(body, version)
]
DELTA_PLACES = [place for place in PLACES if place.list_field and place.list_field.name == "delta"]
every_place = pytest.mark.parametrize("place", PLACES, ids=str)
every_place_in_a_delta = pytest.mark.parametrize("place", DELTA_PLACES, ids=str)


def passed_by_replay(folder, messages):
    capture = write_messages(folder, messages)
    return [sent.data for sent in Messages([capture], pace=Pace(asap=True), ports=[7280], keep_to=f"{LOCAL}:7280")]


def test_known_addresses_are_found_in_the_layers():
    assert "V0 ChitchatSyn NodeDigest.ip" in map(str, PLACES)
    assert "V1 ChitchatAck NodeOp.ip" in map(str, DELTA_PLACES)


@every_place
def test_replay_only_holds_back_a_remote_address(place, tmp_path):
    local, remote = place.message(LOCAL), place.message(REMOTE)
    assert passed_by_replay(tmp_path, [local, remote]) == [local], place.advice("named_nodes", GUARD_FILE)


@every_place
def test_fuzzer_only_holds_back_a_remote_address(place):
    assert not names_elsewhere(place.message(LOCAL))
    assert names_elsewhere(place.message(REMOTE)), place.advice("heard_nodes", GUARD_FILE) + SHORTCUT_ADVICE


@every_place
def test_fuzzer_passes_a_local_message_wherever_it_is_cut_off(place):
    local = place.message(LOCAL)
    for size in range(len(local)):
        assert not names_elsewhere(local[:size]), place.advice("has_remote_address_before", GUARD_FILE)


@every_place_in_a_delta
def test_replay_holds_back_a_remote_address_before_an_invalid_operation(place, tmp_path):
    local, remote = (place.message(ip, Raw(b"\xff")) for ip in (LOCAL, REMOTE))
    assert try_decode(remote) is None
    assert passed_by_replay(tmp_path, [local, remote]) == [local], place.advice("has_remote_address_before", GUARD_FILE)


@pytest.mark.parametrize("place", [place for place in PLACES if hasattr(place.body, "delta")], ids=str)
def test_fuzzer_holds_back_a_remote_address_in_or_beside_a_delta_that_is_too_large_to_decode(place, monkeypatch):
    monkeypatch.setattr(remote_addresses, "LARGEST_DECODED", 1)
    remote = place.message(REMOTE)
    assert try_decode(remote, limit=1) is None
    assert names_elsewhere(remote), place.advice("_undecoded_may_lead_elsewhere", GUARD_FILE) + SHORTCUT_ADVICE


@every_place
def test_to_loopback_replaces_a_remote_address(place, tmp_path):
    output = tmp_path / "rewritten.pcapng"
    output_of("replay", "--to-loopback", "-w", output, write_messages(tmp_path, [place.message(REMOTE)]))

    rewritten = [captured.message for captured in read_messages(output)]
    advice = place.advice("Rewriter.rewrite", "scapy_chitchat/replay/rewrite/rewriter.py")
    assert rewritten == [decode(place.message("127.149.2.7"))], advice


@every_place
def test_fuzzer_moves_a_captured_address_to_loopback(place):
    (moved,) = loopback_seeds([place.message(REMOTE)], LOCAL, print)
    assert REMOTE not in repr(decode(moved)), place.advice("with_ids", "scapy_chitchat/records/sections.py")


@every_place
def test_scapy_fuzz_only_draws_loopback_addresses(place):
    random.seed(1)
    fuzzed = Chitchat(version=place.version) / fuzz(place.body())
    bodies = [next(iter(fuzzed)).payload for _ in range(30)]
    parts = bodies
    if place.list_field:
        parts = [item for body in bodies for item in body.getfieldval(place.list_field.name)]

    drawn = {part.getfieldval(place.field) for part in parts if type(part) is place.layer}

    is_too_new = place.list_field and place.layer not in item_layers_in_version(place.list_field, ProtocolVersion.V0)
    assert drawn or is_too_new  # fuzz() only draws the operations that V0 has
    # An address of the wrong size is drawn as bytes.
    remote = [
        ip for ip in drawn if not (ip[0] == 127 if isinstance(ip, bytes) else ip.startswith("127.") or ip == "::1")
    ]
    assert remote == [], place.advice("AddressField.randval", "scapy_chitchat/wire/fields.py")


def test_renaming_a_node_leaves_an_operation_about_another_node_alone():
    for place in DELTA_PLACES:
        if place.layer is not NodeOp:
            message = decode(place.message(REMOTE))
            renamed = with_ids(
                message, lambda node: node._replace(node_id="new") if stays_here(node.gossip_advertise_addr) else node
            )
            advice = place.advice("Section.about", "scapy_chitchat/records/sections.py")
            assert item_bytes(renamed.delta[-1], place.version) == item_bytes(message.delta[-1], place.version), advice


def builders_of(layer):
    """Yield the functions that create a layer's record for `probe`, `replay` or the simulated node to send."""
    record = TYPE_NAMES.get(layer, layer.__name__)
    for path in sorted([*PACKAGE.glob("node/*.py"), *PACKAGE.glob("replay/*.py")]):
        for name, definition in definitions(ast.parse(path.read_text("utf-8")).body):
            calls = (node for node in ast.walk(definition) if isinstance(node, ast.Call))
            only_validates = name == "_checked_rewriting"
            if any(ast.unparse(call.func) == record for call in calls) and not only_validates:
                yield f"{name}() in {path.relative_to(ROOT).as_posix()}"


def test_builders_of_a_syn_include_the_request_of_a_probe():
    assert "syn() in scapy_chitchat/node/requests.py" in builders_of(MESSAGES[MessageType.Syn])


def test_messages_that_we_build_do_not_claim_a_made_up_address():
    layers = {place.name: place.layer for place in PLACES if place.name not in NEVER_MADE_UP}
    lines = [f"Handle {name} in {builder}." for name, layer in layers.items() for builder in builders_of(layer)]
    if lines:
        advice = (
            "An address that isn't set is sent as its field's default, where another node may well be listening. That "
            "also happens when `replay --protocol` converts an older message. Once you have set it in those places, "
            "or know that nodes don't use it, add it to NEVER_MADE_UP in this file."
        )
        pytest.fail("\n".join([*lines, advice]), pytrace=False)


@every_place
@pytest.mark.parametrize("ip", [REMOTE, "fd00::7"])
def test_anonymizer_replaces_an_address_with_its_alias(place, ip):
    aliases = Aliases(kept_keys=())
    anonymized = aliases.record(decode(place.message(ip)))

    advice = place.advice("Aliases.record", "scapy_chitchat/capture/anonymize/aliases.py")
    assert ip not in repr(anonymized), advice
    assert aliases.ip(ip) in repr(anonymized), advice
    assert decode(encode(anonymized)) == anonymized  # this fails if any other address is treated as a plain string
