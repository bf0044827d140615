# SPDX-License-Identifier: GPL-2.0-or-later
"""A fake node for testing ``probe`` without sending anything or waiting for timeouts."""

import pytest

from scapy_chitchat import decode, probe


@pytest.fixture
def probe_fake_node(monkeypatch, udp_receiver):
    """A function that probes a fake node in the cluster "c". Its keywords are passed on to ``probe``.

    Its first argument plays the node: it takes a decoded request, and returns the datagrams that arrive before the
    request times out.
    """

    def probe_fake_node(respond, **options):
        def ask(line, request, _timeout, merge_datagram):
            for data in respond(decode(request)):
                reply = merge_datagram(data, line.address)
                if reply is not None:
                    return reply
            return None

        monkeypatch.setattr("scapy_chitchat.node.probing.probe.ask", ask)
        return probe(udp_receiver.endpoint, "c", **options)

    return probe_fake_node
