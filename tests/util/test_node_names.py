# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how node names are shortened and sorted for display."""

import pytest

from scapy_chitchat.util.text import natural_order, short_names

PODS = ["metastore-5d8f7c9b6-x2k4p", "control-plane-7c6b5f4d8-m9qzt", "indexer-0"]


@pytest.mark.parametrize("prefix", ["", "quickwit-", "my-release-quickwit-"])
def test_short_names_keeps_the_role_and_drops_the_hash(prefix):
    shortened = short_names([prefix + pod for pod in PODS], max_length=20)
    assert list(shortened.values()) == ["metastore-…x2k4p", "control-plane-…m9qzt", "indexer-0"]


def test_short_names_keeps_a_role_that_all_names_share():
    names = ["searcher-3f9a8c0d1e2b4a5c6d7e8f9012345678", "searcher-0a1b2c3d-4e5f-6a7b-8c9d-0e1f2a3abcde"]
    assert list(short_names(names, max_length=20).values()) == ["searcher-…45678", "searcher-…abcde"]


def test_short_names_keeps_the_start_of_a_role_that_does_not_fit():
    assert list(short_names(PODS, max_length=13).values()) == ["metasto…x2k4p", "control…m9qzt", "indexer-0"]


def test_short_names_keeps_a_first_word_that_tells_nodes_apart():
    names = ["indexer-default-pool-0", "indexer-default-pool-1", "searcher-default-pool-0"]
    assert [name[:6] for name in short_names(names, max_length=20).values()] == ["indexe", "indexe", "search"]


def test_natural_order_compares_numbers_by_value():
    names = ["node-10", "node", "7", "node-2", "indexer-1"]
    assert sorted(names, key=natural_order) == ["7", "indexer-1", "node", "node-2", "node-10"]
