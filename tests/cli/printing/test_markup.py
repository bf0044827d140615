# SPDX-License-Identifier: GPL-2.0-or-later
"""What looks like Rich's markup or its codes for emoji is shown as it was sent, by every command."""

from __future__ import annotations

from pathlib import Path

import pytest

from scapy_chitchat import encode
from scapy_chitchat.cli.application import run
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from tests.support.synthetic_cluster import START_MICROSECONDS, write_synthetic_capture

MARKUP = "cpu:100:ok [bold]x[/bold] :fire:"
NODE = {"node_id": f"node {MARKUP}", "generation_id": 1, "gossip_advertise_addr": "127.0.0.1:7280"}


@pytest.fixture(scope="module")
def capture(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A handshake in which every name and value looks like markup."""
    path = tmp_path_factory.mktemp("markup") / "markup.pcap"
    digest = [NodeDigest(**NODE, heartbeat=1, last_gc_version=0, max_version=1)]
    delta = [
        NodeOp(**NODE, last_gc_version=0, from_version_excluded=0),
        KeyValueOp(key=f"key {MARKUP}", value=f"value {MARKUP}", version=1, status="Set"),
    ]
    messages = [Syn(cluster_id=f"cluster {MARKUP}", digest=digest), SynAck(digest=digest), Ack(delta=delta)]
    ends = "127.0.0.1:7280", "127.0.0.2:7280"
    packets = [
        (START_MICROSECONDS + at, ends[at % 2], ends[1 - at % 2], encode(message))
        for at, message in enumerate(messages)
    ]
    write_synthetic_capture(path, packets)
    return path


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["read", "-v"], ["node", "key", "value", "cluster"]),
        (["read", "--summary"], ["cluster"]),
        (["state"], ["node", "cluster"]),
        (["state", "--keys"], ["node", "key", "value"]),
        (["timeline"], ["node", "value"]),
        (["follow", "key *"], ["node", "value"]),
    ],
    ids=lambda words: " ".join(words[:2]),
)
def test_rich_markup_in_messages_is_printed_literally(
    words: list[str],
    said: list[str],
    capture: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    run([*words, str(capture)])
    shown = capsys.readouterr().out
    for name in said:
        assert f"{name} {MARKUP}" in shown
