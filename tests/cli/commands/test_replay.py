# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the options of ``replay`` and for what it prints. Sending is tested in tests/replay."""

from unittest.mock import Mock, sentinel

import pytest

from scapy_chitchat.cli.commands import replay
from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.cli.printing.message_formats import JsonPrinter, LinePrinter
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support.commands import run
from tests.support.systems import needs_linux

NODE_ADDRESS = ("127.0.0.1", 7280)
"""This only appears in options. Nothing is sent to it."""

# --- options ---


def test_replay_prints_no_answers_by_default():
    assert replay.AnswerOptions().printer() is None


@pytest.mark.parametrize(("option", "printer_class"), [("verbose", LinePrinter), ("json", JsonPrinter)])
def test_verbose_prints_answers_as_lines_and_json_as_json(option, printer_class):
    print_answer = replay.AnswerOptions(**{option: True}).printer()
    assert type(print_answer.__self__) is printer_class


def test_rewriting_options_are_passed_to_the_rewriter():
    options = replay.RewritingOptions(cluster_id="c", map_node=["a=b"], to_loopback=True, version=1)
    rewriting = options.rewriting(NODE_ADDRESS)
    assert (rewriting.cluster_id, rewriting.version) == ("c", 1)
    assert rewriting.loopback is not None


def test_addresses_are_not_moved_to_loopback_by_default():
    assert replay.RewritingOptions().rewriting(None).loopback is None


def test_max_gap_is_passed_to_the_pace():
    assert replay.TimingOptions(max_gap=1.0).pace(each=False).max_gap == 1.0


@pytest.mark.parametrize("options", [{"rate": 1.0}, {"asap": True}], ids=["rate", "asap"])
def test_max_gap_conflicts_with_rate_and_asap(options):
    with pytest.raises(WrongUsage, match="--max-gap"):
        replay.TimingOptions(max_gap=1.0, **options)


def test_replay_protocol_accepts_only_known_versions(short_capture, tmp_path):
    def exit_code(version):
        return run("replay", "--protocol", version, "--force", "-w", tmp_path / "out.pcapng", short_capture).returncode

    known_versions = [int(version) for version in ProtocolVersion]
    assert [exit_code(version) for version in known_versions] == [0] * len(known_versions)
    assert exit_code(max(known_versions) + 1) == 2
    assert f" V{known_versions[-1]} " in run("read", tmp_path / "out.pcapng").stdout


@needs_linux("packet sockets")
def test_replay_as_captured_uses_the_chosen_interface(monkeypatch):
    replay_to_interface = Mock(return_value=sentinel.replay)
    monkeypatch.setattr(replay, "replay_to_interface", replay_to_interface)
    destination = replay.DestinationOptions(as_captured=True, interface="lo")
    assert replay._to_interface(sentinel.plan, destination) is sentinel.replay
    replay_to_interface.assert_called_once_with(sentinel.plan, "lo")


# --- the summary ---


def test_replay_prints_its_summary_to_stdout(short_capture, tmp_path):
    result = run("replay", "-w", tmp_path / "out.pcapng", short_capture)
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.startswith("written ")


def test_replay_json_moves_the_summary_to_stderr(short_capture, tmp_path):
    result = run("replay", "--json", "-w", tmp_path / "out.pcapng", short_capture)
    assert (result.returncode, result.stdout) == (0, "")
    assert result.stderr.startswith("written ")
