# SPDX-License-Identifier: GPL-2.0-or-later
"""A sink and a real node for each test of replay that wants one."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.replaying import FreshNode, UdpReceiver


@pytest.fixture
def udp_receiver() -> Iterator[UdpReceiver]:
    udp_receiver = UdpReceiver()
    yield udp_receiver
    udp_receiver.socket.close()


@pytest.fixture(params=["0.10", "0.13"])
def node(peer: Path, request: pytest.FixtureRequest) -> Iterator[FreshNode]:
    node = FreshNode(peer, request.param)
    yield node
    node.close()
