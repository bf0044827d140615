# SPDX-License-Identifier: GPL-2.0-or-later
"""Tables of a state, from few messages made by hand."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from scapy_chitchat.analysis.formatting.nodes import ViewsInWords
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.cli.commands.state import StateOptions, StateTables, narrowed
from scapy_chitchat.cluster import ClusterState
from scapy_chitchat.records.classes import Ack, Syn, SynAck
from scapy_chitchat.records.codec import encode
from tests.support.capture_files import write_payloads
from tests.support.commands import run
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    ScriptedNode,
    Section,
    delta_records,
    digest_records,
    engine_after_handshake,
    kv,
)


def behind() -> ClusterState:
    """Two nodes of three have the newest version of the third."""
    engine = engine_after_handshake()
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.syn_ack(
        A,
        C,
        {A: Entry(heartbeat=6, max_version=2), B: Entry(heartbeat=3), C: Entry(heartbeat=2)},
        Section(A, [kv("k", version=1), kv("l", version=2, value="", status="Delete")]),
    )
    engine.syn(C, B, {A: Entry(heartbeat=6, max_version=2), B: Entry(heartbeat=3), C: Entry(heartbeat=4)})
    engine.syn(B, A, {A: Entry(heartbeat=6, max_version=1), B: Entry(heartbeat=7), C: Entry(heartbeat=4)})
    (state,) = engine.cluster.at()
    return state


def printed(
    capsys: pytest.CaptureFixture[str], state: ClusterState, whole: ClusterState | None = None, **options: Any
) -> str:
    StateTables(state, whole or state, None, StateOptions(**options), Clock("start", 0)).print_cluster()
    return capsys.readouterr().out


def rows(text: str, *names: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines() if line.split()[:1] and line.split()[0] in names]


def test_lag_names_the_observer_that_is_missing_versions() -> None:
    state = behind()
    views = ViewsInWords(state)
    owner = state.nodes[0]
    assert views.lag(owner) == ("1", "n2")
    assert [views.lag(node) for node in state.nodes[1:]] == [("0", ""), ("0", "")]
    differing = [
        (observer.node_id, replica.node_id)
        for observer in state.observers
        for replica in observer.replicas
        if views.differs(observer, replica)
    ]
    assert differing == [("n2", "n1")]


def test_state_lists_keys_only_on_request(capsys: pytest.CaptureFixture[str]) -> None:
    state = behind()
    assert "Delete" not in printed(capsys, state)
    for options in ({"keys": True}, {"key": "l"}, {"observer": "n2", "keys": True}):
        assert "Set" in printed(capsys, state, **options)
    nodes = rows(printed(capsys, state), "n1", "n2", "n3")
    assert [row[-1] for row in nodes] == ["1", "0", "0"], "a tombstone is no key"


@pytest.mark.parametrize(("in_digest", "reason"), [(True, "sent to the node"), (False, "may have forgotten it")])
def test_presumed_replica_gets_a_footnote_with_the_reason(
    capsys: pytest.CaptureFixture[str], in_digest: bool, reason: str
) -> None:
    state = behind()
    first, *others = state.observers
    replica = replace(first.replicas[1], presumed=True, in_digest=in_digest)
    observer = replace(first, replicas=[first.replicas[0], replica])
    text = printed(capsys, replace(state, observers=[observer, *others]), observer=first.node_id)
    assert [reason in line for line in text.splitlines() if line.startswith("?")] == [True]


def test_state_differences_names_the_outdated_observer(capsys: pytest.CaptureFixture[str]) -> None:
    for state, observers in ((behind(), ["n2"]), (engine_after_handshake().cluster.at()[0], [])):
        found = narrowed(state, StateOptions(differences=True))
        assert found is not None
        shown = rows(printed(capsys, found, state, differences=True), "n1", "n2", "n3")
        assert [row[2] for row in shown] == observers


@pytest.mark.parametrize(
    "options",
    [
        *(("read", option) for option in ("--node", "--key", "--from", "--to")),
        *(("state", option) for option in ("--node", "--key", "--observer")),
        *(("timeline", option) for option in ("--node", "--key", "--not-key", "--observer")),
        ("follow", "*", "--node"),
        ("follow",),
    ],
    ids=" ".join,
)
def test_brackets_in_a_name_filter_match_literally(tmp_path: Path, options: tuple[str, ...]) -> None:
    """node[1] is a node, and not node1, for every option of every command; keys are no different."""
    first = ScriptedNode(1, name="node[1]", advertised="10.0.0.1:7280")
    second = ScriptedNode(1, name="node1", advertised="10.0.0.2:7280")
    messages = (
        Syn(cluster_id="c", digest=digest_records({first: Entry(heartbeat=4, max_version=1)})),
        SynAck(
            digest=digest_records({first: Entry(heartbeat=4), second: Entry(heartbeat=3, max_version=1)}),
            delta=delta_records([Section(second, [kv("key1", version=1)])]),
        ),
        Ack(delta=delta_records([Section(first, [kv("key[1]", version=1)])])),
    )
    ends = ("10.0.0.1", "10.0.0.2")
    sent = [(encode(message), *(ends[::-1] if message.type == "SynAck" else ends)) for message in messages]
    for beat in range(10, 16):  # each hears the other until it considers that one alive
        syn = encode(
            Syn(
                cluster_id="c",
                digest=digest_records(
                    {first: Entry(heartbeat=beat, max_version=1), second: Entry(heartbeat=beat, max_version=1)}
                ),
            )
        )
        sent += [(syn, *ends), (syn, *ends[::-1])]
    capture = write_payloads(tmp_path / "names.pcap", sent)
    word = "key" if options[-1] in ("--key", "--not-key", "follow") else "node"
    with_brackets, without = (run(*options, f"{word}{end}", "--json", capture).stdout for end in ("[1]", "1"))
    assert with_brackets != without
    assert with_brackets
    assert without
