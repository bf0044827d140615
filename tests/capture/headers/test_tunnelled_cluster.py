# SPDX-License-Identifier: GPL-2.0-or-later
"""A real cluster whose gossip travels in a tunnel: read or sniffed from outside as tcpdump sees it from inside."""

from __future__ import annotations

import json
import signal
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage, Counters
from tests.support.namespaces import TUNNEL, NoNamespaces
from tests.support.programs import needs_peer
from tests.support.sniffing import running_sniff, running_tcpdump
from tests.support.waiting import TIMEOUT
from tools.record import OUTER, beside, network, record, settled
from tools.recording.recorder import Recorder
from tools.recording.scenarios import TUNNELLED

pytestmark = pytest.mark.long  # real nodes in a tunnel for seconds


@pytest.mark.usefixtures("namespaces")
@needs_peer
@pytest.mark.parametrize("kind", list(TUNNELLED))
def test_capture_outside_a_tunnel_has_the_same_messages_as_one_inside(kind: str, tmp_path: Path) -> None:
    capture = tmp_path / "outer.pcap"
    try:
        record(TUNNELLED[kind], capture, 6)
    except NoNamespaces as missing:
        pytest.skip(str(missing))
    counters = Counters()
    outside = list(read_messages(capture, counters=counters))
    inside = list(read_messages(beside(capture, "inside.pcap")))
    assert by_direction(map(as_dict, outside)) == by_direction(map(as_dict, inside))
    assert len(outside) > 20
    assert counters.reassembled > 0
    ways = {f"{kind} 5001 {one} > {other}" for one, other in (OUTER, OUTER[::-1])}
    assert {each.tunnel for each in outside} == {(way,) for way in ways}
    assert not any(each.tunnel for each in inside)


@pytest.mark.usefixtures("namespaces")
@needs_peer
@pytest.mark.parametrize("kind", list(TUNNELLED))
def test_sniff_tunnels_prints_the_messages_that_tcpdump_sees_inside(kind: str, tmp_path: Path) -> None:
    ours, inside = tmp_path / "ours.jsonl", tmp_path / "inside.pcap"
    try:
        capture_both_sides(kind, ours, inside)
    except NoNamespaces as missing:
        pytest.skip(str(missing))
    sniffed = [json.loads(line) for line in ours.read_text("utf-8").splitlines()]
    expected = list(read_messages(inside))
    assert len(expected) > 20
    assert max(len(each.data) for each in expected) > 1500
    assert by_direction(sniffed) == by_direction(map(as_dict, expected))
    ways = {f"{kind} 5001 {one} > {other}" for one, other in (OUTER, OUTER[::-1])}
    assert {way for each in sniffed for way in each["tunnel"]} == ways


def capture_both_sides(kind: str, ours: Path, inside: Path) -> None:
    """Run the cluster with ``sniff --tunnels`` at the outer device of an end, and tcpdump at its inner one."""
    scenario = TUNNELLED[kind]
    with network(scenario) as made, ours.open("wb") as output:
        ends, (interface, _) = made.inside, made.captures[""]
        arguments = ("-i", interface, "--tunnels", "--json")
        with running_sniff(*arguments, command_prefix=ends[0], output=output) as sniffer:
            with running_tcpdump(TUNNEL, inside, ends[0]):
                recorder = Recorder(scenario, ends)
                try:
                    recorder.run(6)
                finally:
                    recorder.stop()
                settled([inside])
            sniffer.send_signal(signal.SIGTERM)
            _, said = sniffer.communicate(timeout=TIMEOUT)
        assert sniffer.returncode == 0, said
        assert said == "scapy-chitchat: listening on gossip, UDP ports 7280, 7282, 10000\n"


def as_dict(captured: CapturedMessage) -> dict[str, object]:
    told: dict[str, object] = json.loads(captured.as_json())
    return told


def by_direction(messages: Iterable[dict[str, object]]) -> dict[tuple[object, object], list[dict[str, object]]]:
    """All that messages say, in order, for each sender and receiver; but for where and when they were captured."""
    ways: dict[tuple[object, object], list[dict[str, object]]] = defaultdict(list)
    for each in messages:
        said = {name: value for name, value in each.items() if name not in ("frame", "time", "tunnel")}
        ways[each["source"], each["destination"]].append(said)
    return ways
