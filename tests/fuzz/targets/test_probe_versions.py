# SPDX-License-Identifier: GPL-2.0-or-later
"""A node that answers one protocol version alone is well: the case that makes one so, and the health check."""

from __future__ import annotations

from scapy_chitchat.fuzz import STRATEGIES
from scapy_chitchat.fuzz.strategies.draw import Draw
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.net.udp import Line
from scapy_chitchat.node.requests import ask, syn
from tests.support.peers import running_nodes
from tests.support.programs import needs_peer
from tests.support.waiting import wait_until_at_least


@needs_peer
def test_node_that_only_answers_v1_is_not_reported_as_silent() -> None:
    node = {"version": "0.13", "protocol": 1, "node_id": "n", "interval": 60_000, "cluster_id": "c"}
    with running_nodes(node) as nodes:
        host, _, port = nodes.address["n"].rpartition(":")
        target = Target((host, int(port)), cluster_id="c", patience=10)
        try:
            target.start()
            target.send(STRATEGIES["room"].make(Draw(1, target.context), 0))
            wait_until_at_least(
                lambda: sum(len(node_state["key_values"]) for node_state in nodes.members_known_to("n").values()), 60
            )
            with Line((host, int(port))) as line:
                assert ask(line, syn(1, "c"), 10, lambda data, _: data)
                assert ask(line, syn(0, "c"), 1, lambda data, _: data) is None
            assert target.failure() is None
            assert nodes.ask("n", "state")["panics"] == 0
        finally:
            target.close()
