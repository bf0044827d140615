# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the names that ``from scapy_chitchat import *`` provides at Scapy's prompt, besides the layers."""

import scapy_chitchat


def test_all_lists_every_lazily_exported_name():
    lazy_names = {name for names in scapy_chitchat._HOMES.values() for name in names}
    assert set(scapy_chitchat.__all__) == lazy_names


def test_dir_offers_every_exported_name_for_tab_completion():
    assert set(scapy_chitchat.__all__) <= set(dir(scapy_chitchat))
