# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a mistake on the command line gives exit code 2 and one line that says what is wrong."""

import pytest

from scapy_chitchat.wire.protocol import MessageType
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run


def usage_error(*arguments):
    result = run(*arguments)
    assert (result.returncode, result.stdout) == (2, "")
    assert result.stderr.count("\n") == 1
    return result.stderr


@pytest.mark.parametrize(("command_line", "error"), [("reed", "No such command"), ("read --bogus", "No such option")])
def test_unknown_command_or_option_exits_2(command_line, error):
    assert error in usage_error(*command_line.split())


def test_read_json_conflicts_with_verbose():
    assert "choose one" in usage_error("read", "--json", "-v", THREE_NODES_PCAP)


@pytest.mark.parametrize(
    ("command_line", "error"),
    [
        ("read -c 1.5", "'--count': '1.5' is not a whole number; see"),
        ("read --port 1 --port x", "'--port': 'x' is not a whole number; see"),
        ("read --port 1 --port=65536", "'--port': must be at most 65,535, not 65536; see"),
        ("read --since yesterday", "'yesterday' is not a valid time"),
        ("read --type Ack,Sin", f"unknown type 'Sin'; choose from {', '.join(MessageType.__members__)}; see"),
        ("read --status Deleted", "unknown status 'Deleted'; choose from Set, Delete, DeleteAfterTtl"),
        ("state --phi-threshold x", "'--phi-threshold': 'x' is not a number; see"),
        ("probe --cluster a --protocol 255", "'--protocol': '255' is not one of auto, 0, 1"),
        ("fuzz generate --json --receiver n,1,10.0.0.1", "not in the form ID,GENERATION,IP:PORT"),
        ("fuzz generate --json --receiver n,-1,10.0.0.1:1", "not in the form ID,GENERATION,IP:PORT"),
    ],
)
def test_invalid_option_value_exits_2_with_one_line(command_line, error):
    assert error in usage_error(*command_line.split())


@pytest.mark.parametrize("command", ["probe", "replay", "fuzz generate"])
def test_cluster_id_that_is_not_valid_utf_8_exits_2(command, udp_receiver):
    arguments = {
        "probe": [udp_receiver.endpoint],
        "replay": ["--to", udp_receiver.endpoint, THREE_NODES_PCAP],
        "fuzz generate": ["--json"],
    }[command]
    undecodable_byte = "\udcff"  # This is how Python represents the byte 0xFF in an argument.
    assert "cluster_id: 'utf-8' codec" in usage_error(*command.split(), *arguments, "--cluster-id", undecodable_byte)


def test_cluster_id_longer_than_65535_bytes_exits_2(udp_receiver):
    assert "cluster_id: 65,536 bytes, at most" in usage_error("probe", udp_receiver.endpoint, "--cluster", "x" * 65536)


@pytest.mark.parametrize(
    ("command", "mistake"),
    [
        ("", "--bogus"),
        ("", "reed"),
        ("read", "--bogus"),
        ("replay", "--asap --rate 1 -w - capture.pcap"),
        ("fuzz", "rum"),
        ("fuzz run", "--json"),
        ("fuzz generate", "-c 1"),
        ("fuzz generate", "--json --strategy none"),
        ("wireshark install", "--bogus"),
    ],
)
def test_usage_error_points_to_the_help_of_its_command(command, mistake):
    error = usage_error(*command.split(), *mistake.split())
    help_command = " ".join(["scapy-chitchat", *command.split(), "--help"])
    assert error.lower().endswith(f"see {help_command}\n")
