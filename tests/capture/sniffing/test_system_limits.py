# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that live capture respects the limits of macOS and libpcap. They are simulated, so each test cites a source."""

import os
import sys
from unittest.mock import Mock, call

import pytest

from scapy_chitchat.capture.sniffing import dumpcap_tcpdump, privileges
from scapy_chitchat.util.accounts import Account
from tests.support.systems import needs_unix


@needs_unix("groups")
def test_acting_as_sets_at_most_16_groups_on_macos(monkeypatch):
    """NGROUPS_MAX is 16 (xnu, bsd/sys/syslimits.h), but os.getgroups can return more there (see Python's manual)."""
    own_groups, users_groups = list(range(24)), list(range(20, 40))
    monkeypatch.setattr(os, "sysconf", Mock(return_value=16))
    monkeypatch.setattr(os, "getgroups", Mock(return_value=own_groups))
    for name in ("setgroups", "setegid", "seteuid"):
        monkeypatch.setattr(os, name, Mock())

    with privileges.acting_as(Account("user", uid=501, gid=20, groups=users_groups)):
        pass
    assert os.setgroups.call_args_list == [call(users_groups[:16]), call(own_groups[:16])]


def test_chmodbpf_is_not_enough_for_the_any_interface_on_macos(monkeypatch):
    """Capturing on "any" creates an interface, which needs root (pcap_setup_pktap_interface in Apple's libpcap)."""
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(privileges, "is_root", lambda: False)
    assert privileges.how_to_get_the_right().endswith("ChmodBPF")
    assert privileges.how_to_get_the_right(on_any=True).endswith("such as en0")


@pytest.mark.parametrize("program", dumpcap_tcpdump.PROGRAMS)
def test_promiscuous_mode_is_not_requested_on_the_any_interface(program, monkeypatch):
    """That would cause a warning (pcap_activate_linux in libpcap 1.10.5). In both programs, -p turns the mode off."""
    monkeypatch.setattr(dumpcap_tcpdump, "find_program", lambda name: name)

    def command_for(interface):
        return dumpcap_tcpdump.commands(program, [interface], [], tunnels=False, promiscuous=True)[0]

    assert "-p" in command_for("any")
    assert "-p" not in command_for("en0")
