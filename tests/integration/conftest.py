# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for the tests of ``ChitchatSession``."""

from unittest.mock import Mock

import pytest

from scapy_chitchat.integration import session


@pytest.fixture
def logged_warnings(monkeypatch):
    """The warnings that sessions have logged so far."""
    lines = []
    monkeypatch.setattr(session, "log_runtime", Mock(warning=lines.append))
    return lines
