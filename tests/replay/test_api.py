# SPDX-License-Identifier: GPL-2.0-or-later
"""``replay_captures`` has the guards and the verification of the command."""

import gc
import warnings

import pytest

from scapy_chitchat import (
    Block,
    CaptureError,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    replay_captures,
)
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.replay import Choice, Rewriting, names_elsewhere
from scapy_chitchat.replay.guards import NAMES_ELSEWHERE, UNREAD_BLOCK
from scapy_chitchat.wire.stream import compress_block
from tests.replay.trials import DAY
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.peers import running_nodes
from tests.support.replaying import LOOPBACK_ENDPOINTS, mock_node

ROLLOUT = PCAPS / "quickwit-rolling-restart.pcap.gz"


def test_production_capture_is_verified_with_fill_gaps(peer):
    options = {"cluster_id": "test", "to_loopback": True, "asap": True}
    with running_nodes(*({"version": "0.13", "node_id": name, "interval": DAY} for name in "ab")) as nodes:
        plain = replay_captures(PCAPS / "quickwit-metastore-killed.pcap.gz", nodes.address["a"], **options)
        with pytest.warns(UserWarning, match="other machines") as caught:
            filled = replay_captures(ROLLOUT, nodes.address["b"], fill_gaps=True, **options)
        held = sum(len(each["key_values"]) for each in nodes.ask("b", "state")["nodes"])
    assert (plain.ok, plain.verified, bool(plain.differences)) == (False, False, True)
    assert (filled.ok, filled.verified, filled.keys, len(caught)) == (True, True, held, 1)
    assert gc.get_freeze_count() == 0


def test_replay_captures_applies_the_address_and_cluster_guards():
    with mock_node("other") as (node, taken):
        result = replay_captures(ROLLOUT, node, asap=True)
    assert result.tally.skipped[NAMES_ELSEWHERE] > 500
    assert "not in cluster 'logs-quickwit'" in result.failures[-1]
    assert not any(map(names_elsewhere, taken))


@pytest.mark.parametrize("fill_gaps", [False, True])
def test_to_loopback_warns_about_remote_values_before_sending_them(fill_gaps):
    with mock_node("c") as (node, taken), warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        with pytest.raises(UserWarning, match=r"grpc_advertise_addr=10\.42"):
            replay_captures(ROLLOUT, node, cluster_id="c", to_loopback=True, asap=True, fill_gaps=fill_gaps)
        assert not any(map(names_elsewhere, taken))
        words = [
            "--to",
            node,
            "--cluster-id",
            "c",
            "--to-loopback",
            "--asap",
            "--loop",
            2,
            *["--fill-gaps"] * fill_gaps,
        ]
        assert run("replay", *words, ROLLOUT).stderr.count("values still contain") == 1
        assert "values still contain" not in run("replay", *words, THREE_NODES_PCAP).stderr


ENTRIES = bytes(NodeDigest(ip="192.0.2.7")) * 390
OPERATIONS = bytes(SetMaxVersionOp(max_version=1)) * 1800
CORRUPT = [Block(type=1, data=bytes.fromhex("28b52ffd 0000 070000"))]
UNREAD = {
    "too large": (
        [Block(type=1, data=compress_block(ENTRIES)[1])] * 80,
        [Block(data=bytes(NodeOp(ip="192.0.2.7"))), *[Block(type=1, data=compress_block(OPERATIONS)[1])] * 80],
    ),
    "corrupt": (CORRUPT, CORRUPT),
}
"""The blocks of a digest and of a delta."""


@pytest.mark.parametrize("blocks", UNREAD.values(), ids=UNREAD)
@pytest.mark.parametrize("more", [[], ["--to-loopback"]])
def test_message_with_an_unreadable_compressed_block_is_not_sent(tmp_path, udp_receiver, blocks, more):
    digest, delta = ([*stream, Block(type=0)] for stream in blocks)
    syn, ack = (
        bytes(Chitchat(version=1) / body)
        for body in (ChitchatSyn(digest_blocks=digest), ChitchatAck(delta_blocks=delta))
    )
    no_zstd = bytes(Chitchat(version=1) / ChitchatSyn(digest_blocks=[Block(type=1, data=b"not zstd at all")]))
    with CaptureWriter(tmp_path / "a.pcapng") as writer:
        for data in (syn, ack, no_zstd):
            writer.datagram(LOOPBACK_ENDPOINTS, data, 1)
    done = run("replay", "--to", udp_receiver.endpoint, "--stream-limit", 1, *more, tmp_path / "a.pcapng")
    assert f"2 messages {UNREAD_BLOCK}" in done.stderr
    assert udp_receiver.received() == [no_zstd]
    assert names_elsewhere(syn), "the fuzzer's guard"


def test_invalid_argument_raises_an_error_that_names_it(udp_receiver):
    wrong = {
        "captures": [[], 5, [None], b"a.pcap"],
        "to": [udp_receiver.address, "", "127.0.0.1:x"],
        "cluster_id": [5, "c" * 70_000],
        "allow_remote": ["no"],
        "speed": [0, "2", float("nan")],
        "rate": [-1],
        "max_gap": [-1],
        "loop": [-1, 1.5],
        "seconds": ["1m"],
        "ports": [7280, [0], "7280"],
        "unwrap": ["module:function"],
        "skip_bytes": [-1],
        "choice": ["Syn", Choice(types=frozenset({"syn"}))],
        "rewriting": [{}, Rewriting(version=9), Rewriting(nodes={"a": 1}), Rewriting(addresses={"a": "b"})],
    }
    for name, values in wrong.items():
        for value in values:
            with pytest.raises((TypeError, ValueError), match=rf"\b{name}\b"):
                replay_captures(**{"captures": THREE_NODES_PCAP, "to": udp_receiver.endpoint, name: value})
    with pytest.raises(CaptureError, match="missing"):
        replay_captures([THREE_NODES_PCAP, "missing.pcap"], udp_receiver.endpoint)
    assert not udp_receiver.received()


def test_truncated_capture_is_replayed_up_to_the_cut_and_fails(tmp_path):
    (tmp_path / "cut.pcap").write_bytes(THREE_NODES_PCAP.read_bytes()[:5000])
    with mock_node("prod") as (node, _):
        result = replay_captures(tmp_path / "cut.pcap", node, asap=True, verify=False, fill_gaps=True)
    (failure,) = result.failures
    assert "cut off" in failure
    assert result.tally.sent
