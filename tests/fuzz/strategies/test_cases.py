# SPDX-License-Identifier: GPL-2.0-or-later
"""Cases: the same for a seed, of every strategy, and what is in them."""

from __future__ import annotations

import hashlib
import json
import os
from itertools import islice
from pathlib import Path

import pytest

from scapy_chitchat import DecodeError, decode, encode, read_messages
from scapy_chitchat.fuzz import STRATEGIES, Context, case, cases
from scapy_chitchat.fuzz.strategies import registry
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES, Draw
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.records.classes import Ack, NodeOp
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.remote_addresses import names_elsewhere
from scapy_chitchat.replay.rewrite import canonical_address
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.fuzzing import CONTEXT


def test_same_seed_gives_the_same_cases() -> None:
    assert list(islice(cases(3, (), CONTEXT), 200)) == list(islice(cases(3, (), CONTEXT), 200))
    assert list(islice(cases(3, (), CONTEXT), 200)) != list(islice(cases(4, (), CONTEXT), 200))
    later = next(cases(3, (), CONTEXT, first=150))
    assert later == list(islice(cases(3, (), CONTEXT), 151))[150] == case(*later[:3], CONTEXT)


@pytest.mark.long
def test_generate_does_not_depend_on_pythonhashseed() -> None:
    digests = set()
    for hash_seed in ("1", "2"):
        done = run(
            "fuzz", "generate", "-n", "300", "--seed", "9", "--json", env={**os.environ, "PYTHONHASHSEED": hash_seed}
        )
        digests.add(hashlib.sha256(done.stdout.encode()).hexdigest())
    assert len(digests) == 1


def test_draw_gives_the_same_values_in_every_python_version() -> None:
    draw = Draw(1, CONTEXT)
    drawn = [
        draw.below(1000),
        draw.number(),
        draw.text(),
        *draw.pick(FAKE_NODES),
        *map(tuple, draw.some(FAKE_NODES, 4)),
    ]
    drawn.append(draw.data(5))
    assert hashlib.sha256(repr(drawn).encode()).hexdigest()[:16] == "3e71903eb43ae2a7"


@pytest.mark.long
@pytest.mark.parametrize("name", STRATEGIES)
def test_every_strategy_makes_messages_that_fit_in_a_datagram(name: str) -> None:
    count = 12 if name == "limit" else 100
    for number in range(count):
        generated = case(name, 1, number, CONTEXT)
        assert generated.messages
        assert all(len(message) <= MAX_DATAGRAM for message in generated.messages)


@pytest.mark.parametrize(("cluster", "node"), [(1, 1), (48, 48), (200, 5), (2000, 2000), (5, 30_000), (60_000, 60_000)])
def test_cases_fit_in_a_datagram_even_with_long_cluster_and_node_ids(cluster: int, node: int) -> None:
    context = Context("c" * cluster, ChitchatId("n" * node, 7, "127.0.0.1:7280"))
    for name, strategy in STRATEGIES.items():
        for number in range(strategy.single_cases or 6):
            generated = case(name, 1, number, context)
            assert all(len(message) <= MAX_DATAGRAM for message in generated.messages), generated.name


def test_giant_node_id_trap_leaves_room_for_a_long_cluster_id() -> None:
    """It would be cut otherwise, and a node reads no message that is cut."""
    context = Context("c" * 200, CONTEXT.receiver)
    traps = [case("traps", 1, number, context) for number in range(STRATEGIES["traps"].single_cases)]
    giants = [decode(message) for trap in traps for message in trap.messages if len(message) > 60_000]
    assert context.cluster_id in [giant.cluster_id for giant in giants if giant.type == "Syn"]


@pytest.mark.long
@pytest.mark.parametrize("name", [strategy.name for strategy in STRATEGIES.values() if strategy.structured])
def test_most_messages_of_a_structured_strategy_have_a_valid_header_and_digest(name: str) -> None:
    count = 12 if name == "limit" else 200
    past = total = 0
    for message in (message for number in range(count) for message in case(name, 2, number, CONTEXT).messages):
        if isinstance(message, Pause):
            continue  # waiting between messages
        total += 1
        try:
            decode(message)
            past += 1
        except DecodeError as error:
            past += "digest" in error.partial or error.stream == "delta"
    assert past >= 0.6 * total


def test_truncation_strategy_cuts_a_message_at_every_byte() -> None:
    sizes = {len(case("truncation", 1, number, CONTEXT).messages[0]) for number in range(256)}
    assert sizes == set(range(max(sizes) + 1))


def test_mutation_strategy_starts_from_captured_messages() -> None:
    captured = tuple(message.data for message in islice(read_messages(THREE_NODES_PCAP), 20))
    mutated = [case("mutation", 1, number, Context("prod", captured=captured)).messages[0] for number in range(100)]
    assert sum(b"node-0\x3e" in data or b"node-1" in data or b"prod" in data for data in mutated) > 40


def test_receiver_strategy_uses_the_node_id_of_the_target() -> None:
    data = b"".join(b"".join(case("receiver", 1, number, CONTEXT).messages) for number in range(50))
    assert b"own" in data


def test_names_elsewhere_flags_every_address_except_loopback() -> None:
    for address, elsewhere in {
        "10.0.0.1:1": True,
        "8.8.8.8:1": True,
        "[2001:db8::1]:1": True,
        "[::ffff:8.8.8.8]:1": True,
        "239.1.1.1:1": True,
        "224.0.1.1:1": True,
        "224.1.0.1:1": True,
        "[ff03::1]:1": True,
        "[ff05::2]:1": True,
        "[ff0e::1]:1": True,
        "[ff15::1]:1": True,
        "0.0.0.0:0": True,
        "0.0.0.0:7280": True,
        "[::]:7280": True,
        "[::ffff:0.0.0.0]:7280": True,
        "255.255.255.255:1": True,
        "224.0.0.1:1": True,
        "[ff01::1]:1": True,
        "[ff02::1]:1": True,
        "[fe80::1]:1": True,
        "169.254.1.1:1": True,
        "[::10.0.0.1]:1": True,
        "[64:ff9b::a00:1]:1": True,
        "127.3.2.1:1": False,
        "[::1]:1": False,
        "[::ffff:127.0.0.1]:1": False,
    }.items():
        node = ChitchatId("n", 1, canonical_address(address))
        assert names_elsewhere(encode(syn_ack([entry(node)], ()))) is elsewhere, address
        delta = (NodeOp(*node, last_gc_version=0, from_version_excluded=0),)
        assert names_elsewhere(encode(Ack(delta=delta))) is elsewhere, address


@pytest.mark.long
def test_generate_writes_the_same_cases_as_pcapng_and_as_json(tmp_path: Path) -> None:
    path = tmp_path / "cases.pcapng"
    assert run("fuzz", "generate", "--seed", "4", "-n", "40", "-w", path).returncode == 0
    lines = [
        json.loads(line) for line in run("fuzz", "generate", "--seed", "4", "-n", "40", "--json").stdout.splitlines()
    ]
    assert len(lines) == 40
    wanted = [bytes.fromhex(message) for line in lines for message in line["messages"]]
    assert [message.data for message in read_messages(path, [7280])] == wanted
    first = lines[0]
    several = len(first["messages"])
    name = f"{first['strategy']} seed=4 case=0" + (f" message=1/{several}" if several > 1 else "")
    assert name.encode() in path.read_bytes()
    assert "sequences" in run("fuzz", "list").stdout


def test_seed_1_still_generates_the_released_bytes() -> None:
    done = run("fuzz", "generate", "--json", "-c", "500", "--seed", "1")
    assert hashlib.sha256(done.stdout.encode()).hexdigest()[:16] == "e6e225d267b2ce58"


def test_order_of_strategies_does_not_depend_on_import_order(monkeypatch) -> None:
    monkeypatch.setattr(registry, "STRATEGIES", {})
    for each in reversed(STRATEGIES.values()):
        registry.strategy(share=each.share)(each.make)
    assert list(registry.STRATEGIES) == list(STRATEGIES)


def test_is_built_in_is_true_only_for_strategies_of_the_package() -> None:
    assert all(map(registry.is_built_in, STRATEGIES.values()))
    assert not registry.is_built_in(registry.Strategy("own", "", 1, True, lambda draw, number: (b"x",)))
