# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the promises of ``fuzz()`` for every place where it can be put, and for every type of message."""

import random
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from itertools import filterfalse
from typing import NamedTuple

import pytest
from scapy.packet import fuzz
from scapy.volatile import RandNum

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from scapy_chitchat.wire import fields, layers
from scapy_chitchat.wire.conditions import inner, versioned_fields
from scapy_chitchat.wire.fuzzing import random_messages
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support.layer_versions import is_in_version
from tests.wire.samples import draw

DRAWS = 30 * len(ProtocolVersion)
REBUILT_DRAWS = 15
"""Rebuilding is slow, and the forms draw much the same packets, so each one only rebuilds a few."""
UNSENT_FIELD = {0: "digest_blocks", 1: "digest_count"}


class Form(NamedTuple):
    stack: Callable
    versions: set[int]
    fuzzes_header: bool = False
    fuzzes_body: bool = True


FORMS = {
    "V0 body": Form(lambda body: Chitchat() / fuzz(body), {0}),
    "V1 body": Form(lambda body: Chitchat(version=1) / fuzz(body), {1}),
    "random version": Form(lambda body: Chitchat(version=RandNum(0, 1)) / fuzz(body), {0, 1}),
    "list of versions": Form(lambda body: Chitchat(version=[0, 1]) / fuzz(body), {0, 1}),
    "everything": Form(lambda body: fuzz(Chitchat() / body), {0, 1}, fuzzes_header=True),
    "header": Form(lambda body: fuzz(Chitchat()) / body, {0, 1}, fuzzes_header=True, fuzzes_body=False),
    "V0 header": Form(lambda body: fuzz(Chitchat(version=0)) / body, {0}, fuzzes_header=True, fuzzes_body=False),
}
BODIES = {
    "Syn": ChitchatSyn(),
    "SynAck": ChitchatSynAck(),
    "Ack": ChitchatAck(),
    "BadCluster": ChitchatBadCluster(),
    "Syn with values": ChitchatSyn(cluster_id="demo", digest=[NodeDigest(node_id="a")]),
    "Ack with values": ChitchatAck(delta=[NodeOp(port=9), KeyValueOp(key="k"), SetMaxVersionOp()]),
}


@pytest.fixture(autouse=True)
def _seed_and_frequent_odd_values(monkeypatch):
    """Make odd values so frequent that a few draws reach every field."""
    monkeypatch.setattr(fields, "ODD_ONE_IN", 3)
    monkeypatch.setattr(random_messages, "ODD_ONE_IN", 3)
    random.seed(1)


def rebuilt(packet):
    return eval(packet.command(), dict(vars(layers)))


def is_only_in_later_version(layer, field):
    """Return whether a field belongs to a protocol version after V1, which FORMS doesn't cover."""
    return inner(field) in versioned_fields(layer) and not any(is_in_version(layer, field, v) for v in (0, 1))


def assert_only_unset_fields_vary(original, draws, unsent=""):
    for field in filterfalse(partial(is_only_in_later_version, type(original)), original.fields_desc):
        given = original.fields.get(field.name)
        values = [drawn.fields.get(field.name) for drawn in draws]
        if given and field.holds_packets:
            for index, item in enumerate(given):
                assert_only_unset_fields_vary(item, [items[index] for items in values])
        elif given or field.name == unsent or isinstance(original.fields.get(fields.measured_by(field)), str):
            assert values == [given] * len(draws), field.name
        else:
            assert any(value != values[0] for value in values), field.name
        if field.name == "ip":
            assert {":" in ip for ip in values if isinstance(ip, str)} == {True, False}


@pytest.mark.parametrize("body", BODIES.values(), ids=BODIES)
@pytest.mark.parametrize("form", FORMS.values(), ids=FORMS)
def test_fuzz_varies_every_unset_field_of_its_layers_and_nothing_else(form, body):
    template = form.stack(body)
    draws = [drawn for _ in range(DRAWS) for drawn in template]
    for drawn in draws[:REBUILT_DRAWS]:
        assert bytes(rebuilt(drawn)) == bytes(drawn)

    bodies_by_version = defaultdict(list)
    for drawn in draws:
        bodies_by_version[drawn.version].append(drawn.payload)

    assert bodies_by_version.keys() & {0, 1} == form.versions
    assert (len({drawn.magic for drawn in draws}) > 1) == form.fuzzes_header
    for version in form.versions:
        bodies = bodies_by_version[version]
        if form.fuzzes_body:
            assert_only_unset_fields_vary(body, bodies, UNSENT_FIELD[version])
        else:
            assert set(map(bytes, bodies)) == {bytes((Chitchat(version=version) / body).payload)}


@pytest.mark.parametrize(
    "body",
    [ChitchatSyn(digest_count=3), ChitchatSyn(digest_blocks=[Block(type=0)]), ChitchatAck(delta_blocks=[Block()])],
    ids=["V0 field", "V1 field", "block"],
)
def test_command_rebuilds_a_draw_that_leaves_out_a_conditional_field(body):
    template = fuzz(Chitchat() / body)
    for drawn in (draw(template) for _ in range(20)):
        assert bytes(rebuilt(drawn)) == bytes(drawn)
