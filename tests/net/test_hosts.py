# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for finding host names and IP addresses in key-values, and for replacing them with loopback hosts.

A node's application may connect to the hosts in a value, so the fuzzer and replay replace them.
Whether something counts as a host can depend on its key, or on its field name if it's inside a JSON value.
"""

import json

import pytest

from scapy_chitchat.net import hosts
from scapy_chitchat.net.hosts import has_other_host, may_have_host, to_loopback

HOSTS = [
    ("host", "bücher.example", "localhost"),
    ("note", "node_10.9.9.9_7281", "node_127.66.9.9_7281"),
    ("note", "to%2F10.9.9.9", "to%2F127.66.9.9"),
    ("note", "grpc:fd00::9", "grpc:::1"),
    ("note", "2001:db8::", "::1"),
    ("note", "shard:0:1:10.1.2.3:7281", "shard:0:1:127.66.2.3:7281"),
    ("note", "worker-0::10.1.2.3:7281", "worker-0::127.66.2.3:7281"),
    ("endpoint", "https://s3.prod.example/dumps/seed.tar.gz", "https://localhost/dumps/seed.tar.gz"),
    ("note", "fe80::1%br-lan", "::1"),
    ("note", "https://api.example?to=ops@mail", "https://localhost?to=ops@localhost"),
    ("note", "https://api.example;to=ops@mail", "https://localhost;to=ops@localhost"),
    ("note", "git@code.prod.example:22", "git@localhost:22"),
    ("note", "host=db.prod.example port=5432", "host=localhost port=5432"),
    ("brokers", "a.prod.example,b.prod.example", "localhost,localhost"),
    ("seeds", "tcp://a.prod.example|b.prod.example", "tcp://localhost|localhost"),
    ("seeds", "tcp://a.prod.example&b.prod.example", "tcp://localhost&localhost"),
    ("cfg", r'{"seeds":"tcp://a.prod.example\nb.prod.example"}', r'{"seeds":"tcp://localhost\nlocalhost"}'),
    ("seed_addrs", "rabbit@mq1.prod.example", "rabbit@localhost"),
    ("peer", "/ip4/127.0.0.1/p2p-circuit/dns4/db.prod.example", "/ip4/127.0.0.1/p2p-circuit/dns4/localhost"),
    ("Jobserver", "db.prod.example", "localhost"),
    ("OBServer", "db.prod.example", "localhost"),
    ("voicemail_addrs", "sip@vm1.prod.example", "sip@localhost"),
    ("email_addresses", "ops@mail.example.com,smtp.prod.example", "ops@mail.example.com,localhost"),
    ("jobserver", "db.prod.example", "localhost"),
    ("peer", "/dns4/db.prod.example/tcp/7281", "/dns4/localhost/tcp/7281"),
    ("peer", "indexer-1/db.prod.example", "indexer-1/localhost"),
    ("note", "peers=n1:a.prod.example,n2:b.prod.example", "peers=n1:localhost,n2:localhost"),
    ("ldap_server", "ldap.prod.example", "localhost"),
    ("endpoint", "api.prod.example/v1", "localhost/v1"),
    ("addr", "Worker1ProductionEastCanary2", "localhost"),
    ("address", "dns:db.example.com", "dns:localhost"),
    ("host", "unix:7000", "localhost:7000"),
    ("grpc", "10.42.3.12:7281", "127.66.3.12:7281"),
    ("grpc", "[2001:db8::7]:7281", "[::1]:7281"),
    ("grpc", "pod-11.logs.pod.cluster.local:7281", "localhost:7281"),
    ("service", "10-42-2-11.logs.pod.cluster.local:7000", "localhost:7000"),
    ("service", "10-42-2-11:7000", "localhost:7000"),
    ("service", "10.0.0.1.nip.io:7000", "localhost:7000"),
    ("service", "3f4e5a6b7c8d:7000", "localhost:7000"),
    ("service", "3456789abcde:7000", "localhost:7000"),
    ("service", "345678901234:7000", "localhost:7000"),
    ("service", "1password.com:443", "localhost:443"),
    ("service", "_grpc._tcp.example.com:443", "localhost:443"),
    ("service", "3scale:8080", "localhost:8080"),
    ("service", "0.broker.example.com:9093,1.broker.example.com:9093", "localhost:9093,localhost:9093"),
    ("target", "dns:///indexer.example.com:7281", "dns:///localhost:7281"),
    ("target", "dns:///indexer.example.com", "dns:///localhost"),
    ("target", "dns://10.0.0.53/indexer:7281", "dns://127.66.0.53/localhost:7281"),
    ("target", "dns:indexer:7281", "dns:localhost:7281"),
    ("target", "consul:///indexer:7281", "consul:///localhost:7281"),
    ("endpoint", "dns:///9-indexer:7281", "dns:///localhost:7281"),
    ("endpoint", "https://7eleven.example/a", "https://localhost/a"),
    ("endpoint", "grpc+tls://indexer/a", "grpc+tls://localhost/a"),
    ("store", "postgres://me:secret@db/x", "postgres://me:secret@localhost/x"),
    ("peers", "10.42.3.12:7281,10.42.3.13:7281", "127.66.3.12:7281,127.66.3.13:7281"),
    ("note", "2001:db8:1:2:3:4:5:6", "::1"),
    ("note", "64:ff9b::a00:1", "::1"),
    ("note", "redis:6379", "localhost:6379"),
    ("note", "peer=alice:4000", "peer=localhost:4000"),
    ("note", "db-0.prod:5432", "localhost:5432"),
    ("host", "db", "localhost"),
    ("host", "3f4e5a6b7c8d", "localhost"),
    ("host", "00-1a-2b-3c-4d-5e", "localhost"),
    ("hostname", "10-42-2-11.logs.pod.cluster.local", "localhost"),
    ("ssh_host", "deploy@build.example.com", "deploy@localhost"),
    ("host", "db.example.com@zone-a", "localhost@localhost"),
    ("ldapHost", "directory.example.com:389", "localhost:389"),
    ("address", "3f4e5a6b7c8d", "localhost"),
    ("address", "0x0a000001", "localhost"),
    ("address", "quickwitindexerproduction01", "localhost"),
    ("address", "rabbit@queue-1", "rabbit@localhost"),
    ("address", "me@db.example.com:5432", "me@localhost:5432"),
    ("address", "2001:db8::7", "::1"),
    ("address", "fd00:1:2::7/64", "::1/64"),
    ("wallet_address", "wallet.internal:9000", "localhost:9000"),
    ("mac_address", "mac-mini.local", "localhost"),
    ("email_address", "smtp.example.com", "localhost"),
]
"""A key, a value that contains a host, and the same value with a loopback host."""

NOT_HOSTS = [
    ("java", "jdk1.8.0.202"),
    ("api_addr", "/var/run/app.v1.sock"),
    ("server", "./run/app.v1.sock"),
    ("email_addresses", "first.m.last@example.com"),
    ("email_addresses", '["first.m.last@example.com", "ops@mail.example.com"]'),
    ("server", "./dnsmasq/app.v1.sock"),
    ("LIFECYCLE_OBSERVER", "com.acme.Watcher"),
    ("api_addr", "/run/a+app.v1.sock"),
    ("mail_addresses", "ops@mail.example.com"),
    ("lifecycleObserver", "com.acme.Watcher"),
    ("observer", "com.acme.Watcher"),
    ("use_private_address", "false"),
    ("metrics_endpoint", "disabled"),
    ("db_driver", "org.postgresql.Driver"),
    ("server_version", "4.1.100.Final"),
    ("index", "api.access.prod:23"),
    ("mem_per_host", "16GiB"),
    ("timeout_per_host", "30s"),
    ("pci_address", "0000:c5:00.0"),
    ("address", "00000000:3B:00.1"),
    ("bus_addr", "c5:00.0"),
    ("mac_address", "aa:bb:cc:dd:ee:ff"),
    ("macAddress", "00-1A-2B-3C-4D-5E"),
    ("hwaddr", "001a2b3c4d5e"),
    ("address", "001a.2b3c.4d5e"),
    ("address", "02:42:ac:ff:fe:11:00:02"),
    ("email_address", "ops@example.com"),
    ("address", "first.last+alerts@mail.example.co.uk"),
    ("address", "mailto:ops@example.com"),
    ("wallet_address", "0x52908400098527886E0F7030069857D2E4169EE7"),
    ("address", "1BvBMSEYstWetqTFn5Au4m4GFg7xJaNVN2"),
    ("address", "bc1qar0srrr7xfkvy5l643lydnw9re59gtzzwf5mdq"),
    ("validator_address", "7EcDhSYGxXyscszYEp35KHN8vvw3svAuLKTzXwCFLtV"),
    ("wallet_address", "GAHK7EEG2WWHVKDNT4CEQFZGKF2LGDSW2IVM4S5DP42RBW3K6BTODB4A"),
    ("base_address", "0x7ffd5e3c1a20"),
    ("address", "221B Baker Street"),
    ("address", "unix:/run/node.sock"),
    ("endpoint", "unix:///run/node.sock"),
    ("endpoint", "/api/v1/search"),
    ("index", "file:///var/lib/indexes"),
    ("host", "localhost"),
    ("address", "127.0.0.1:7280"),
    ("ports", "8080:80"),
    ("ports", "8000-8010:8080"),
    ("limits", "cpu:4000,mem:8192"),
    ("bitrates", "720p:2500,1080p:5000"),
    ("started", "2026-12-30T03:15:32Z"),
    ("window", "2026-12-30:1200"),
    ("version", "1.2.3:4000"),
    ("shard", "logs:01JX:source:123456789:1,2"),
    *(("shard:2048", value) for value in ("mail:10,video:20", "1.2.3", "12:30:45", "v1:1024", "a-1:70000", "1::2")),
]
"""Keys and values that resemble hosts, but that must be left alone."""


def in_json(name: str, value: str) -> str:
    """Return a JSON object that has this field between two harmless ones."""
    return json.dumps({"cores": 4, name: value, "zone": "a"}, ensure_ascii=False)


@pytest.mark.parametrize(("key", "value", "replaced"), HOSTS)
def test_to_loopback_replaces_a_host(key: str, value: str, replaced: str) -> None:
    assert to_loopback(key, value) == (key, replaced)
    assert to_loopback("meta", in_json(key, value)) == ("meta", in_json(key, replaced))


def test_to_loopback_replaces_every_host_in_a_json_value():
    _, replaced = to_loopback("meta", '{"host":"db","url":"https://example.org/a"}')
    assert replaced == '{"host":"localhost","url":"https://localhost/a"}'


@pytest.mark.parametrize(("key", "value", "replaced"), HOSTS)
def test_has_other_host_is_true_until_the_host_is_replaced(key: str, value: str, replaced: str) -> None:
    assert may_have_host(in_json(key, value).encode())
    assert has_other_host("meta", in_json(key, value))
    assert not has_other_host("meta", in_json(key, replaced))
    assert not has_other_host(key, replaced)


def test_has_other_host_ignores_a_bare_word_but_not_a_name_with_a_port() -> None:
    assert not has_other_host("api_addr", "garbage")
    assert has_other_host("api_addr", "3f4e5a6b7c8d:7281")


@pytest.mark.parametrize(("key", "value"), NOT_HOSTS)
def test_value_that_is_not_a_host_is_left_alone(key: str, value: str) -> None:
    assert to_loopback(key, value) == (key, value)
    assert not has_other_host(key, value)
    assert not has_other_host("meta", in_json(key, value))


@pytest.mark.parametrize(
    "value",
    [
        '{"state":"ready","name":"a"}',
        '{"at":"2026-01-04T17:44:30.123Z","seconds":1767547525}',
        '{"load":[0.25,8012.5],"mean":443.5,"port":8080}',
    ],
)
def test_json_value_without_a_sign_of_a_host_is_not_searched(monkeypatch, value):
    monkeypatch.delattr(hosts.HostMover, "_move_hosts")
    assert not has_other_host("state", value)


@pytest.mark.parametrize("name", ["HOSTNAME", "Addr", "ADDRESS", "ENDPO\u0130NT", "endpo\u0131nt", "ho\u017ft"])
@pytest.mark.parametrize("space", ["", " "])
def test_host_field_is_found_in_any_case(name, space):
    assert has_other_host("config", f'{{"{name}":{space}"db.prod"}}')


@pytest.mark.parametrize("dump", [json.dumps, lambda value: json.dumps(json.dumps(value))], ids=["JSON", "escaped"])
def test_every_name_in_a_list_of_peers_is_replaced_but_no_other(dump):
    def config(peers):
        return dump({"peers": peers, "logs.web.prod": "index.web.prod"})

    value = config([f"node-{number}.gossip.prod.example" for number in range(9)])
    assert may_have_host(value.encode())
    assert to_loopback("config", value) == ("config", config(["localhost"] * 9))
