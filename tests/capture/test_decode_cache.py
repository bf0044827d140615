# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the cache that saves decoding the same datagram twice, and its limits on memory."""

import pytest

from scapy_chitchat.capture import decode_cache
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.support.packets import syn_bytes


@pytest.fixture
def cache():
    return decode_cache._DecodeCache()


def sizes_while_filling(cache, cluster_ids):
    """Decode a Syn for each cluster_id, and return the number of cached messages after each one."""
    sizes = []
    for cluster_id in cluster_ids:
        assert cache[syn_bytes(cluster_id), STREAM_LIMIT].message.cluster_id == cluster_id
        sizes.append(len(cache))
    return sizes


def test_same_bytes_are_only_decoded_once(cache):
    assert cache[syn_bytes("c"), STREAM_LIMIT] is cache[syn_bytes("c"), STREAM_LIMIT]


def test_cache_is_emptied_when_it_has_max_recent_messages(cache, monkeypatch):
    monkeypatch.setattr(decode_cache, "MAX_RECENT", 3)
    assert sizes_while_filling(cache, "abcde") == [1, 2, 3, 1, 2]


def test_cache_is_emptied_when_it_exceeds_max_recent_bytes(cache, monkeypatch):
    monkeypatch.setattr(decode_cache, "MAX_RECENT_BYTES", 2 * len(syn_bytes("a")))
    assert sizes_while_filling(cache, "abcd") == [1, 2, 1, 2]
