# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for all the tests of the command line."""

import pytest

from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import output_of


@pytest.fixture(scope="session")
def short_capture(tmp_path_factory):
    """The first 90 messages of THREE_NODES_PCAP, which span less than a second, for tests that don't need all 564."""
    path = tmp_path_factory.mktemp("short") / "short.pcapng"
    output_of("read", "--count", 90, "-w", path, THREE_NODES_PCAP)
    return path
