# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the whole dissector under the newest versions of Lua, using a mock of Wireshark's API (stand_in.lua).

Homebrew builds Wireshark with Lua 5.5, but none of our tsharks has it. Debian 12's tshark still has Lua 5.2.
"""

import subprocess
from collections import defaultdict
from pathlib import Path

import pytest
from scapy.layers.inet import UDP
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat.records.checks import CODES
from scapy_chitchat.wire.protocol import DeletionStatus, MessageType
from tests.support import PCAPS
from tests.support.commands import json_output_of
from tests.support.programs import needs_programs
from tests.support.tsharks import Tshark, all_tsharks, current_lua_dissector

STAND_IN = Path(__file__).with_name("stand_in.lua")
SYSTEMS_WITH_LUA_5_5 = [
    parameter
    for parameter in all_tsharks()
    if parameter.values[0] and (parameter.values[0].root / "usr/bin/lua5.5").exists()
]

ITEM_FIELDS = {
    "node_digest": ("node_id", "generation_id", "port", "heartbeat", "last_gc_version", "max_version"),
    "node_op": ("node_id", "generation_id", "port", "last_gc_version", "from_version_excluded"),
    "key_value_op": ("key", "value", "version", "status"),
    "set_max_version_op": ("max_version",),
}
OPERATION_ITEMS = {"Node": "node_op", "KeyValue": "key_value_op", "SetMaxVersion": "set_max_version_op"}


def expected_values(record):
    """Convert a message from ``read --json`` to lists of values by filter name, as the mock prints them."""
    values = {f"{item_name}.{name}": [] for item_name, names in ITEM_FIELDS.items() for name in names}
    values["version"] = [record["version"]]
    values["type"] = [MessageType[record["type"]].value]
    values["cluster_id"] = [record["cluster_id"]] if record["type"] == "Syn" else []

    items = [("node_digest", entry) for entry in record.get("digest") or ()]
    items += [(OPERATION_ITEMS[op["op"]], op) for op in record.get("delta") or ()]
    for item_name, item in items:
        if "gossip_advertise_addr" in item:
            item["port"] = item["gossip_advertise_addr"].rpartition(":")[2]
        if "status" in item:
            item["status"] = DeletionStatus[item["status"]].value
        for name in ITEM_FIELDS[item_name]:
            values[f"{item_name}.{name}"].append(item[name])
    return {f"chitchat.{name}": list(map(str, field_values)) for name, field_values in values.items()}


def dissect_with_mock(system, lua, packets):
    """Return the values that the dissector adds to the tree, by frame number and then by filter name."""
    lines = []
    for frame, packet in enumerate(packets, 1):
        udp, ip = packet[UDP], packet[UDP].underlayer
        seconds = float(packet.time - packets[0].time)
        lines.append(f"{frame} {seconds:f} {ip.src} {udp.sport} {ip.dst} {udp.dport} {udp.original[8:].hex()}\n")
    command = [*system.command_prefix(), lua, system.path_of(STAND_IN), system.path_of(current_lua_dissector())]
    result = subprocess.run(command, input="".join(lines), capture_output=True, text=True)
    assert result.returncode == 0, result.stderr

    values = defaultdict(lambda: defaultdict(list))
    for line in result.stdout.splitlines():
        frame, field, hex_value = line.split("\t")
        values[int(frame)][field].append(bytes.fromhex(hex_value).decode(errors="replace"))
    return values


def assert_dissector_matches_read(system, lua, capture, frame_count, folder):
    packets = [packet for packet in rdpcap(str(capture), count=frame_count) if UDP in packet]
    wrpcap(str(folder / "start.pcap"), packets)
    records = json_output_of("read", folder / "start.pcap")
    assert len(records) == len(packets) > 0

    values = dissect_with_mock(system, lua, packets)

    for record in records:
        shown, expected = values[record["frame"]], expected_values(record)
        codes = {code for code in CODES if f"chitchat.{code.replace('-', '_')}" in shown}
        assert codes == {finding["code"] for finding in record["findings"]}, f"frame {record['frame']}"
        assert {field: shown[field] for field in expected} == expected, f"frame {record['frame']}"


@needs_programs("lua5.4")
def test_dissector_under_lua_5_4_shows_the_same_values_as_read(tmp_path):
    assert_dissector_matches_read(Tshark(), "lua5.4", PCAPS / "v1-five-nodes.pcap", 60, tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("system", SYSTEMS_WITH_LUA_5_5[-1:])
@pytest.mark.parametrize(
    ("name", "frame_count"), [("v0-bad-cluster.pcap", 200), ("v0-ipv6.pcap", 200), ("v1-emptied-nodes.pcap.gz", 1000)]
)
def test_dissector_under_lua_5_5_shows_the_same_values_as_read(system, name, frame_count, tmp_path):
    assert_dissector_matches_read(system, "lua5.5", PCAPS / name, frame_count, tmp_path)
