# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for each branch of the host patterns, and for the cheap signs that decide whether the patterns run at all."""

import json
import re
from collections.abc import Iterator
from random import Random

import pytest

from scapy_chitchat.net import host_patterns, hosts
from scapy_chitchat.net.hosts import HostMover, has_host, has_other_host, may_have_host, to_loopback

FORMS = [
    ("10.0.0.1", "127.66.0.1"),
    ("1.2.3.4", "127.66.3.4"),
    ("192.168.100.200", "127.66.100.200"),
    ("10.0.0.1:99999", "127.66.0.1:99999"),
    ("fd00::a", "::1"),
    ("FD00::A", "::1"),
    ("fe80::1%eth0", "::1"),
    ("::ffff:a00:1", "::1"),
    ("::ffff:10.0.0.1", "::1"),
    ("2001:a:b:c:d:e:f:1", "::1"),
    ("FD00:AAAA:BBBB:CCCC:DDDD:EEEE:FFFF:AAAA", "::1"),
    ("[fd00::1]:22", "[::1]:22"),
    ("db.example.com:80", "localhost:80"),
    ("db.example.com:443", "localhost:443"),
    ("a-1:1000", "localhost:1000"),
    ("a-1:65535", "localhost:65535"),
    ("abcdefabcdef:4000", "localhost:4000"),
    ("http://a", "http://localhost"),
    ("proxy://http://a", "proxy://http://localhost"),
    ("peers/fd00::9", "peers/::1"),
    ("{addr: fd00::9}", "{addr: ::1}"),
    ("{leader: db.prod.example:7281}", "{leader: localhost:7281}"),
    ("grpc:db.prod.example:7281", "grpc:localhost:7281"),
    ("db.prod.example:7281?tls=1", "localhost:7281?tls=1"),
    ("<db-1:7281>", "<localhost:7281>"),
    ("mongodb://a.prod.example,b.prod.example/db", "mongodb://localhost,localhost/db"),
    ("mongodb://a:1,10.0.0.1,b:2?tls", "mongodb://localhost:1,127.66.0.1,localhost:2?tls"),
    ("http://a,http://b,ready", "http://localhost,http://localhost,ready"),
    ("postgres://u:p@ss@db.prod.example/x", "postgres://u:p@ss@localhost/x"),
    ("postgres://u@db?owner=a@b", "postgres://u@localhost?owner=a@b"),
    *((f"{scheme}:///a", f"{scheme}:///localhost") for scheme in ("dns", "xds", "passthrough", "kubernetes")),
]
"""Hosts that need no help from their key, and what they become. Most have only one of the signs."""

HINTS = "host", "addr", "endpoint", "uri", "url", "peer", "seed", "server", "broker", "leader", "listen"
SERVICE_HINTS = "rpc", "http", "api", "db"
WELL_KNOWN_PORTS = 80, 443, 2379, 3306, 4222, 5432, 5672, 6379, 7280, 7281, 8080, 8443, 9092, 9200, 11211, 27017, 50051
HOST_KEYS = "host", "hostname", "addr", "address", "endpoint"


@pytest.mark.parametrize(("host", "moved"), FORMS)
def test_host_is_found_in_a_value_and_in_a_key(host, moved):
    assert to_loopback("k", host) == ("k", moved)
    assert to_loopback(f"lag {host}", "1") == (f"lag {moved}", "1")
    assert has_other_host("k", host)
    assert has_other_host(f"lag {host}", "1")
    assert has_host(host)


@pytest.mark.parametrize(("host", "moved"), [("a-1:4000", "localhost:4000"), ("fd00::1", "::1")])
def test_host_is_found_between_any_separators(host, moved):
    for before in " \t\n,;|=\"'@[(":
        for after in " \t\n,;|=\"'/])":
            assert to_loopback("k", before + host + after) == ("k", before + moved + after)


@pytest.mark.parametrize(
    ("key", "moved"),
    [
        ("db.prod.example:7281", "localhost:7281"),
        ("peers/db.prod.example:7281", "peers/localhost:7281"),
        ("peer:db.prod.example:7281", "peer:localhost:7281"),
        ("fd00::9", "::1"),
    ],
)
def test_key_can_be_a_host_or_end_in_one(key, moved):
    assert to_loopback(key, "up") == (moved, "up")


@pytest.mark.parametrize(
    "key",
    [
        "shard:1001",
        "shards/logs-1:8080",
        "indexer.task:1001",
        "indexer.task:01JX3V5T8QZ0M4N6P7R9S2W1YB",
        "ingester.primary_shards:logs.prod.eu:1001:source",
        "seen/2026-12-30T03:15:32Z",
    ],
)
def test_numbered_key_is_left_alone(key):
    assert to_loopback(key, "1") == (key, "1")


@pytest.mark.parametrize("colon", [" : ", " :"])
def test_host_field_can_have_a_space_before_its_colon(colon):
    assert to_loopback("k", f'{{"host"{colon}"db"}}') == ("k", f'{{"host"{colon}"localhost"}}')


@pytest.mark.parametrize("hint", HINTS + SERVICE_HINTS)
def test_hint_makes_a_plain_word_a_host(hint):
    assert has_other_host(f"my_{hint.upper()}_list", "alpha:4000")
    assert has_other_host("k", f"{hint} is alpha:4000")
    assert has_other_host("k", f"my{hint}:4000")
    assert has_other_host(f"{hint} alpha:4000", "")


def test_hint_only_counts_nearby():
    assert has_other_host("k", "peer".ljust(40) + "alpha:4000")
    assert not has_other_host("k", "peer".ljust(41) + "alpha:4000")


@pytest.mark.parametrize("port", WELL_KNOWN_PORTS)
def test_well_known_port_makes_a_plain_word_a_host(port):
    assert has_other_host("k", f"alpha:{port}")


@pytest.mark.parametrize("key", HOST_KEYS)
@pytest.mark.parametrize(
    ("value", "moved"),
    [
        ("alpha", "localhost"),
        ("alpha:22", "localhost:22"),
        ("dns:53", "localhost:53"),
        ("dns:alpha", "dns:localhost"),
        ("me:secret@alpha", "me:secret@localhost"),
        ("first.last:secret@alpha", "localhost:secret@localhost"),
        ("10.0.0.1@alpha", "127.66.0.1@localhost"),
        ("123456789012", "localhost"),
        ("16GiB-node", "localhost"),
    ],
)
def test_host_key_makes_a_bare_name_a_host(key, value, moved):
    assert to_loopback(key, value) == (key, moved)
    assert has_other_host(key, value, bare_names=True)
    assert to_loopback("k", json.dumps({key: value})) == ("k", json.dumps({key: moved}))


def test_other_kinds_of_address_need_both_their_key_and_their_form():
    assert has_other_host("k", '{"host":"ops@example.com"}')
    assert has_other_host("k", '{"address":"001a2b3c4d5e"}')
    assert has_other_host("k", '{"hwaddr":"abcdefghijklm"}')
    assert has_other_host("k", '{"hwaddr":"node1"}')
    assert has_other_host("k", '{"mac_address_host":"001a2b3c4d5e"}')


@pytest.mark.parametrize(
    "value", ["v1.2.3.4", "1.2.3.4.5", "10.0.0.256", "a-1:999", "a-1:65536", "::ffff:127.0.0.1", "[0:0::1]:80"]
)
def test_near_miss_is_left_alone(value):
    assert to_loopback("k", value) == ("k", value)


def test_has_host_counts_this_machine():
    assert all(map(has_host, ["localhost", "127.0.0.1", "localhost:7280", '{"host":"localhost"}', "dns:///localhost"]))
    assert not any(map(has_host, ["ready", "4,north", "1.2.3"]))


def generated_texts() -> Iterator[str]:
    """Yield random runs of hosts, parts of hosts and punctuation."""
    pieces = [host for host, _ in FORMS] + [f'"{key}":{space}"' for key in HOST_KEYS for space in ("", " ")]
    pieces += [*" ,=@/:.[]\"'", "::", "://", '":', "dns:", "a", "a-1", "fd00", "1", "80", "443", "4000", "peer", "é"]
    pieces += [*"<>{}?", '"host" : "', '"addr" :"', "a.b.c"]
    random = Random(1)
    for _ in range(5000):
        yield "".join(random.choices(pieces, k=random.randint(1, 5)))


def test_signs_never_change_a_result(monkeypatch):
    def results() -> list[tuple[str, str]]:
        mover = HostMover(lambda _ip, port: ("127.0.0.9", port), lambda _name: "localhost")
        return [mover.move(text, text, bare_names=False) for text in generated_texts()]

    with_signs = results()
    monkeypatch.setattr(host_patterns, "SIGNS", [re.compile(b"")])
    monkeypatch.setattr(host_patterns, "VALUE_SIGNS", [re.compile("")])
    assert results() == with_signs
    assert may_have_host(b"ready")  # the signs really were out of the way


def test_cache_is_bounded_and_does_not_confuse_keys(monkeypatch):
    monkeypatch.setattr(hosts, "_CACHE_SIZE", 1000)
    mover = HostMover(lambda ip, port: (ip, port), lambda _name: "localhost")
    for port in range(4000, 4100):
        assert mover.move("limits", f"alpha:{port}") == ("limits", f"alpha:{port}")
        assert mover.move("seeds", f"alpha:{port}") == ("seeds", f"localhost:{port}")
    assert all(len(cache) < 10 for cache in mover._values.values())
