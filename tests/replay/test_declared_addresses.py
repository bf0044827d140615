# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the address guards, ``--to-loopback`` and the anonymizer handle every address in the protocol.

The cases come from the layers, so an AddressField in a new message type, operation or version is covered automatically.
Nothing here is sent over the network.
"""

import runpy
from typing import NamedTuple

import pytest
from scapy.packet import Raw

from scapy_chitchat import Chitchat, decode, encode, read_messages
from scapy_chitchat.node.requests import try_decode
from scapy_chitchat.replay import Messages, Pace, names_elsewhere, remote_addresses
from scapy_chitchat.wire.fields import AddressField
from scapy_chitchat.wire.layers import MESSAGES
from scapy_chitchat.wire.lists import ItemsField
from scapy_chitchat.wire.protocol import ProtocolVersion, first_version
from tests.support import ROOT
from tests.support.commands import output_of
from tests.support.layer_versions import fields_in_version, item_layers_in_version
from tests.support.replaying import write_messages

REMOTE, LOCAL = "192.0.2.7", "127.0.0.1"
GUARD_FILE = "scapy_chitchat/replay/remote_addresses.py"


def address_fields(layer, version):
    return [field.name for field in fields_in_version(layer, version) if isinstance(field, AddressField)]


def local_packet(layer, version):
    return layer(**dict.fromkeys(address_fields(layer, version), LOCAL))


class Place(NamedTuple):
    """A place where a message can have an address."""

    version: ProtocolVersion
    body: type
    list_field: ItemsField | None
    """The list that contains ``layer``, or None if ``layer`` is the body itself."""
    layer: type
    field: str

    def __str__(self):
        return f"{self.version.name} {self.body.__name__} {self.layer.__name__}.{self.field}"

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

    def advice(self, function, file):
        return f"Handle {self.layer.__name__}.{self.field} in {function}() in {file}."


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
    assert names_elsewhere(place.message(REMOTE)), place.advice("heard_nodes", GUARD_FILE)


@every_place_in_a_delta
def test_replay_holds_back_a_remote_address_before_an_invalid_operation(place, tmp_path):
    local, remote = (place.message(ip, Raw(b"\xff")) for ip in (LOCAL, REMOTE))
    assert try_decode(remote) is None
    assert passed_by_replay(tmp_path, [local, remote]) == [local], place.advice("has_remote_address_before", GUARD_FILE)


@every_place_in_a_delta
def test_fuzzer_holds_back_a_remote_address_in_a_delta_that_is_too_large_to_decode(place, monkeypatch):
    monkeypatch.setattr(remote_addresses, "LARGEST_DECODED", 1)
    remote = place.message(REMOTE)
    assert try_decode(remote, limit=1) is None
    assert names_elsewhere(remote), place.advice("_undecoded_may_lead_elsewhere", GUARD_FILE)


@every_place
def test_to_loopback_replaces_a_remote_address(place, tmp_path):
    output = tmp_path / "rewritten.pcapng"
    output_of("replay", "--to-loopback", "-w", output, write_messages(tmp_path, [place.message(REMOTE)]))

    rewritten = [captured.message for captured in read_messages(output)]
    advice = place.advice("Rewriter.rewrite", "scapy_chitchat/replay/rewrite.py")
    assert rewritten == [decode(place.message("127.1.0.1"))], advice


@pytest.fixture(scope="module")
def anonymizer():
    """The global variables of examples/anonymize.py."""
    return runpy.run_path(str(ROOT / "examples" / "anonymize.py"))


@every_place
@pytest.mark.parametrize("ip", [REMOTE, "fd00::7"])
def test_anonymizer_replaces_an_address_with_its_alias(place, ip, anonymizer):
    aliases = anonymizer["Aliases"](kept_keys=())
    anonymized = aliases.record(decode(place.message(ip)))

    advice = place.advice("Aliases.record", "examples/anonymize.py")
    assert ip not in repr(anonymized), advice
    assert aliases.ip(ip) in repr(anonymized), advice
    assert decode(encode(anonymized)) == anonymized
