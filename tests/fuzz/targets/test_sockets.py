# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a case is sent again if a router has dropped it. The sockets are mocks, so nothing is sent."""

from unittest.mock import Mock

import pytest

from scapy_chitchat.fuzz.targets import sockets


@pytest.mark.parametrize(("drops", "expected_sends"), [(0, 1), (1, 2), (2, 3), (3, 4), (10_000, 9)])
def test_large_case_is_sent_again_each_time_the_path_narrows_but_not_forever(monkeypatch, drops, expected_sends):
    sock = Mock(recv=Mock(side_effect=BlockingIOError))
    monkeypatch.setattr(sockets, "connected_to", lambda _: sock)
    monkeypatch.setattr(sockets, "Line", lambda address: Mock(address=address))
    monkeypatch.setattr(sockets, "dropped_by_routers", lambda _: min(sock.send.call_count, drops))
    monkeypatch.setattr(sockets.requests, "ask", Mock(return_value=b"answer"))
    target = sockets.TargetSockets(("::1", 5000, 0, 0))
    target.tell(bytes(3000))
    assert target.ask(b"probe", 1, bool, lambda: False) == b"answer"
    assert sock.send.call_count == sockets.requests.ask.call_count == expected_sends
