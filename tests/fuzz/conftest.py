# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for the fuzzer's tests. See tests/support/fuzzing.py for the nodes that they run against."""

import pytest

from scapy_chitchat.fuzz.search import batches
from tests.support.model_applications import virtual_time


@pytest.fixture
def clock():
    """A virtual clock for the fuzzer, which only advances when the fuzzer sleeps."""
    with virtual_time() as clock:
        yield clock


@pytest.fixture
def no_batch_worker(monkeypatch):
    """Make campaigns generate their cases in this process. Starting a worker takes longer than a short campaign."""
    monkeypatch.setattr(batches, "is_built_in", lambda strategy: False)
