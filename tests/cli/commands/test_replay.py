# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the options of ``replay`` and for what it prints. Sending is tested in tests/replay."""

from collections import Counter
from types import SimpleNamespace
from unittest.mock import Mock, sentinel

import pytest

from scapy_chitchat.cli.commands import replay
from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.cli.printing.message_formats import JsonPrinter, LinePrinter
from scapy_chitchat.replay import replay_captures
from scapy_chitchat.replay.guards import NAMES_ELSEWHERE
from scapy_chitchat.replay.summary import failures_of, summary
from scapy_chitchat.replay.tally import Tally
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.replaying import mock_node
from tests.support.systems import needs_linux

NODE_ADDRESS = ("127.0.0.1", 7280)
"""This only appears in options and messages. Nothing is sent to it."""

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
    assert replay.TimingOptions(max_gap=1.0).pace.max_gap == 1.0


@pytest.mark.parametrize("options", [{"rate": 1.0}, {"asap": True}], ids=["rate", "asap"])
def test_max_gap_conflicts_with_rate_and_asap(options):
    with pytest.raises(WrongUsage, match="--max-gap"):
        replay.TimingOptions(max_gap=1.0, **options)


def test_replay_protocol_accepts_only_known_versions(short_capture, tmp_path):
    def exit_code(version):
        return run("replay", "--protocol", version, "-w", tmp_path / "out.pcapng", short_capture).returncode

    known_versions = [int(version) for version in ProtocolVersion]
    assert [exit_code(version) for version in known_versions] == [0] * len(known_versions)
    assert exit_code(max(known_versions) + 1) == 2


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


@pytest.mark.parametrize(
    ("tally", "expected_counts"),
    [
        pytest.param(Tally(sent=Counter(Syn=1), skipped=Counter({NAMES_ELSEWHERE: 2})), ["2"], id="some skipped"),
        pytest.param(Tally(sent=Counter(Syn=1)), [], id="none skipped"),
        pytest.param(Tally(skipped=Counter({NAMES_ELSEWHERE: 2})), [], id="all skipped, which is an error instead"),
    ],
)
def test_replay_summary_lists_skipped_messages_only_if_some_were_sent(tally, expected_counts):
    lines = summary(tally, to_file=False, to_node=True, is_timed=True)
    assert [line.split()[1] for line in lines if line.startswith("skipped")] == expected_counts


# --- failures ---


def failures_after_three_syns(*, to_node=True, **answers):
    tally = Tally(sent=Counter(Syn=3), answers=Counter(answers))
    guard = SimpleNamespace(address=NODE_ADDRESS, cluster_id=None, has_stopped=lambda: False)
    return list(failures_of(SimpleNamespace(filler=None, tally=tally), guard if to_node else None))


def test_replay_blames_another_cluster_only_if_every_syn_is_rejected():
    (failure,) = failures_after_three_syns(BadCluster=3)
    assert "another cluster" in failure
    assert failures_after_three_syns(BadCluster=2, SynAck=1) == []
    assert failures_after_three_syns(SynAck=3) == []


def test_missing_answers_are_a_failure_only_when_replaying_to_a_node():
    assert failures_after_three_syns() == ["nothing at 127.0.0.1:7280 answered"]
    assert failures_after_three_syns(to_node=False) == []


@pytest.mark.parametrize(("is_complete", "failure_count"), [(True, 0), (False, 1)], ids=["complete", "incomplete"])
def test_replay_verification_fails_if_the_probe_is_incomplete(monkeypatch, is_complete, failure_count):
    probe_answer = SimpleNamespace(is_complete=is_complete, trouble="", members=[])
    monkeypatch.setattr("scapy_chitchat.replay.runs.probe", Mock(return_value=probe_answer))
    monkeypatch.setattr("scapy_chitchat.replay.runs.RecordingChannel.differences", Mock(return_value=[]))
    with mock_node("prod") as (address, _):
        result = replay_captures(str(THREE_NODES_PCAP), address, asap=True)
    assert len(result.failures) == failure_count
    assert result.verified == is_complete
