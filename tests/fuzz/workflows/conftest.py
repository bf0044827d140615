# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for the tests of ``replay --spawn``."""

import pytest
from scapy.utils import wrpcapng

from scapy_chitchat.fuzz.workflows.spawned import SpawnedTarget
from scapy_chitchat.replay.spawned.live_test import Progress


@pytest.fixture
def saved(tmp_path):
    """A function that saves packets, and returns the capture's path."""

    def save(packets, write=wrpcapng):
        write(str(tmp_path / "cases"), packets)
        return tmp_path / "cases"

    return save


@pytest.fixture
def no_closing_check(monkeypatch):
    """Skips the last round and the live test, which take seconds. They have test files of their own."""
    monkeypatch.setattr(SpawnedTarget, "await_round", lambda *_: None)
    monkeypatch.setattr(
        SpawnedTarget, "run_live_test", lambda _, test, __: setattr(test, "progress", Progress.FINISHED)
    )
