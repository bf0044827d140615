# SPDX-License-Identifier: GPL-2.0-or-later
"""The command line, as a person and as a script use it."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest
from scapy.layers.inet import IP, UDP
from scapy.packet import Raw
from scapy.utils import wrpcap

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp
from tests.support import PCAPS
from tests.support.capture_files import pcap_bytes
from tests.support.captures import THREE_NODES_PCAP, UNUSUAL_CAPTURES
from tests.support.commands import COMMAND, run
from tests.support.systems import needs_unix, unix_module


def lines_of(*arguments: object) -> list[str]:
    done = run("read", *arguments)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.splitlines()


def test_version_and_help_are_printed() -> None:
    assert re.fullmatch(r"scapy-chitchat \d+\.\d+\.\d+\n", run("--version").stdout)
    assert "Example" in run("-h").stdout
    assert "Examples" in run("read", "-h").stdout


def test_read_prints_one_line_per_message() -> None:
    lines = lines_of(THREE_NODES_PCAP)
    assert len(lines) == 564
    assert re.search(
        r"^ +3  2026-11-24T06:24:56.380576Z  127.0.0.1:7280 > 127.0.0.3:7280  SynAck +V0 +260 B  "
        r"digest=2  delta=1 node/5 keys$",
        lines[2],
    )


def test_read_json_has_the_documented_keys_and_the_exact_capture_time() -> None:
    first, *_, last = (json.loads(line) for line in lines_of("--json", THREE_NODES_PCAP))
    assert list(first) == [
        "frame", "time", "source", "destination", "length", "version", "type", "cluster_id", "digest", "findings",
    ]  # fmt: skip
    assert '"time":1795501496.380437,' in lines_of("--json", THREE_NODES_PCAP)[0]
    assert last["frame"] == 564


@pytest.mark.long
def test_read_filters_keep_only_matching_messages() -> None:
    every = [json.loads(line) for line in lines_of("--json", THREE_NODES_PCAP)]
    of_type = [json.loads(line) for line in lines_of("--json", "--type", "Ack", "--type", "Syn", THREE_NODES_PCAP)]
    assert of_type == [message for message in every if message["type"] in ("Ack", "Syn")]
    about = [json.loads(line) for line in lines_of("--json", "--node", "node-2", THREE_NODES_PCAP)]
    assert 0 < len(about) < len(every)
    assert all('"node_id": "node-2"' in json.dumps(message) for message in about)
    with_key = [json.loads(line) for line in lines_of("--json", "--key", "key-*", THREE_NODES_PCAP)]
    assert with_key == [
        message for message in every if any(op.get("key", "").startswith("key-") for op in message.get("delta", []))
    ]
    assert lines_of("--cluster", "prod", THREE_NODES_PCAP) == lines_of(THREE_NODES_PCAP)
    assert "another" not in run("read", "--cluster", "another", THREE_NODES_PCAP).stdout


@pytest.mark.long
def test_cluster_filter_assigns_every_message_to_exactly_one_cluster() -> None:
    lines = lines_of("--json", PCAPS / "v0-bad-cluster.pcap")
    clusters = {json.loads(line).get("cluster_id") for line in lines} - {None}
    assert len(clusters) == 2
    kept = [len(lines_of("--cluster", name, PCAPS / "v0-bad-cluster.pcap")) for name in clusters]
    assert sum(kept) == len(lines)
    assert min(kept) > 0


def test_read_fields_of_one_list_have_the_same_number_of_items() -> None:
    for line in lines_of("--fields", "delta.op,delta.node_id,delta.key", THREE_NODES_PCAP):
        operations, nodes, keys = (column.split(",") for column in line.split("\t"))
        assert len(operations) == len(nodes) == len(keys)
        if operations != [""]:
            assert all(nodes)
            assert [bool(key) for key in keys] == [operation == "KeyValue" for operation in operations]


def test_read_fields_prints_tab_separated_columns() -> None:
    line = lines_of("--fields", "frame,type,digest.node_id,delta.key", THREE_NODES_PCAP)[2]
    assert line == "3\tSynAck\tnode-0,node-2\tkey-0,key-1,key-2,key-3,key-4"


def test_read_verbose_prints_the_scapy_tree() -> None:
    done = run("read", "-v", "--type", "SynAck", THREE_NODES_PCAP)
    assert "###[ ChitchatSynAck ]###" in done.stdout
    assert "node_id   = 'node-0'" in done.stdout


def test_read_summary_and_stats_count_types_clusters_and_messages() -> None:
    out = run("read", "--summary", "--stats", THREE_NODES_PCAP).stdout
    assert re.search(r"SynAck +V0 +188", out)
    assert re.search(r"prod +188", out)
    assert re.search(r"messages +564", out)


@pytest.mark.parametrize(
    ("arguments", "code", "says"),
    [
        (["read", "nowhere.pcap"], 1, "nowhere.pcap: No such file or directory"),
        (["read", __file__], 1, "not a pcap or pcapng capture"),
        (["read", "/"], 1, "no captures in this folder"),
        (["read", ""], 1, "the capture's file name is empty: check for an unset shell variable"),
        (
            ["read", "--type", "Sin", THREE_NODES_PCAP],
            2,
            "unknown type 'Sin'; choose from Syn, SynAck, Ack, BadCluster",
        ),
        (["read", "--bogus", THREE_NODES_PCAP], 2, "No such option"),
        (["read", "--json", "-v", THREE_NODES_PCAP], 2, "choose one"),
        (["read", "--fields", "time,nosuch", THREE_NODES_PCAP], 2, "unknown field 'nosuch'; choose from frame, time, "),
        (["read", "--fields", "delta.nosuch", THREE_NODES_PCAP], 2, "choose from delta.from_version_excluded, "),
        (["reed"], 2, "No such command"),
        (["probe", "127.0.0.1:9", "--cluster", "\udcff"], 2, "cluster_id: 'utf-8' codec can't encode"),
        (["probe", "127.0.0.1:9", "--cluster", "x" * 65536], 2, "cluster_id: 65,536 bytes, at most"),
        (["replay", THREE_NODES_PCAP, "--to", "127.0.0.1:9", "--cluster-id", "\udcff"], 2, "cluster_id: 'utf-8' codec"),
        (["fuzz", "generate", "--json", "--cluster-id", "\udcff"], 2, "cluster_id: 'utf-8' codec"),
        (["fuzz", "generate", "--json", "--receiver", "n,1,10.0.0.1"], 2, "is not in the form ID,GENERATION,IP:PORT"),
        (
            ["fuzz", "generate", "--json", "--receiver", "n,-1,10.0.0.1:1"],
            2,
            "is not in the form ID,GENERATION,IP:PORT",
        ),
    ],
)
def test_bad_input_gets_one_line_and_the_right_exit_code(arguments: list[object], code: int, says: str) -> None:
    done = run(*arguments)
    assert done.returncode == code
    assert says in done.stderr
    assert done.stderr.count("\n") == 1
    assert done.stdout == ""


@pytest.mark.long
def test_closed_or_ascii_standard_streams_cause_no_traceback() -> None:
    def shell(text: str, **environment: str) -> subprocess.CompletedProcess[str]:
        command = f"{' '.join(map(_quoted, COMMAND))} {text}"
        return subprocess.run(
            ["bash", "-c", command], capture_output=True, text=True, env={**os.environ, **environment}
        )

    assert shell(f"read {THREE_NODES_PCAP} >&-").stderr == ""
    assert shell("read - <&-").stderr == "scapy-chitchat: standard input: not a pcap or pcapng capture\n"
    assert shell("--version >/dev/full").stderr == "scapy-chitchat: standard output: No space left on device\n"
    tree = shell(f"read -v {THREE_NODES_PCAP} | tail -n 3", PYTHONIOENCODING="ascii")
    assert tree.stderr == ""
    assert tree.stdout.isascii()


def test_read_of_a_cut_off_capture_prints_earlier_messages_and_exits_1() -> None:
    done = run("read", "-", stdin=THREE_NODES_PCAP.read_bytes()[:50_000])
    assert done.returncode == 1
    assert len(done.stdout.splitlines()) == 276
    assert done.stderr == "scapy-chitchat: standard input: the capture is cut off after frame 276\n"


def test_read_continues_after_a_missing_file_and_exits_1() -> None:
    done = run("read", "nowhere.pcap", THREE_NODES_PCAP)
    assert done.returncode == 1
    assert len(done.stdout.splitlines()) == 564


def test_read_of_a_capture_without_chitchat_suggests_port(tmp_path: Path) -> None:
    path = tmp_path / "other.pcap"
    wrpcap(str(path), [IP() / UDP(sport=53, dport=53) / Raw(b"hello")])
    done = run("read", path)
    assert (done.returncode, done.stdout) == (0, "")
    assert "(1 UDP datagram);" in done.stderr
    assert "--port" in done.stderr


@pytest.mark.long
def test_key_and_node_must_match_the_same_delta_section() -> None:
    path = UNUSUAL_CAPTURES / "key-of-another-node.pcap"
    for more in ([], ["--node", "b"]):
        message, row = run("read", "--key", "y", *more, path).stdout.splitlines()
        assert message.split()[4:6] == ["10.0.0.2:7280", "Ack"], message
        assert row.split() == ["b", "y", "=", '"2"', "version", "2", "Set"]
    assert run("read", "--key", "y", "--node", "a", path).stdout == ""


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "line"),
    [
        (["--node", "x"], "--node x: the node ids seen are node-0, node-1, node-2"),
        (["--type", "badcluster"], "--type BadCluster: the types seen are Ack, Syn, SynAck"),
        (["--cluster", "x"], "--cluster x: the cluster_ids seen are prod"),
        (["--findings"], "--findings: no findings were seen"),
        (
            ["--node", "x", "--key", "k"],
            "--node x --key k: the node ids seen are node-0, node-1, node-2; no keys of x were seen",
        ),
        (["--status", "DeleteAfterTtl", "--type", "Syn"], "--type Syn --status DeleteAfterTtl: the types seen are Ack"),
        (["--from", "1.2.3.4"], "--from 1.2.3.4: the senders seen are 127.0.0.1:"),
        (["--from", "nobody"], "--from nobody: the senders seen are node-0, node-1, node-2"),
        (["--to", "nobody"], "--to nobody: the receivers seen are node-0, node-1, node-2"),
        (["--to", "1.2.3.4"], "--to 1.2.3.4: the receivers seen are 127.0.0.1:"),
        (["--since", "2100-01-01Z"], "--since 2100-01-01Z: the times seen are 2026-"),
        (
            ["--until", "0", "--node", "*"],
            "--until 0 --node *: the times seen are 2026-",
        ),
        (["--node", "*"], None),
    ],
)
def test_filter_without_matches_lists_the_values_seen(options: list[str], line: str | None) -> None:
    done = run("read", *options, THREE_NODES_PCAP)
    assert done.returncode == 0
    assert bool(done.stdout) == (line is None)
    assert done.stderr.startswith("" if line is None else f"scapy-chitchat: 0 of 564 messages match {line}")
    assert done.stderr.count("\n") == (line is not None)


def test_no_match_hint_lists_8_shortened_and_escaped_names(tmp_path: Path) -> None:
    path = tmp_path / "many.pcap"
    frame = IP() / UDP(sport=7280, dport=7280) / Chitchat()
    entries = [NodeDigest(node_id=f"n{index}\x1b" + "x" * 100) for index in range(9)]
    wrpcap(str(path), [frame / ChitchatSyn(digest=entries[:8]), frame / ChitchatSyn(digest=entries)])
    said = run("read", "--node", "x", path).stderr
    assert said.startswith("scapy-chitchat: 0 of 2 messages match --node x: the node ids seen are n0")
    assert (said.count(", n"), said.count("x…"), said.endswith(" …\n")) == (7, 8, True)
    assert "\x1b" not in said


def test_read_json_reports_missing_fragments_on_stderr() -> None:
    done = run("read", "--json", UNUSUAL_CAPTURES / "port-filtered-first-fragments.pcap")
    assert done.returncode == 0
    assert len(done.stdout.splitlines()) == 4
    assert "2 datagrams whose later fragments are not in the capture" in done.stderr


def test_read_of_an_unsupported_link_type_exits_1(tmp_path: Path) -> None:
    path = tmp_path / "usb.pcap"
    path.write_bytes(pcap_bytes([b"abcd"], linktype=189))
    done = run("read", path)
    assert (done.returncode, done.stdout) == (1, "")
    assert "1 frame skipped: link type 189 (USB) is not supported" in done.stderr


@pytest.mark.long
def test_read_shows_tunnels_with_verbose_and_fields() -> None:
    path = UNUSUAL_CAPTURES / "gre-ip.pcap"
    assert run("read", "-v", path).stdout.count("        in gre 192.168.1.10 > 192.168.1.11\n") == 4
    assert run("read", "--fields", "tunnel", path).stdout == "gre 192.168.1.10 > 192.168.1.11\n" * 4


@pytest.mark.long
def test_read_port_without_traffic_suggests_leaving_it_out() -> None:
    done = run("read", "--port", 9, THREE_NODES_PCAP)
    assert (done.returncode, done.stdout) == (0, "")
    assert "no traffic to or from port 9 among 564 UDP datagrams: leave out --port" in done.stderr
    assert run("read", "--port", 99999, THREE_NODES_PCAP).returncode == 2


EVIL = "\x1b[31mred\x07\u202egnp.exe\n\x7f\x85\u2067"


def strange_capture(path: Path) -> Path:
    """Two messages whose strings try to take over a terminal, and one that no node takes."""
    frame = IP() / UDP(sport=7280, dport=7280)
    wrpcap(
        str(path),
        [
            frame / Chitchat() / ChitchatSyn(cluster_id=EVIL, digest=[NodeDigest(node_id=EVIL)]),
            frame / Chitchat() / ChitchatAck(delta=[NodeOp(node_id=EVIL), KeyValueOp(key=EVIL, value=EVIL)]),
            frame / Raw(bytes(Chitchat() / ChitchatSyn(cluster_id=EVIL))[:-2]),
        ],
    )
    return path


@pytest.mark.parametrize(
    "options", [[], ["-v"], ["--findings"], ["--summary"], ["--json"], ["--fields", "cluster_id,delta.key"]]
)
def test_read_escapes_control_characters(tmp_path: Path, options: list[str]) -> None:
    out = run("read", *options, strange_capture(tmp_path / "strange.pcap")).stdout
    assert out
    for char in ("\x1b", "\x07", "\x7f", "\x85", "\u202e", "\u2067"):
        assert char not in out


@pytest.mark.long
def test_read_verbose_omits_a_tree_with_more_items_than_limit(tmp_path: Path) -> None:
    path = tmp_path / "many.pcap"
    digest = [NodeDigest(node_id=f"n{number}") for number in range(5)]
    wrpcap(str(path), [IP() / UDP(sport=7280, dport=7280) / Chitchat() / ChitchatSyn(digest=digest)])
    assert "5 items not shown; use --limit 0" in run("read", "-v", "--limit", "4", path).stdout
    for limit in ("5", "0"):
        assert run("read", "-v", "--limit", limit, path).stdout.count("###[ NodeDigest ]###") == 5


def test_read_json_preserves_control_characters(tmp_path: Path) -> None:
    first = json.loads(run("read", "--json", strange_capture(tmp_path / "strange.pcap")).stdout.splitlines()[0])
    assert first["cluster_id"] == first["digest"][0]["node_id"] == EVIL


@pytest.mark.long
def test_file_names_are_escaped_in_errors(tmp_path: Path) -> None:
    path = tmp_path / "a\x1b[31m\n\u202e.pcap"
    path.write_bytes(b"no capture at all")
    for words in (["read", path], ["read", tmp_path / "not\x1bthere"], ["replay", "-w", os.devnull, path]):
        done = run(*words)
        assert done.returncode == 1
        assert done.stderr.count("\n") == 1
        assert not {"\x1b", "\u202e"} & set(done.stderr)


def test_read_summary_prints_rich_markup_literally(tmp_path: Path) -> None:
    path = tmp_path / "marked.pcap"
    name = ":fire: [red]x[/red] [/]"
    wrpcap(str(path), [IP() / UDP(sport=7280, dport=7280) / Chitchat() / ChitchatSyn(cluster_id=name)])
    assert name in run("read", "--summary", path).stdout


@pytest.mark.long
def test_read_json_shows_the_type_and_error_of_an_invalid_message(tmp_path: Path) -> None:
    path = strange_capture(tmp_path / "strange.pcap")
    refused = json.loads(run("read", "--json", path).stdout.splitlines()[2])
    assert refused["error"]["code"] == "string-short"
    assert list(refused["error"]) == ["code", "offset", "text", "detail"]
    assert refused["type"] == "Syn"
    assert [finding["code"] for finding in refused["findings"]] == ["string-short"]
    assert len(run("read", "--findings", path).stdout.splitlines()) == 2


@pytest.mark.long
def test_read_is_coloured_only_on_a_terminal() -> None:
    assert "\x1b" not in run("read", THREE_NODES_PCAP).stdout
    master, slave = unix_module("pty").openpty()
    process = subprocess.Popen([*COMMAND, "read", str(PCAPS / "v0-bad-cluster.pcap")], stdout=slave, stderr=slave)
    os.close(slave)
    seen = b""
    while b"\n" not in seen:
        seen += os.read(master, 4096)
    process.kill()
    process.wait()
    os.close(master)
    assert b"\x1b[" in seen


@needs_unix("bash and head")
def test_read_piped_into_head_exits_0() -> None:
    command = f"{' '.join(map(_quoted, COMMAND))} read {THREE_NODES_PCAP} | head -1"
    done = subprocess.run(["bash", "-o", "pipefail", "-c", command], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.count("\n") == 1


def _quoted(word: str) -> str:
    return f"'{word}'"


@needs_unix("SIGINT for one process; tests/windows/walk.py presses Ctrl-C")
def test_read_on_ctrl_c_prints_whole_lines_and_stats_and_exits_130() -> None:
    process = subprocess.Popen(
        [*COMMAND, "read", "--json", "--stats", "-"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        bufsize=0,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # a shell's background jobs ignore it
    )
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(THREE_NODES_PCAP.read_bytes()[:50_000])
    out = b""
    while out.count(b"\n") < 100:
        out += process.stdout.read(4096)
    process.send_signal(signal.SIGINT)
    rest, error = process.communicate(timeout=60)
    assert process.returncode == 130
    lines = (out + rest).splitlines()
    assert json.loads(lines[-1])["frame"] == len(lines), "nothing is lost, nothing half written"
    assert b"messages" in error
    assert b"Traceback" not in error
