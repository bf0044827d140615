# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for turning a target such as ``HOST:PORT`` into socket addresses. Nothing is sent or looked up in the DNS."""

import socket
from unittest.mock import Mock

import pytest

from scapy_chitchat.net.targets import NoSuchHostError, TargetError, addresses_of, split_target

DEFAULT_PORT = 7280


def resolve_to(monkeypatch, *ips):
    results = [(socket.AF_INET, socket.SOCK_DGRAM, socket.IPPROTO_UDP, "", (ip, DEFAULT_PORT)) for ip in ips]
    monkeypatch.setattr(socket, "getaddrinfo", Mock(return_value=results))


@pytest.mark.parametrize(
    ("target", "host", "port"),
    [
        ("indexer-0:7281", "indexer-0", 7281),
        ("indexer-0", "indexer-0", DEFAULT_PORT),
        ("[::1]:7281", "::1", 7281),
        ("[::1]", "::1", DEFAULT_PORT),
        ("::1", "::1", DEFAULT_PORT),
    ],
)
def test_split_target_returns_host_and_port(target, host, port):
    assert split_target(target, DEFAULT_PORT) == (host, port)


@pytest.mark.parametrize("target", ["", ":7280", "host:0", "host:70000", "host:port"])
def test_split_target_rejects_an_invalid_target(target):
    with pytest.raises(TargetError):
        split_target(target, DEFAULT_PORT)


def test_host_name_with_only_loopback_addresses_is_allowed(monkeypatch):
    resolve_to(monkeypatch, "127.0.0.1", "127.0.0.2")
    assert addresses_of("node.example", DEFAULT_PORT) == [("127.0.0.1", DEFAULT_PORT), ("127.0.0.2", DEFAULT_PORT)]


def test_host_name_with_any_remote_address_needs_allow_remote(monkeypatch):
    resolve_to(monkeypatch, "127.0.0.1", "192.0.2.7")
    with pytest.raises(TargetError, match=r"192\.0\.2\.7 is not on this machine"):
        addresses_of("node.example", DEFAULT_PORT)
    assert len(addresses_of("node.example", DEFAULT_PORT, allow_remote=True)) == 2


def test_unknown_host_name_raises_no_such_host_error(monkeypatch):
    monkeypatch.setattr(socket, "getaddrinfo", Mock(side_effect=socket.gaierror(socket.EAI_NONAME, "unknown name")))
    with pytest.raises(NoSuchHostError, match=r"nowhere\.invalid"):
        addresses_of("nowhere.invalid", DEFAULT_PORT)


@pytest.mark.parametrize("target", ["7280", "1", "72800"])
def test_bare_port_is_rejected_instead_of_read_as_an_ip_address(target):
    with pytest.raises(TargetError, match="needs a host"):
        split_target(target, DEFAULT_PORT)


@pytest.mark.parametrize("host", ["0", "127.1", "2130706433"])
def test_short_forms_of_a_local_address_are_accepted(host):
    assert split_target(host, DEFAULT_PORT) == (host, DEFAULT_PORT)
