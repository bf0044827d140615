# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a request which a GossipSocket can't send doesn't look like one that a node didn't answer."""

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6

from scapy_chitchat import Chitchat, ChitchatSyn, GossipSocket
from tests.support.replaying import mock_node

TOO_LONG = "x" * 65_520

every_mode = pytest.mark.parametrize("threaded", [False, True])


def syn(port, cluster_id="c", ip=None):
    return (ip or IP(dst="127.0.0.1")) / UDP(dport=port) / Chitchat() / ChitchatSyn(cluster_id=cluster_id)


@pytest.fixture
def port():
    with mock_node("c") as (address, _):
        yield int(address.rpartition(":")[2])


@pytest.mark.parametrize("method", ["send", "sr", "sr1"])
@pytest.mark.parametrize(("ip", "advice"), [(IP(dst="192.0.2.1"), '"0.0.0.0:0"'), (IPv6(dst="::1"), r'"\[::\]:0"')])
def test_error_says_which_address_to_bind_to(private_network, namespaces, method, ip, advice):
    """The private network has no routes, so nothing can leave it."""
    options = {} if method == "send" else {"timeout": 0.1, "verbose": 0}
    with GossipSocket("127.0.0.1:0") as udp, pytest.raises(OSError, match=rf"use GossipSocket\({advice}\)"):
        getattr(udp, method)(syn(7280, ip=ip), **options)


@every_mode
def test_sweep_continues_with_one_warning(port, scapy_log, threaded):
    requests = [syn(port), syn(port, TOO_LONG), syn(port, TOO_LONG), syn(port, "other")]
    with GossipSocket("127.0.0.1:0") as udp:
        answered, unanswered = udp.sr(requests, timeout=0.5, verbose=0, threaded=threaded)
    assert [pair.query.cluster_id for pair in answered] == ["c", "other"]
    assert [request.sent_time for request in unanswered] == [None, None]
    (warning,) = [text for text in scapy_log.messages if "sent" in text or "sending" in text]
    assert warning.startswith("2 unanswered requests couldn't be sent")
    assert "GossipSocket(" not in warning


@every_mode
@pytest.mark.parametrize("earlier_requests", [0, 1])
def test_error_is_raised_if_there_is_no_timeout(port, threaded, earlier_requests):
    requests = [syn(port)] * earlier_requests + [syn(port, TOO_LONG)]
    with GossipSocket("127.0.0.1:0") as udp, pytest.raises(OSError, match="can't send"):
        udp.sr(requests, verbose=0, threaded=threaded)
