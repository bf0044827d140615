# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``End``, which matches the value of ``--from`` or ``--to`` against one end of a message."""

import pytest

from scapy_chitchat.capture.origins.address_filter import End


@pytest.mark.parametrize("patterns", ["indexer-0", "indexer-*", "10.0.0.1", "10.0.*", "10.0.0.1:7280", []], ids=str)
def test_end_matches_by_node_id_ip_address_or_address_and_port(patterns):
    assert End(patterns).is_at("10.0.0.1", 7280, owner="indexer-0")


@pytest.mark.parametrize("pattern", ["indexer-1", "10.0.0.2", "10.0.0.1:7281"])
def test_end_does_not_match_another_node_address_or_port(pattern):
    assert not End(pattern).is_at("10.0.0.1", 7280, owner="indexer-0")


def test_node_id_does_not_match_an_address_whose_owner_is_unknown():
    assert not End("indexer-*").is_at("10.0.0.1", 7280, owner=None)


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [("indexer-0", True), ("cafe", True), ("10.0.*", False), ("10.0.0.1:7280", False), ("[fd00::1]:7280", False)],
)
def test_is_by_name_is_true_if_the_pattern_cannot_be_an_address(pattern, expected):
    assert End(pattern).is_by_name is expected
