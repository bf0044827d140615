# SPDX-License-Identifier: GPL-2.0-or-later
"""The options of ``replay``, and what it reports."""

from __future__ import annotations

from collections import Counter
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from scapy_chitchat.cli.commands import replay
from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.replay import replay_captures
from scapy_chitchat.replay import summary as outcome
from scapy_chitchat.replay.guards import NAMES_ELSEWHERE
from scapy_chitchat.replay.tally import Tally
from tests.support.captures import THREE_NODES_PCAP
from tests.support.replaying import mock_node
from tests.support.systems import needs_linux


def said(tally: Tally, *, to_node: bool = True) -> str:
    """What a person should do after a replay."""
    guard = SimpleNamespace(address=("127.0.0.1", 7280), cluster_id=None, has_stopped=lambda: False)
    return "".join(outcome.failures_of(SimpleNamespace(filler=None, tally=tally), guard if to_node else None))


def test_replay_blames_another_cluster_only_if_every_syn_is_rejected() -> None:
    for refused, other in ((3, True), (2, False), (0, False)):
        tally = Tally(sent=Counter(Syn=3), answers=Counter(SynAck=3 - refused, BadCluster=refused))
        assert ("another cluster" in said(tally)) == other
    assert said(Tally(sent=Counter(Syn=3))) == "nothing at 127.0.0.1:7280 answered"
    assert said(Tally(sent=Counter(Syn=3)), to_node=False) == ""


def test_replay_summary_lists_skipped_messages_only_if_some_were_sent() -> None:
    summary = partial(outcome.summary, to_file=False, to_node=True, is_timed=True)
    tally = Tally(sent=Counter(Syn=1), skipped=Counter({NAMES_ELSEWHERE: 2}))
    assert any(line.startswith("skipped     2 ") for line in summary(tally))
    for tally in (Tally(sent=Counter(Syn=1)), Tally(skipped=Counter({NAMES_ELSEWHERE: 2}))):
        assert not any(line.startswith("skipped") for line in summary(tally))


def test_replay_prints_answers_only_with_verbose_or_json() -> None:
    shown = {
        words: replay.AnswerOptions(**dict.fromkeys(words, True)).printer() for words in ((), ("verbose",), ("json",))
    }
    assert shown[()] is None
    assert [type(cast(Any, printer).__self__).__name__ for printer in shown.values() if printer] == [
        "LinePrinter",
        "JsonPrinter",
    ]


@pytest.mark.parametrize(("complete", "code"), [(True, 0), (False, 1)])
def test_replay_verification_fails_if_the_probe_is_incomplete(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], complete: bool, code: int
) -> None:
    told = SimpleNamespace(is_complete=complete, trouble="", members=[])
    monkeypatch.setattr("scapy_chitchat.replay.runs.probe", lambda *_, **__: told)
    monkeypatch.setattr("scapy_chitchat.replay.runs.RecordingChannel.differences", lambda *_: [])
    with mock_node("prod") as (node, _):
        result = replay_captures(str(THREE_NODES_PCAP), node, asap=True)
    assert (len(result.failures), result.verified) == (code, complete)


@needs_linux("packet sockets")
def test_replay_as_captured_sends_to_the_chosen_interface(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replay, "replay_to_interface", lambda _, interface: f"to {interface}")
    where = replay.DestinationOptions(as_captured=True, interface="lo")
    assert replay._to_interface(None, where) == "to lo"


def test_rewriting_options_are_passed_to_the_rewriter() -> None:
    changes = replay.RewritingOptions(cluster_id="c", map_node=["a=b"], to_loopback=True, version=1)
    made = changes.rewriting(("127.0.0.1", 7280))
    assert (made.cluster_id, made.version, made.loopback is None) == ("c", 1, False)
    assert replay.RewritingOptions().rewriting(None).loopback is None


@pytest.mark.parametrize("json", [False, True])
def test_replay_prints_its_summary_to_stderr_only_with_json(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], json: bool
) -> None:
    where = replay.DestinationOptions(write=str(tmp_path / "a.pcap"))
    code = replay.replay(
        [str(THREE_NODES_PCAP)],
        where,
        replay.FilterOptions(),
        replay.TimingOptions(),
        replay.RewritingOptions(),
        replay.AnswerOptions(json=json),
        replay.FileOptions(),
    )
    shown = capsys.readouterr()
    assert code == 0
    assert (shown.err if json else shown.out).startswith("written ")
    assert not (shown.out if json else shown.err)


@pytest.mark.parametrize("options", [{"rate": 1.0}, {"asap": True}])
def test_max_gap_conflicts_with_rate_and_asap(options: dict[str, Any]) -> None:
    assert replay.TimingOptions(max_gap=1.0).pace.max_gap == 1.0
    with pytest.raises(WrongUsage):
        replay.TimingOptions(max_gap=1.0, **options)
