# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for running the commands that write files."""

import sys
from itertools import islice
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.fuzz.workflows.campaign import Campaign
from tests.cli.outputs.output_options import DEFAULT_ARGUMENTS
from tests.support.capture_files import write_datagrams
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.programs import skip_unless_installed


@pytest.fixture
def run_in_folder(tmp_path, monkeypatch, udp_receiver):
    """A function that runs a command in a temporary folder, which contains the capture in.pcap and notes.txt.

    The command also gets its DEFAULT_ARGUMENTS, unless ``defaults`` replaces them.
    """
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", sys.path.copy())  # --unwrap and --layer add the current folder
    write_datagrams(Path("in.pcap"), [message.data for message in islice(read_messages(THREE_NODES_PCAP), 12)])
    Path("notes.txt").write_text("not a capture\n")

    def run_in_folder(command, *arguments, defaults=None, **streams):
        if command == "wireshark build":
            skip_unless_installed("pkg-config")
        if defaults is None:
            defaults = DEFAULT_ARGUMENTS[command]
        default_arguments = defaults.format(silent_node=udp_receiver.endpoint).split()
        return run(*command.split(), *default_arguments, *arguments, **streams)

    return run_in_folder


@pytest.fixture
def no_node_or_compiler(monkeypatch):
    """Let ``fuzz run`` and ``wireshark build`` write their results without doing the real work."""
    monkeypatch.setattr(Campaign, "run", lambda campaign: setattr(campaign.progress, "cases", 5))
    monkeypatch.setattr("scapy_chitchat.cli.commands.wireshark.build.built_plugin", lambda: ("4.4", bytes(2000)))
