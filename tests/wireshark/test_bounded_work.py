# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that crafted traffic can't make the dissectors' work for one frame, or their caches, grow without limit."""

import subprocess

import pytest

from scapy_chitchat import encode
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeOp, Syn
from scapy_chitchat.wire import layers
from tests.support import ROOT
from tests.support.capture_files import pcap_bytes, udp_packet, write_datagrams
from tests.support.dissecting import PROD_SYN, digest_entry, field_values
from tests.support.programs import needs_programs
from tests.support.tsharks import both_dissectors, current_lua_dissector, every_tshark

LUA_FOLDER = ROOT / "scapy_chitchat" / "wireshark" / "lua"
LONG_NAME = "n" * 30_000


def ack_with_keys(node_id, count):
    section = NodeOp(node_id, 1, "10.0.0.1:7280", last_gc_version=0, from_version_excluded=0)
    keys = (KeyValueOp(f"k{version}", "", version, "Set") for version in range(1, count + 1))
    return encode(Ack(delta=(section, *keys)))


def run_lua(program):
    """Return the numbers that a program prints. It can require the dissector's handwritten modules."""
    folders = {path.parent for path in LUA_FOLDER.rglob("*.lua")}
    setup = f"package.path = [[{';'.join(f'{folder}/?.lua' for folder in folders)}]]\n"
    result = subprocess.run(["lua5.4", "-"], input=setup + program, capture_output=True, text=True)
    assert result.stderr == ""
    return [int(number) for number in result.stdout.split()]


# --- long names ---


@both_dissectors
def test_long_node_id_counts_toward_tree_items_for_every_key_that_repeats_it(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "long.pcap", [ack_with_keys(LONG_NAME, 90), ack_with_keys("n" * 200, 90)])
    fields = ("chitchat.finding", "chitchat.key_value_op.node_id")
    room_for_110_keys = 110 * (len(layers.KeyValueOp.fields_desc) + 3)  # a key also has its own line and its node's ID

    rows = field_values(tshark, capture, *fields, options=("-o", f"chitchat.tree_items:{room_for_110_keys}"))

    (long_finding, long_names), (short_finding, short_names) = rows
    assert long_finding == "tree-limit"
    assert 0 < long_names.count(LONG_NAME) < 30
    assert (short_finding, len(short_names.split(","))) == ("", 90)


COUNT_STRING_BYTES = """
local total = 0
for library, name in pairs({ [string] = "gsub", [table] = "concat" }) do
  local original = library[name]
  library[name] = function(...)
    local result, count = original(...)
    total = total + #result
    return result, count
  end
end
local counter = Listener.new("frame")
function counter.draw() print("bytes: " .. total) end
"""


@every_tshark
def test_tables_do_not_copy_a_long_name_for_every_key_or_member(tshark, tmp_path):
    digest = [digest_entry("a", "10.0.0.1", generation=number) for number in range(100)]
    messages = [ack_with_keys(LONG_NAME, 100), encode(Syn(cluster_id=LONG_NAME, digest=digest))]
    capture = write_datagrams(tmp_path / "long.pcap", messages)
    script = tmp_path / "counting.lua"
    script.write_text(COUNT_STRING_BYTES + current_lua_dissector().read_text("utf-8"), "utf-8")
    options = [word for name in ("keys", "prefixes", "members") for word in ("-z", f"chitchat,{name}")]

    output = tshark.run(capture, "-q", *options, script=script)

    assert "k100" in output
    assert int(output.partition("bytes: ")[2].split()[0]) < 20 * len(LONG_NAME)


# --- an address whose node or cluster keeps changing ---


@needs_programs("lua5.4")
def test_looking_up_an_early_frame_does_not_read_the_whole_history():
    value, steps = run_lua("""
        local History, history, steps = require("history"), {}, 0
        for frame = 1, 100000 do History.record(history, frame, frame) end
        debug.sethook(function() steps = steps + 1 end, "", 1)
        local value = History.value_at(history, 7)
        debug.sethook()
        print(value, steps)
    """)
    assert value == 7
    assert steps < 1000


@needs_programs("lua5.4")
def test_backdated_value_replaces_the_later_ones_except_for_the_first():
    values = run_lua("""
        local History, history = require("history"), {}
        for value = 1, 5 do History.record(history, value, 10 * value) end
        for _, frame in ipairs({ 25, 5 }) do
          History.backdate(history, frame)
          for _, at in ipairs({ 1, 20, 25, 45 }) do print(History.value_at(history, at)) end
        end
    """)
    assert values == [1, 2, 5, 5, 1, 5, 5, 5]


# --- nesting ---


@pytest.mark.long
@both_dissectors
def test_message_is_decoded_after_many_frames_that_are_nested_too_deeply(tshark, tmp_path):
    message = nested = udp_packet(PROD_SYN, "10.0.0.1", "10.0.0.2")
    vxlan_and_ethernet = b"\x08" + bytes(19) + b"\x08\x00"
    for _ in range(1000):
        nested = udp_packet(vxlan_and_ethernet + nested, "10.0.0.1", "10.0.0.2", port=4789)
    capture = tmp_path / "nested.pcap"
    capture.write_bytes(pcap_bytes([nested] * 120 + [message]))
    command = [*tshark.quick_command(), *tshark.dissector(), "-r", tshark.path_of(capture), "-Y", "chitchat"]

    output = subprocess.run(command, capture_output=True, check=True).stdout  # Wireshark warns about its own limit

    assert [line.split()[0] for line in output.splitlines()] == [b"121"]


# --- caches ---


@needs_programs("lua5.4")
def test_caches_of_addresses_and_generation_times_stop_growing():
    kib_when_full, kib_later = run_lua("""
        package.loaded.constants = {}
        local function nothing() end
        TreeItem = { add = nothing, set_generated = nothing }
        NSTime = { new = function(...) return { ... } end }
        local Values = require("values")
        for number = 1, 60000 do
          Values.address_text(string.pack(">I4", number))
          Values.add_time(nil, nil, string.pack("<I8", 1700000000 + number), 0)
          if number % 30000 == 0 then
            collectgarbage()
            print(math.floor(collectgarbage("count")))
          end
        end
    """)
    assert kib_later < kib_when_full + 100
