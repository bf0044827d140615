# SPDX-License-Identifier: GPL-2.0-or-later
"""A fresh real node to replay into."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.replaying import FreshNode


@pytest.fixture(params=["0.10", "0.13"])
def node(peer: Path, private_network: None, request: pytest.FixtureRequest) -> Iterator[FreshNode]:
    """The node gossips with the members that a replay tells it about, so it needs a private network."""
    node = FreshNode(peer, request.param)
    yield node
    node.close()
