# SPDX-License-Identifier: GPL-2.0-or-later
"""Real nodes gossip through a real Linux tunnel, and we decapsulate what tcpdump sees inside it.

These tests run a cluster for several seconds. The other files in this folder cover the same code with made-up frames.
"""

import json
import signal
from collections import defaultdict

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Counters
from tests.support.namespaces import TUNNEL, NoNamespaces
from tests.support.programs import needs_peer
from tests.support.sniffing import running_sniff, running_tcpdump
from tests.support.waiting import TIMEOUT
from tools.record import OUTER, beside, network, record, settled
from tools.recording.recorder import Recorder
from tools.recording.scenarios import TUNNELLED

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("namespaces"), needs_peer]

GOSSIP_SECONDS = 6
MIN_MESSAGES = 20
"""With fewer messages than this, the cluster can't have been gossiping properly."""
MTU = 1500


def as_dicts(messages):
    return [json.loads(message.as_json()) for message in messages]


def by_direction(messages):
    """Group messages by source and destination, and drop the keys that depend on where they were captured."""
    groups = defaultdict(list)
    for message in messages:
        contents = {key: value for key, value in message.items() if key not in ("frame", "time", "tunnel")}
        groups[message["source"], message["destination"]].append(contents)
    return groups


def tunnels_of(messages):
    return {tuple(message.get("tunnel", ())) for message in messages}


def both_directions_of(kind):
    """Return the tunnels that the messages should have. The scenarios use the network identifier 5001."""
    one_end, other_end = OUTER
    return {(f"{kind} 5001 {one_end} > {other_end}",), (f"{kind} 5001 {other_end} > {one_end}",)}


def capture_both_sides(kind, sniff_output, inner_capture):
    """Run the cluster, with ``sniff --tunnels`` on one host's outer interface and tcpdump on its tunnel interface."""
    scenario = TUNNELLED[kind]
    with network(scenario) as topology, sniff_output.open("wb") as output:
        host = topology.inside[0]
        outer_interface, _ = topology.captures[""]
        with running_sniff("-i", outer_interface, "--tunnels", "--json", command_prefix=host, output=output) as sniffer:
            with running_tcpdump(TUNNEL, inner_capture, host):
                recorder = Recorder(scenario, topology.inside)
                try:
                    recorder.run(GOSSIP_SECONDS)
                finally:
                    recorder.stop()
                settled([inner_capture])
            sniffer.send_signal(signal.SIGTERM)
            _, stderr = sniffer.communicate(timeout=TIMEOUT)
    assert sniffer.returncode == 0, stderr
    (only_line,) = stderr.splitlines()  # there are no notes about lost or skipped packets
    assert "listening on gossip" in only_line


@pytest.mark.parametrize("kind", TUNNELLED)
def test_capture_outside_a_tunnel_has_the_same_messages_as_one_inside(kind, tmp_path):
    outer_capture = tmp_path / "outer.pcap"
    try:
        record(TUNNELLED[kind], outer_capture, GOSSIP_SECONDS)
    except NoNamespaces as missing:
        pytest.skip(str(missing))
    counters = Counters()
    outside = as_dicts(read_messages(outer_capture, counters=counters))
    inside = as_dicts(read_messages(beside(outer_capture, "inside.pcap")))

    assert len(inside) > MIN_MESSAGES
    assert counters.reassembled > 0
    assert by_direction(outside) == by_direction(inside)
    assert tunnels_of(outside) == both_directions_of(kind)
    assert tunnels_of(inside) == {()}


@pytest.mark.parametrize("kind", TUNNELLED)
def test_sniff_tunnels_prints_the_messages_that_tcpdump_sees_inside(kind, tmp_path):
    sniff_output, inner_capture = tmp_path / "sniffed.jsonl", tmp_path / "inside.pcap"
    try:
        capture_both_sides(kind, sniff_output, inner_capture)
    except NoNamespaces as missing:
        pytest.skip(str(missing))
    sniffed = [json.loads(line) for line in sniff_output.read_text("utf-8").splitlines()]
    inside = as_dicts(read_messages(inner_capture))

    assert len(inside) > MIN_MESSAGES
    assert max(message["length"] for message in inside) > MTU  # so some messages were fragmented
    assert by_direction(sniffed) == by_direction(inside)
    assert tunnels_of(sniffed) == both_directions_of(kind)
