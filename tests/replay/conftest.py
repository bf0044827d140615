# SPDX-License-Identifier: GPL-2.0-or-later
"""A sink and a real node for each test of replay that wants one."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.replaying import Node, Sink


@pytest.fixture
def sink() -> Iterator[Sink]:
    sink = Sink()
    yield sink
    sink.socket.close()


@pytest.fixture(params=["0.10", "0.13"])
def node(peer: Path, request: pytest.FixtureRequest) -> Iterator[Node]:
    node = Node(peer, request.param)
    yield node
    node.close()
