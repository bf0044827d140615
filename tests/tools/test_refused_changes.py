# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a change which can't be declared stops ``tools.regenerate`` with one sentence that names the field."""

import subprocess
import sys

import pytest

from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support.project_copies import copy_environment, copy_project

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(max(ProtocolVersion) > 1, reason="these tests declare a V2 of their own"),
]

HELPERS = """
from scapy.fields import *
from scapy_chitchat.wire.conditions import Before, Since
from scapy_chitchat.wire.packet import WirePacket

def new(field):
    return ConditionalField(field, Since("version", 2))

def old(field):
    return ConditionalField(field, Before("version", 2))

def counted_list(name, *layers):
    count = FieldLenField(f"{name}_count", None, count_of=name, fmt="<H")
    return new(count), new(ItemsField(name, layers, count_from=count.name))

class Extra(WirePacket):
    fields_desc = [LELongField("size", 0)]

class Register(WirePacket):
    fields_desc = [LELongField("size", 0)]

class Empty(WirePacket):
    fields_desc = [old(LELongField("size", 0))]
"""

HEARTBEAT = 'LELongField("heartbeat", 0)'
FROM_VERSION = 'LELongField("from_version_excluded", 0)'
KEY_VERSION = 'LELongField("version", 1)'
STATUS = 'KnownByteField("status", DeletionStatus.Set, DeletionStatus, refused_as="bad-status")'
MODE = 'KnownByteField("mode", 0, DeletionStatus, refused_as="bad-status")'
GENERATION = 'LELongField("generation_id", 0)'
CLUSTER_ID = 'StringField("cluster_id", "", length_from="cluster_id_len")'
CLUSTER_ID_LEN = 'FieldLenField("cluster_id_len", None, length_of="cluster_id", fmt="<H")'
SET_MAX_TAG = 'TagField("tag", DeltaOpTag.SetMaxVersion, DeltaOpTag, refused_as="bad-tag")'
BLOCK_LEN = 'ConditionalField(FieldLenField("len", None, length_of="data", fmt="<H"), _NOT_LAST)'
PORT = 'LEShortField("port", UDP_PORTS[0])'
ACK = "fields_desc = [*DELTA]"
RETYPED = "a field can't be retyped or moved"

CHANGES = {
    "retyped in V2": (
        {HEARTBEAT: f'old({HEARTBEAT}), new(LEIntField("heartbeat", 0))'},
        f"NodeDigest.heartbeat: {RETYPED}",
    ),
    "retyped in place": ({HEARTBEAT: 'LEIntField("heartbeat", 0)'}, f"NodeDigest.heartbeat: {RETYPED}"),
    "retyped with Scapy's MultipleTypeField": (
        {HEARTBEAT: f'MultipleTypeField([(LEIntField("heartbeat", 0), Since("version", 2))], {HEARTBEAT})'},
        f"NodeDigest.heartbeat: {RETYPED}",
    ),
    "made optional": (
        {FROM_VERSION: f'new(ByteField("has_it", 0)), ConditionalField({FROM_VERSION}, Unless("has_it", 0))'},
        f"NodeOp.from_version_excluded: {RETYPED}",
    ),
    "moved in V2": (
        {KEY_VERSION: f"old({KEY_VERSION})", STATUS: f"{STATUS}, new({KEY_VERSION})"},
        f"KeyValueOp.version: {RETYPED}",
    ),
    "moved in place": ({f"{KEY_VERSION},": "", STATUS: f"{STATUS}, {KEY_VERSION}"}, f"KeyValueOp.status: {RETYPED}"),
    "deleted": ({f"{FROM_VERSION},": ""}, "NodeOp.from_version_excluded: V0 and V1 still have it"),
    "heartbeat removed": ({HEARTBEAT: f"old({HEARTBEAT})"}, "NodeDigest.heartbeat is missing in protocol version 2"),
    "key version removed": ({KEY_VERSION: f"old({KEY_VERSION})"}, "KeyValueOp.version is missing"),
    "generation removed": ({GENERATION: f"old({GENERATION})"}, "NodeDigest.generation_id is missing"),
    "string removed": (
        {CLUSTER_ID: f"old({CLUSTER_ID})", CLUSTER_ID_LEN: f"old({CLUSTER_ID_LEN})"},
        "ChitchatSyn.cluster_id is missing",
    ),
    "length without its condition": (
        {STATUS: f"{STATUS}, {CLUSTER_ID_LEN}, new({CLUSTER_ID})"},
        "KeyValueOp.cluster_id_len: put a length or count just before its field",
    ),
    "two conditions": ({STATUS: f'{STATUS}, old(new(LELongField("ttl", 0)))'}, "KeyValueOp.ttl: give it one condition"),
    "optional enum": (
        {STATUS: f'{STATUS}, ByteField("has_it", 0), ConditionalField({MODE}, Unless("has_it", 0))'},
        "KeyValueOp.mode: only a plain number can be optional",
    ),
    "optional string": (
        {STATUS: f'{STATUS}, ByteField("has_it", 0), ConditionalField({CLUSTER_ID_LEN}, Unless("has_it", 0))'},
        "KeyValueOp.cluster_id_len: only a plain number can be optional",
    ),
    "status with other values": (
        {STATUS: 'KnownByteField("status", 0, BlockType, refused_as="bad-status")'},
        f"KeyValueOp.status: {RETYPED}",
    ),
    "port retyped": ({PORT: 'LEIntField("port", 0)'}, f"NodeDigest.port: {RETYPED}"),
    "port removed": ({PORT: f"old({PORT})"}, "NodeDigest.ip_version: follow it directly with the IP address and"),
    "identity in some versions": (
        {ACK: "fields_desc = [*map(new, CHITCHAT_ID), *DELTA]"},
        "ChitchatAck.gossip_advertise_addr: a message must have this in all of its versions",
    ),
    "delta in some versions": (
        {CLUSTER_ID: f"{CLUSTER_ID}, *map(new, DELTA)"},
        "ChitchatSyn.delta: a message must have this in all of its versions",
    ),
    "list of numbers": (
        {CLUSTER_ID: f'{CLUSTER_ID}, counted_list("ids", Extra)[0], new(FieldListField("ids", [], ByteField("", 0)))'},
        "ChitchatSyn.ids: declare a list as an ItemsField",
    ),
    "list of empty items": (
        {CLUSTER_ID: f'{CLUSTER_ID}, *counted_list("extras", Empty)'},
        "ChitchatSyn.extras: its items are empty in protocol version 2",
    ),
    "Lua keyword": ({CLUSTER_ID: f'{CLUSTER_ID}, new(ByteField("until", 0))'}, "ChitchatSyn.until: rename it"),
    "layer named like a C keyword": (
        {CLUSTER_ID: f'{CLUSTER_ID}, *counted_list("extras", Register)'},
        "Register: rename this layer",
    ),
    "string named like a list": (
        {ACK: f"fields_desc = [*DELTA, new({CLUSTER_ID_LEN}), new({CLUSTER_ID})]".replace("cluster_id", "digest")},
        "ChitchatAck.digest: rename it",
    ),
    "C keyword": ({STATUS: f'{STATUS}, new(ByteField("union", 0))'}, "KeyValueOp.union: rename it"),
    "before the tag": ({SET_MAX_TAG: f'new(ByteField("flags", 0)), {SET_MAX_TAG}'}, "SetMaxVersionOp.flags: put it"),
    "in a block": ({BLOCK_LEN: f'{BLOCK_LEN}, new(LEIntField("crc", 0))'}, "Block.crc: blocks are read by hand"),
    "list in an item": ({STATUS: f'{STATUS}, *counted_list("extras", Extra)'}, "KeyValueOp.extras: an item can't"),
    "list of addresses": (
        {CLUSTER_ID: f'{CLUSTER_ID}, *counted_list("seeds", NodeDigest)'},
        "ChitchatSyn.seeds: give a new list a count and a single layer",
    ),
    "list without a count": (
        {CLUSTER_ID: f'{CLUSTER_ID}, new(ItemsField("extras", [Extra]))'},
        "ChitchatSyn.extras: put a length or count just before its field",
    ),
    "list without a record": ({CLUSTER_ID: f'{CLUSTER_ID}, *counted_list("extras", Extra)'}, "define the record Extra"),
    "name of a Scapy attribute": ({STATUS: f'{STATUS}, new(LELongField("time", 0))'}, "KeyValueOp.time: rename it"),
    "name of a JSON key": ({CLUSTER_ID: f'{CLUSTER_ID}, new(ByteField("length", 0))'}, "ChitchatSyn.length: rename it"),
    "unknown finding code": (
        {STATUS: f"{STATUS}, new({STATUS.replace('status', 'mode')})"},
        "KeyValueOp.mode: add its finding code, bad-mode, to CODES",
    ),
}


def edit(path, replacements):
    text = path.read_text("utf-8")
    for old, new in replacements.items():
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    path.write_text(text, "utf-8")


@pytest.fixture
def package(tmp_path):
    """The package in a copy of the project, with a V2 and the HELPERS."""
    package = copy_project(tmp_path, "scapy_chitchat", "tools", "pyproject.toml") / "scapy_chitchat"
    edit(package / "wire/protocol.py", {"    V1 = 1\n": "    V1 = 1\n    V2 = 2\n"})
    edit(package / "wire/layers.py", {"import annotations\n": f"import annotations\n{HELPERS}"})
    return package


def refusal(package):
    command = [sys.executable, "-m", "tools.regenerate", "codec", "lua"]
    folder = package.parent
    result = subprocess.run(command, cwd=folder, env=copy_environment(folder), capture_output=True, text=True)
    assert (result.returncode, result.stderr.count("\n")) == (1, 1), result.stderr
    return result.stderr


@pytest.mark.parametrize(("replacements", "expected"), CHANGES.values(), ids=CHANGES)
def test_change_that_cannot_be_declared_is_refused_in_one_sentence(package, replacements, expected):
    edit(package / "wire/layers.py", replacements)
    assert expected in refusal(package)


@pytest.mark.parametrize("name", ["Revokd", "Compressed", "Node"], ids=["typo", "block type", "ambiguous"])
def test_first_version_is_refused_unless_its_name_is_of_one_type_operation_or_status(package, name):
    changes = {"] = {}": f"] = {{{name!r}: ProtocolVersion.V2}}", "Ttl = 2\n": "Ttl = 2\n    Node = 3\n"}
    edit(package / "wire/protocol.py", changes)
    assert refusal(package).startswith(f"FIRST_VERSIONS[{name!r}]")


def test_new_field_of_a_released_record_is_refused_without_a_default(package):
    edit(package / "wire/layers.py", {FROM_VERSION: f'{FROM_VERSION}, new(LELongField("term", 0))'})
    edit(
        package / "records/classes.py", {"from_version_excluded: int\n": "from_version_excluded: int\n    term: int\n"}
    )
    assert "give NodeOp.term a default" in refusal(package)


def test_name_that_the_dissector_already_has_is_refused_without_a_traceback(package):
    edit(package / "wire/layers.py", {CLUSTER_ID: f'{CLUSTER_ID}, new(LELongField("cluster", 0))'})
    edit(
        package / "records/classes.py",
        {'    cluster_id: str = ""\n': '    cluster_id: str = ""\n    cluster: int = 0\n'},
    )
    assert refusal(package) == "cluster: two different fields have this name, so rename one of them\n"


def test_checks_do_not_depend_on_the_old_generated_code(package):
    (package / "records/generated.py").write_text("raise AttributeError('a record has been renamed')\n")
    replacements, expected = CHANGES["unknown finding code"]
    edit(package / "wire/layers.py", replacements)
    assert expected in refusal(package)
