# SPDX-License-Identifier: GPL-2.0-or-later
"""The whole dissector under Lua 5.5, with which Homebrew builds Wireshark, against a stand-in of Wireshark's API."""

from __future__ import annotations

import json
import subprocess
from collections import defaultdict
from pathlib import Path
from typing import Any

import pytest
from scapy.layers.inet import UDP
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat.records.checks import CODES
from tests.support import PCAPS, commands
from tests.support.tsharks import LUA_DISSECTOR, Tshark, all_tsharks

STAND_IN = Path(__file__).with_name("stand_in.lua")
SYSTEMS = [each for each in all_tsharks() if each.values[0] and (each.values[0].root / "usr/bin/lua5.5").exists()]
NUMBERS = {"Syn": 0, "SynAck": 1, "Ack": 2, "BadCluster": 3, "Set": 0, "Delete": 1, "DeleteAfterTtl": 2}
FIELDS = {
    "node_digest": ("node_id", "generation_id", "port", "heartbeat", "last_gc_version", "max_version"),
    "node_op": ("node_id", "generation_id", "port", "last_gc_version", "from_version_excluded"),
    "key_value_op": ("key", "value", "version", "status"),
    "set_max_version_op": ("max_version",),
}
OPERATIONS = {"Node": "node_op", "KeyValue": "key_value_op", "SetMaxVersion": "set_max_version_op"}


def expected_values(record: dict[str, Any]) -> dict[str, list[str]]:
    """Return the values of a line of ``read --json`` by their filter names."""
    values: dict[str, list[Any]] = {f"{kind}.{name}": [] for kind, names in FIELDS.items() for name in names}
    values |= {"version": [record["version"]], "type": [NUMBERS[record["type"]]]}
    values["cluster_id"] = [record["cluster_id"]] if record["type"] == "Syn" else []
    items = [("node_digest", each) for each in record.get("digest") or ()]
    items += [(OPERATIONS[each["op"]], each) for each in record.get("delta") or ()]
    for kind, item in items:
        port = item.get("gossip_advertise_addr", "").rpartition(":")[2]
        as_shown = item | {"port": port, "status": NUMBERS.get(item.get("status"))}
        for name in FIELDS[kind]:
            values[f"{kind}.{name}"].append(as_shown[name])
    return {f"chitchat.{name}": [str(value) for value in each] for name, each in values.items()}


@pytest.mark.long
@pytest.mark.parametrize("system", SYSTEMS[-1:])
@pytest.mark.parametrize("name", ["v0-bad-cluster.pcap", "v0-ipv6.pcap", "v1-emptied-nodes.pcap.gz"])
def test_dissector_under_lua_5_5_shows_the_same_values_as_read(system: Tshark, name: str, tmp_path: Path) -> None:
    packets = [each for each in rdpcap(str(PCAPS / name), count=1000) if UDP in each]
    wrpcap(str(tmp_path / "start.pcap"), packets)
    datagrams = ""
    for frame, packet in enumerate(packets, 1):
        udp = packet[UDP]
        ends = f"{udp.underlayer.src} {udp.sport} {udp.underlayer.dst} {udp.dport}"
        datagrams += f"{frame} {float(packet.time - packets[0].time):f} {ends} {udp.original[8:].hex()}\n"
    command = [*system.command_prefix(), "lua5.5", system.path_of(STAND_IN), system.path_of(LUA_DISSECTOR)]
    ran = subprocess.run(command, input=datagrams, capture_output=True, text=True, timeout=300)
    assert ran.returncode == 0, ran.stderr
    shown: dict[int, dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for line in ran.stdout.splitlines():
        number, field, value = line.split("\t")
        shown[int(number)][field].append(bytes.fromhex(value).decode(errors="replace"))

    lines = commands.run("read", "--json", str(tmp_path / "start.pcap")).stdout.splitlines()
    assert len(lines) == len(packets) > 0
    for record in map(json.loads, lines):
        fields, expected = shown[record["frame"]], expected_values(record)
        codes = {code for code in CODES if f"chitchat.{code.replace('-', '_')}" in fields}
        assert codes == {each["code"] for each in record["findings"]}, record["frame"]
        assert {field: fields[field] for field in expected} == expected, record["frame"]
