# SPDX-License-Identifier: GPL-2.0-or-later
"""The arguments that ``watch`` requires."""

from __future__ import annotations

import pytest

from scapy_chitchat.cli.commands import watch
from scapy_chitchat.cli.common import CommandFailed, WrongUsage
from scapy_chitchat.cli.options.live import LiveOptions
from tests.support.captures import THREE_NODES_PCAP


def test_watch_requires_either_files_or_an_interface() -> None:
    for files, interface in (([str(THREE_NODES_PCAP)], ["lo"]), ([], [])):
        with pytest.raises(WrongUsage, match="specify either capture files or an interface"):
            watch.watch(LiveOptions(interface), watch.WatchOptions(), files)
    with pytest.raises(CommandFailed, match="terminal"):
        watch.watch(LiveOptions(), watch.WatchOptions(), [str(THREE_NODES_PCAP)])
