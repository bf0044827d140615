# SPDX-License-Identifier: GPL-2.0-or-later
"""What the dissector counts over a capture, held against the records and the cluster engine."""

from __future__ import annotations

import re
import subprocess
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest

from scapy_chitchat import Chitchat, ChitchatSynAck, Cluster, layers, read_messages
from scapy_chitchat.analysis.formatting.times import generation_text
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.wireshark.experts import EXPERTS
from tests.support import PCAPS
from tests.support.captures import FIVE_NODES_PCAP, STORY_PCAP
from tests.support.dissecting import parse_tables, statistics_rows, syn_with_heartbeats, write_addressed_messages
from tests.support.tsharks import LUA_DISSECTOR, Tshark, every_tshark

pytestmark = pytest.mark.long


def as_shown(text: str) -> str:
    """Return the text in ASCII as a table has it, without spaces: lines are broken at any place."""
    return re.sub("[^ -~]", lambda other: f"\\u{{{ord(other[0]):x}}}", text).replace(" ", "")


def names(capture: Path) -> dict[str, str]:
    """The node at each address, of a capture whose nodes keep their addresses."""
    return {
        entry.gossip_advertise_addr: entry.node_id
        for each in read_messages(capture)
        for entry in getattr(each.message, "digest", ())
    }


def key_values(capture: Path) -> Iterator[KeyValueOp]:
    """The KeyValue operations in the capture."""
    for captured in read_messages(capture):
        yield from (each for each in getattr(captured.message, "delta", ()) if isinstance(each, KeyValueOp))


@every_tshark
def test_messages_table_counts_messages_and_bytes_by_type_and_by_node_pair(tshark: Tshark) -> None:
    capture = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"
    by_type, by_pair = parse_tables(tshark.run(capture, "-q", "-z", "chitchat,messages"))
    node_at, sizes = names(capture), defaultdict[object, list[int]](list)
    for each in read_messages(capture):
        assert each.message
        sizes[f"{each.message.type} (V{each.message.version})"].append(len(each.data))
        sizes[node_at[each.source], node_at[each.destination]].append(len(each.data))
    counted = {
        row.get("Type") or (row["Source"], row["Destination"]): (
            int(row["Count"]),
            int(row["Bytes"]),
            int(row["Max"]),
        )
        for row in by_type + by_pair
    }
    assert counted == {names: (len(each), sum(each), max(each)) for names, each in sizes.items()}


@every_tshark
def test_answers_table_accounts_for_every_request(tshark: Tshark) -> None:
    capture = PCAPS / "v0-bad-cluster.pcap"
    # the first Syn is refused before anything names its destination
    rows, times = parse_tables(tshark.run(capture, "-q", "-z", "chitchat,answers,frame.number > 1"))
    node_at = names(capture)
    sent = Counter[tuple[str, str]](
        (f"{each.message.type} to {node_at[each.destination]}", node_at[each.source])
        for each in read_messages(capture)
        if each.message and each.frame > 1
    )
    for row in rows:
        key = row["Request"], row["Source"]
        assert int(row["Sent"]) == sent[key]
        assert sum(int(row[name]) for name in ("Answered", "Refused", "Unanswered", "Unknown")) == sent[key]
    assert all(float(row["Median"]) <= float(row["90%"]) <= float(row["Max"]) for row in times)
    of_one = statistics_rows(tshark, capture, "answers=node-2,frame.number > 1")
    assert of_one == [row for row in times if "node-2" in (row["Source"], row["Request"].split()[-1])] != []
    refused = sum(count for (name, _), count in sent.items() if name.startswith("BadCluster")) - 1
    assert sum(int(row["Refused"]) for row in rows) == refused > 0


@every_tshark
def test_response_time_percentiles_use_the_nearest_rank(tshark: Tshark, tmp_path: Path) -> None:
    sent, at = [], []
    for index, delay in enumerate([7, 3, 11, 1, 9, 5, 2, 10, 4, 8, 6]):
        sent += [
            ("9.9.9.1", "9.9.9.2", syn_with_heartbeats(a=index)),
            (
                "9.9.9.2",
                "9.9.9.1",
                Chitchat() / ChitchatSynAck(digest=syn_with_heartbeats(a=index, b=1).payload.digest),
            ),
        ]
        at += [1000 * index, 1000 * index + delay]
    row = statistics_rows(tshark, write_addressed_messages(tmp_path / "delays.pcap", sent, at), "answers=a")[0]
    # of 11 sorted times the 6th, the 10th and the last: half, 90 % and 99 % are at most that
    assert row == {"Request": "Syn to b", "Source": "a", "Median": "6", "90%": "10", "99%": "11", "Max": "11"}


@every_tshark
def test_members_table_matches_the_cluster_engine(tshark: Tshark) -> None:
    capture = PCAPS / "v1-emptied-nodes.pcap.gz"
    cluster = Cluster()
    for _ in cluster.events(read_messages(capture)):
        pass
    expected = {
        (
            state.cluster_id,
            f"{node.node_id} ({node.gossip_advertise_addr})",
            generation_text(node.generation_id),
            str(node.heartbeat),
            str(node.max_version),
            str(node.last_gc_version),
        )
        for state in cluster.at()
        for node in state.nodes
    }
    columns = ("Cluster", "Node", "Generation", "Heartbeat", "Max Version", "GC Version")
    rows = statistics_rows(tshark, capture, "members")
    assert {tuple(row[name] for name in columns) for row in rows} == expected
    assert len(expected) > len({row["Node"].split()[0] for row in rows}), "no node has a second generation"


@every_tshark
def test_keys_table_for_one_node_has_its_latest_values_and_how_often_they_were_sent(tshark: Tshark) -> None:
    capture = FIVE_NODES_PCAP
    sent = Counter[str]()
    last: dict[str, KeyValueOp] = {}
    for each in key_values(capture):
        if each.node_id == "node-1":
            sent[each.key] += 1
            last[each.key] = max(each, last.get(each.key, each), key=lambda one: one.version)
    rows = statistics_rows(tshark, capture, "keys=node-1")
    forms = {"Set": "{}={}", "Delete": "{}[deleted]", "DeleteAfterTtl": "{}={}[TTL]"}
    assert {(row["Key"].replace(" ", ""), row["Version"], row["Sent"]) for row in rows} == {
        (as_shown(forms[each.status].format(key, each.value)), str(each.version), str(sent[key]))
        for key, each in last.items()
    }
    assert {row["Node (Generation)"].split()[0] for row in rows} == {"node-1"}
    assert {row["Node (Generation)"].split()[0] for row in statistics_rows(tshark, capture, "keys")} > {"node-1"}


@every_tshark
def test_tables_are_ascii_and_narrower_than_80_columns(tshark: Tshark, tmp_path: Path) -> None:
    one, other = (f"quickwit-control-plane-59b8d7c6f4-k2xp{letter}" for letter in "ab")
    keys = [f"indexer.shard_positions:app-logs:{'0' * 26}:_ingest-source:{'1' * 25}{end}" for end in "AB"]
    delta = [
        layers.NodeOp(node_id=one, last_gc_version=1),
        layers.KeyValueOp(key=keys[0], value="é日😀" + "v" * 999, version=2),
        layers.KeyValueOp(key=keys[1], value="", version=3, status=1),
    ]
    sent = [
        ("9.9.9.1", "9.9.9.2", syn_with_heartbeats(**{one: 1})),
        (
            "9.9.9.2",
            "9.9.9.1",
            Chitchat() / ChitchatSynAck(digest=syn_with_heartbeats(**{one: 1, other: 1}).payload.digest, delta=delta),
        ),
        ("9.9.9.1", "9.9.9.2", syn_with_heartbeats(**{one: 2}) / b"trailing"),
        ("9.9.9.2", "9.9.9.3", Chitchat() / layers.ChitchatAck(delta=delta[:1])),
    ]
    every = ("messages", "answers", "members", "keys", "prefixes", "resets", "findings")
    text = tshark.run(
        write_addressed_messages(tmp_path / "long.pcap", sent), "-q", *(f"-zchitchat,{name}" for name in every)
    )
    assert max(map(len, text.splitlines())) < 80
    assert text.isascii()
    assert all(parse_tables(text))
    assert one in text
    assert other in text
    shown = [row["Key"].replace(" ", "") for rows in parse_tables(text) for row in rows if "Key" in row]
    assert shown == [keys[0] + r"=\u{e9}\u{65e5}\u{1f600}" + "v" * 71 + "...", f"{keys[1]}[deleted]"]


@every_tshark
def test_prefixes_table_counts_keys_and_bytes_up_to_the_first_colon_or_slash(tshark: Tshark) -> None:
    capture = FIVE_NODES_PCAP
    sizes = defaultdict(list)
    for each in key_values(capture):
        prefix = re.match("[^:/]*[:/]?", each.key)
        assert prefix
        sizes[prefix[0]].append(14 + len(each.key.encode()) + len(each.value.encode()))
    rows = statistics_rows(tshark, capture, "prefixes")
    assert {row["Prefix"]: (int(row["Sent"]), int(row["Bytes"])) for row in rows} == {
        as_shown(prefix): (len(each), sum(each)) for prefix, each in sizes.items()
    }


@every_tshark
def test_resets_and_findings_tables_agree_on_a_recorded_pause(tshark: Tshark) -> None:
    """A node that was paused gets hundreds of resets for at most three copies, and a new one has none to discard."""
    capture = STORY_PCAP
    rows = statistics_rows(tshark, capture, "resets")
    counted = Counter[tuple[str, str]]()
    for row in rows:
        counted[row["Node"], row["Destination"].removeprefix("to ")] += int(row["Count"])
    assert counted["control-plane-0", "searcher-0"] in (1, 2, 3)
    findings = statistics_rows(tshark, capture, "findings")
    assert {row["Node"] for row in findings if "(reset)" in row["Finding"]} == {node for node, _ in counted}
    assert statistics_rows(tshark, PCAPS / "v1-emptied-nodes.pcap.gz", "resets") == []


@every_tshark
@pytest.mark.parametrize("name", ["quickwit-rolling-restart.pcap.gz", "v0-bad-cluster.pcap"])
def test_findings_table_agrees_with_the_expert_items(tshark: Tshark, name: str) -> None:
    codes, expected = {each.summary: code for code, each in EXPERTS.items()}, Counter[str]()
    for line in tshark.run(PCAPS / name, "-2", "-Tfields", "-e_ws.expert.message").splitlines():
        expected.update({codes[summary] for summary in line.split(",") if summary in codes})
    counted = Counter[str]()
    for row in statistics_rows(tshark, PCAPS / name, "findings"):
        counted[re.split("[()]", row["Finding"])[1]] += int(row["Count"])
    assert counted == expected != {}
    requests, _ = parse_tables(tshark.run(PCAPS / name, "-q", "-z", "chitchat,answers"))
    assert sum(int(row["Unanswered"]) for row in requests) == expected["no-response"] + expected["not-yet-seen"]


@every_tshark
def test_members_table_gives_the_first_frame_of_each_generation(tshark: Tshark) -> None:
    capture = PCAPS / "quickwit-rolling-restart.pcap.gz"
    members, keys = {}, {}
    for each in read_messages(capture):
        for entry in getattr(each.message, "digest", ()):
            members.setdefault((entry.node_id, entry.generation_id), each.frame)
        for change in (part for part in getattr(each.message, "delta", ()) if isinstance(part, KeyValueOp)):
            keys.setdefault((change.node_id, change.generation_id, change.key), {}).setdefault(
                change.version, each.frame
            )
    assert sorted(int(row["Frame"]) for row in statistics_rows(tshark, capture, "members")) == sorted(members.values())
    last = sorted(frames[max(frames)] for frames in keys.values())
    assert sorted(int(row["Frame"]) for row in statistics_rows(tshark, capture, "keys")) == last


@every_tshark
def test_filter_after_the_table_name_selects_the_messages(tshark: Tshark) -> None:
    rows = statistics_rows(tshark, FIVE_NODES_PCAP, "messages,frame.number < 4 && udp")
    assert sum(int(row["Count"]) for row in rows) == 3


@every_tshark
@pytest.mark.parametrize(
    ("wish", "trouble"),
    [("keys,no ==", 'Filter "no ==" is invalid'), ("messages=node-0", "this table cannot be filtered by node")],
)
def test_invalid_filter_and_unsupported_node_each_print_one_error_line(tshark: Tshark, wish: str, trouble: str) -> None:
    command = [*tshark.command(), "-X", f"lua_script:{tshark.path_of(LUA_DISSECTOR)}", "-q", "-z", f"chitchat,{wish}"]
    ran = subprocess.run([*command, "-r", tshark.path_of(PCAPS / "v0-ipv6.pcap")], capture_output=True, text=True)
    said = [line for line in ran.stderr.splitlines() if line.startswith("tshark: ")]
    assert len(said) == 1
    assert said[0].startswith(f"tshark: -z chitchat,{wish}: {trouble}")


WINDOW = """
local actions = {}
register_menu = function(name, action)
  actions[name] = action
end
local real, unfiltered = Listener, nil
Listener = { new = function(tap, filter)
  unfiltered = not filter and { remove = function() end } or nil
  return unfiltered or real.new(tap, filter)
end }
retap_packets = function()
  if unfiltered and not is_busy then unfiltered.packet() end
end
set_filter = print
get_filter = function() return display_filter or "" end
apply_filter = function() end
TextWindow = { new = function(title)
  local window = {}
  function window:set(text) print(title) print(text) end
  function window:set_atclose() end
  function window:add_button(label, action) action() end
  return window
end }
register_stat_cmd_arg("menu", function(argument)
  actions[string.sub(argument, 6)]()
end)
"""
"""As much of Wireshark's window as the dissector uses; ``-z menu,NAME`` chooses from the menu."""
BUSY = "is_busy = true\n"
"""Wireshark while it reads a capture: it does not go through the packets again."""


def words_of(text):
    """The words of each line, in any order: a window has the numbers first."""
    return [sorted(line.split()) for line in text.splitlines() if line.strip(" -")]


@every_tshark
def test_window_shows_the_same_table_as_tshark_and_has_a_filter_button(tshark: Tshark, tmp_path: Path) -> None:
    capture, script = PCAPS / "v1-emptied-nodes.pcap.gz", tmp_path / "chitchat.lua"
    script.write_text(WINDOW + LUA_DISSECTOR.read_text("utf-8"))
    printed = tshark.run(capture, "-q", "-z", "chitchat,resets")
    shown = tshark.run(capture, "-q", "-z", "menu,Chitchat/Resets", script=script)
    assert words_of(shown) == words_of(f"chitchat.reset\nChitchat: Resets\n{printed}")


@every_tshark
def test_window_only_counts_frames_that_match_the_display_filter(tshark, tmp_path):
    def window(display_filter):
        script = tmp_path / f"{len(display_filter)}.lua"
        script.write_text(f'display_filter = "{display_filter}"\n{WINDOW}{LUA_DISSECTOR.read_text("utf-8")}')
        return tshark.run(PCAPS / "v0-ipv6.pcap", "-q", "-z", "menu,Chitchat/Messages and bytes", script=script)

    printed = tshark.run(PCAPS / "v0-ipv6.pcap", "-q", "-z", "chitchat,messages,frame.number < 5")
    assert words_of(window("frame.number < 5"))[1:] == words_of(f"Display filter: frame.number < 5\n{printed}")
    assert "This filter is invalid" in window("frame.number <")


@every_tshark
def test_window_shows_no_table_while_a_capture_is_loading(tshark: Tshark, tmp_path: Path) -> None:
    script = tmp_path / "chitchat.lua"
    script.write_text(BUSY + WINDOW + LUA_DISSECTOR.read_text("utf-8"))
    shown = tshark.run(PCAPS / "v0-ipv6.pcap", "-q", "-z", "menu,Chitchat/Resets", script=script)
    assert "Chitchat: Resets\nNo capture is open, or Wireshark is still reading it" in shown
    assert "node" not in shown
