# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the names that ``from scapy_chitchat import *`` provides at Scapy's prompt, besides the layers."""

import pytest

import scapy_chitchat
from scapy_chitchat import ChitchatNode_am


def test_all_lists_every_lazily_exported_name():
    lazy_names = {name for names in scapy_chitchat._HOMES.values() for name in names}
    assert set(scapy_chitchat.__all__) == lazy_names


def test_dir_offers_every_exported_name_for_tab_completion():
    assert set(scapy_chitchat.__all__) <= set(dir(scapy_chitchat))


def test_chitchat_node_am_accepts_a_path_or_json_as_a_string(tmp_path):
    description = '{"cluster_id": "c", "members": []}'
    path = tmp_path / "cluster.json"
    path.write_text(description)
    assert ChitchatNode_am(cluster=str(path)).cluster.cluster_id == "c"
    assert ChitchatNode_am(cluster=description).cluster.cluster_id == "c"


def test_chitchat_node_am_raises_for_a_missing_file():
    with pytest.raises(FileNotFoundError):
        ChitchatNode_am(cluster="typo.json")
