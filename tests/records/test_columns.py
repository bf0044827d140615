# SPDX-License-Identifier: GPL-2.0-or-later
"""What is remembered of digests is bounded, whatever names strangers invent."""

from __future__ import annotations

from scapy_chitchat.records.classes import NodeDigest
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.records.columns import MOST_REMEMBERED, DigestReader


def test_digests_of_invented_names_are_forgotten_before_they_fill_the_memory() -> None:
    read = DigestReader()
    most = 0
    for number in range(400):  # 20 MB in all
        name = f"{number:050000}"
        data = item_bytes(NodeDigest(name, 1, "[::1]:7280" if number % 2 else "10.0.0.1:7280", 1, 0, 1))
        (layout, values), end = read(data, 0, None, 1)
        assert layout.heads[0].node_id == name
        assert (values[1:], end) == ((1, 0, 1), len(data))
        most = max(most, read.remembered)
    assert MOST_REMEMBERED // 2 < most <= MOST_REMEMBERED


def test_the_layouts_of_several_clusters_are_remembered() -> None:
    read = DigestReader()
    digests = [item_bytes(NodeDigest(name, 1, "10.0.0.1:7280", 1, 0, 1)) for name in "ab"]
    first, second = ([read(data, 0, 1, 0)[0][0] for data in digests] for _ in range(2))
    assert first == second
