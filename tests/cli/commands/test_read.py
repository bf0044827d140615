# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for what ``read`` prints: its output formats, and its notes about incomplete or unreadable captures.

THREE_NODES_PCAP has 188 complete handshakes, which makes 564 messages. Its third message is a SynAck with five keys.
"""

import csv
import json
import re
import signal
import subprocess

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp
from tests.support.capture_files import pcap_bytes, write_datagrams
from tests.support.captures import THREE_NODES_PCAP, UNUSUAL_CAPTURES
from tests.support.commands import COMMAND, json_output_of, run
from tests.support.packets import SYN, syn_bytes
from tests.support.systems import needs_unix
from tests.support.waiting import TIMEOUT


def read_lines(*arguments):
    result = run("read", *arguments)
    assert (result.returncode, result.stderr) == (0, "")
    return result.stdout.splitlines()


# --- lines, trees and tables ---


def test_read_prints_one_line_per_message():
    lines = read_lines(THREE_NODES_PCAP)
    assert len(lines) == 564
    assert re.fullmatch(
        r" +3  2026-11-24T06:24:56.380576Z  127.0.0.1:7280 > 127.0.0.3:7280  SynAck +V0 +260 B  "
        r"digest=2  delta=1 node/5 keys",
        lines[2],
    )


def test_read_verbose_prints_the_scapy_tree():
    output = run("read", "-v", "--count", 3, THREE_NODES_PCAP).stdout
    assert "###[ ChitchatSynAck ]###" in output
    assert "node_id   = 'node-0'" in output


@pytest.fixture
def syn_with_five_entries(tmp_path):
    digest = [NodeDigest(node_id=f"n{number}") for number in range(5)]
    return write_datagrams(tmp_path / "syn.pcap", [bytes(Chitchat() / ChitchatSyn(digest=digest))])


def test_read_verbose_omits_a_tree_with_more_items_than_the_limit(syn_with_five_entries):
    output = run("read", "-v", "--limit", 4, syn_with_five_entries).stdout
    assert "###[" not in output
    assert "5 items not shown; use --limit 0" in output


@pytest.mark.parametrize("limit", [5, 0], ids=["exactly enough", "unlimited"])
def test_read_verbose_prints_a_tree_that_is_within_the_limit(syn_with_five_entries, limit):
    output = run("read", "-v", "--limit", limit, syn_with_five_entries).stdout
    assert output.count("###[ NodeDigest ]###") == 5


def test_read_shows_tunnels_with_verbose_and_fields():
    capture, tunnel = UNUSUAL_CAPTURES / "gre-ip.pcap", "gre 192.168.1.10 > 192.168.1.11"
    assert read_lines("-v", capture).count(f"        in {tunnel}") == 4
    assert read_lines("--fields", "tunnel", capture) == [tunnel] * 4


def test_read_summary_and_stats_count_types_clusters_and_messages():
    output = run("read", "--summary", "--stats", THREE_NODES_PCAP).stdout
    assert re.search(r"SynAck +V0 +188", output)
    assert re.search(r"prod +188", output)
    assert re.search(r"messages +564", output)


# --- --json ---


def test_read_json_has_one_object_per_message_with_the_documented_keys():
    messages = json_output_of("read", THREE_NODES_PCAP)
    assert [message["frame"] for message in messages] == list(range(1, 565))
    assert list(messages[0]) == [
        "frame", "time", "source", "destination", "length", "version", "type", "cluster_id", "digest", "findings",
    ]  # fmt: skip


def test_read_json_times_are_epoch_seconds_with_the_capture_precision():
    (line,) = read_lines("--json", "--count", 1, THREE_NODES_PCAP)
    assert '"time":1795501496.380437,' in line


@pytest.fixture
def valid_and_invalid_syn(tmp_path):
    cut_inside_cluster_id = syn_bytes("cluster")[:-2]
    return write_datagrams(tmp_path / "invalid.pcap", [SYN, cut_inside_cluster_id])


def test_read_json_shows_the_type_and_error_of_an_invalid_message(valid_and_invalid_syn):
    output = run("read", "--json", valid_and_invalid_syn).stdout
    _valid, invalid = map(json.loads, output.splitlines())
    assert invalid["type"] == "Syn"
    assert list(invalid["error"]) == ["code", "offset", "text", "detail"]
    assert invalid["error"]["code"] == "string-short"
    assert [finding["code"] for finding in invalid["findings"]] == ["string-short"]


def test_read_findings_prints_only_the_invalid_message_and_its_finding(valid_and_invalid_syn):
    message, finding = run("read", "--findings", valid_and_invalid_syn).stdout.splitlines()
    assert message.split()[0] == "2"  # the frame number
    assert "string-short" in finding


# --- --fields and --rows ---


def test_read_fields_prints_tab_separated_columns(short_capture):
    lines = read_lines("--fields", "frame,type,digest.node_id,delta.key", short_capture)
    assert lines[2] == "3\tSynAck\tnode-0,node-2\tkey-0,key-1,key-2,key-3,key-4"


def test_read_fields_of_one_list_line_up_item_by_item(short_capture):
    lines = read_lines("--fields", "delta.op,delta.node_id,delta.key", short_capture)
    lines_with_delta = [line for line in lines if line.strip()]
    assert lines_with_delta != []
    for line in lines_with_delta:
        operations, node_ids, keys = (column.split(",") for column in line.split("\t"))
        for operation, node_id, key in zip(operations, node_ids, keys, strict=True):
            assert node_id != "", line
            assert (key != "") == (operation == "KeyValue"), line


AWKWARD_VALUES = ["plain", "a,b", 'a "quoted" one', '"', "", ","]


@pytest.fixture
def ack_with_awkward_values(tmp_path):
    key_values = [KeyValueOp(key=f"k{number}", value=value) for number, value in enumerate(AWKWARD_VALUES)]
    ack = Chitchat() / ChitchatAck(delta=[NodeOp(node_id="n"), *key_values])
    return write_datagrams(tmp_path / "ack.pcap", [bytes(ack)])


def test_read_fields_joins_list_values_as_csv(ack_with_awkward_values):
    lines = read_lines("--fields", "delta.value", ack_with_awkward_values)
    assert list(csv.reader(lines)) == [AWKWARD_VALUES]


def test_read_rows_prints_each_list_value_unquoted_on_its_own_line(ack_with_awkward_values):
    lines = read_lines("--rows", "--fields", "type,delta.value", ack_with_awkward_values)
    assert lines == [f"Ack\t{value}" for value in AWKWARD_VALUES]


@pytest.mark.parametrize(
    "options", ["", "--fields time", "--fields delta.key,digest.node_id"], ids=["no fields", "no list", "two lists"]
)
def test_read_rows_needs_fields_from_exactly_one_list(options):
    result = run("read", "--rows", *options.split(), THREE_NODES_PCAP)
    assert (result.returncode, result.stdout) == (2, "")
    assert "exactly one list" in result.stderr


# --- incomplete and unreadable captures ---


@pytest.mark.parametrize(
    ("path", "error"),
    [
        pytest.param("nowhere.pcap", "nowhere.pcap: No such file or directory", id="missing file"),
        pytest.param(__file__, "not a pcap or pcapng capture", id="not a capture"),
        pytest.param("", "check for an unset shell variable", id="empty name"),
    ],
)
def test_read_of_an_unreadable_path_exits_1_with_the_reason(path, error):
    result = run("read", path)
    assert (result.returncode, result.stdout) == (1, "")
    assert error in result.stderr
    assert result.stderr.count("\n") == 1


def test_read_of_a_folder_without_captures_exits_1(tmp_path):
    (tmp_path / "subfolder").mkdir()
    (tmp_path / ".hidden").touch()
    for number in range(10):
        (tmp_path / f"notes-{number}.txt").write_text("not a capture")
    result = run("read", tmp_path)
    assert (result.returncode, result.stdout) == (1, "")
    assert "no captures in this folder" in result.stderr
    assert result.stderr.count("\n") == 1


def test_read_continues_after_a_missing_file_and_exits_1():
    result = run("read", "nowhere.pcap", THREE_NODES_PCAP)
    assert result.returncode == 1
    assert len(result.stdout.splitlines()) == 564


def test_read_of_a_cut_off_capture_prints_earlier_messages_and_exits_1():
    result = run("read", "-", stdin=THREE_NODES_PCAP.read_bytes()[:50_000])
    assert result.returncode == 1
    assert len(result.stdout.splitlines()) == 276
    assert result.stderr == "scapy-chitchat: standard input: the capture is cut off after frame 276\n"


def test_read_of_an_unsupported_link_type_exits_1():
    usb_capture = pcap_bytes([b"abcd"], linktype=189)
    result = run("read", "-", stdin=usb_capture)
    assert (result.returncode, result.stdout) == (1, "")
    assert "1 frame skipped: link type 189 (USB)" in result.stderr


def test_read_of_a_capture_without_chitchat_suggests_port(tmp_path):
    result = run("read", write_datagrams(tmp_path / "dns.pcap", [b"hello"], port=53))
    assert (result.returncode, result.stdout) == (0, "")
    assert "(1 UDP datagram);" in result.stderr
    assert "--port" in result.stderr


def test_read_json_reports_missing_fragments_on_stderr():
    result = run("read", "--json", UNUSUAL_CAPTURES / "port-filtered-first-fragments.pcap")
    assert result.returncode == 0
    assert len(result.stdout.splitlines()) == 4
    assert "2 datagrams whose later fragments are not in the capture" in result.stderr


# --- live input ---


def test_read_prints_messages_while_its_input_pipe_is_still_open():
    """This is what ``tcpdump -w - | scapy-chitchat read -`` depends on."""
    with subprocess.Popen([*COMMAND, "read", "-"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdin.write(THREE_NODES_PCAP.read_bytes()[:600])
        process.stdin.flush()
        assert b"Syn" in process.stdout.readline()
        process.kill()


@needs_unix("SIGINT for one process; tests/windows/walk.py presses Ctrl-C")
def test_read_on_ctrl_c_prints_whole_lines_and_stats_and_exits_130():
    command = [*COMMAND, "read", "--json", "--stats", "-"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0) as process:
        process.stdin.write(THREE_NODES_PCAP.read_bytes()[:50_000])
        lines = [process.stdout.readline() for _ in range(100)]
        process.send_signal(signal.SIGINT)
        remaining_output, stderr = process.communicate(timeout=TIMEOUT)

    assert process.returncode == 130
    frames = [json.loads(line)["frame"] for line in lines + remaining_output.splitlines()]
    assert frames == list(range(1, len(frames) + 1))
    assert b"messages" in stderr
    assert b"Traceback" not in stderr
