# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for counting the CPUs that the process may use."""

import os

import pytest

from scapy_chitchat.util.cpus import cores


def test_cores_counts_only_the_cpus_in_the_affinity_mask(monkeypatch):
    monkeypatch.setattr(os, "cpu_count", lambda: 64)
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0, 5, 9}, raising=False)
    assert cores() == 3


@pytest.mark.parametrize(("cpu_count", "expected"), [(8, 8), (None, 1)])
def test_cores_falls_back_to_cpu_count_without_affinity_support(monkeypatch, cpu_count, expected):
    monkeypatch.delattr(os, "sched_getaffinity", raising=False)
    monkeypatch.setattr(os, "cpu_count", lambda: cpu_count)
    assert cores() == expected
