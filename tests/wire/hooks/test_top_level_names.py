# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the names that ``from scapy_chitchat import *`` provides at Scapy's prompt, besides the layers."""

import scapy.all

import scapy_chitchat


def test_all_lists_every_lazily_exported_name():
    lazy_names = {name for names in scapy_chitchat._HOMES.values() for name in names}
    assert set(scapy_chitchat.__all__) == lazy_names - {"Message"}


def test_star_import_hides_none_of_scapys_names():
    assert set(scapy_chitchat.__all__).isdisjoint(vars(scapy.all))
    assert isinstance(scapy_chitchat.SynRecord(), scapy_chitchat.Message)


def test_dir_offers_every_exported_name_for_tab_completion():
    assert {*scapy_chitchat.__all__, "Message"} <= set(dir(scapy_chitchat))
