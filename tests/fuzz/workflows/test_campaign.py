# SPDX-License-Identifier: GPL-2.0-or-later
"""What a campaign sends, and how often it takes which strategy, against a target made of a few lines."""

from __future__ import annotations

import sys
import threading
from collections import Counter
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from scapy_chitchat import DecodeError, decode, encode
from scapy_chitchat.fuzz import STRATEGIES
from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.search import batch_sender
from scapy_chitchat.fuzz.search.batch_sender import MIN_WEIGHT
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.strategies.traps import TRAPS
from scapy_chitchat.fuzz.workflows.campaign import Campaign, Plan
from scapy_chitchat.records.identity import ChitchatId
from tests.support.fuzzing import StubTarget

AWAY = "192.0.2.7:7280"


def far_away(data: bytes) -> bool:
    """Whether a node that reads this would gossip to another machine."""
    try:
        message: Any = decode(data)
    except DecodeError:
        return False
    return any(entry.gossip_advertise_addr == AWAY for entry in getattr(message, "digest", ()))


@pytest.mark.parametrize("allow_remote", [False, True])
def test_campaign_only_sends_remote_addresses_with_allow_remote(tmp_path: Path, allow_remote: bool) -> None:
    sent: list[bytes] = []
    captured = [encode(syn_ack([entry(ChitchatId(f"n{index}", 1, AWAY))], ())) for index in range(4)]
    target = StubTarget(lambda messages: sent.extend(messages))
    plan = Plan(strategies=("mutation",), cases=200, rate=1e9)
    target.allow_remote = allow_remote
    running = Campaign(target, plan, tmp_path, captured=captured)
    running.run()
    target.close()
    assert running.progress.cases == 200, "what is kept back does not count"
    assert running.progress.messages == len(sent) >= 200
    assert any(map(far_away, sent)) is allow_remote
    assert (running.progress.kept_back > 0) is not allow_remote


def test_campaign_can_run_outside_the_main_thread(tmp_path: Path) -> None:
    target = StubTarget(lambda messages: None)
    running = Campaign(target, Plan(strategies=("order", "lives"), cases=30, rate=1e9), tmp_path)
    thread = threading.Thread(target=running.run)
    thread.start()
    thread.join()
    target.close()
    assert running.progress.cases == 30


PAIR = ("order", "strings")
"""Two strategies that make messages quickly."""


def share_of(name: str, folder: Path, *, failing: bool) -> float:
    """What share of the batches one of two strategies gets, when it makes a failure in each batch or none."""
    batches: Counter[str] = Counter()

    def heard(_: tuple[bytes, ...]) -> Failure | None:
        batches[running.progress.doing] += 1
        return Failure("panicked", "a-1.0/src/b.rs:3") if failing and running.progress.doing == name else None

    target = StubTarget(heard)
    running = Campaign(
        target, Plan(strategies=PAIR, rate=1e9, cases=sys.maxsize), folder, watch=lambda: enough(batches)
    )
    with pytest.raises(EnoughError):
        running.run()
    target.close()
    assert len(running.progress.findings) == int(failing)
    return batches[name] / batches.total()


class EnoughError(Exception):
    """Enough batches were run."""


def enough(batches: Counter[str], count: int = 1200) -> None:
    if batches.total() >= count:
        raise EnoughError


@pytest.mark.long
def test_strategy_that_repeats_a_finding_drops_to_the_minimum_weight(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """However fast the machine is: batches are counted, and which strategy has the next is drawn from a seed."""
    monkeypatch.setattr(batch_sender, "LARGEST_BATCH", 1)
    for name in PAIR:
        shares = {strategy: STRATEGIES[strategy].share * 100 for strategy in PAIR}
        total = sum(shares.values())
        assert share_of(name, tmp_path / "well", failing=False) == pytest.approx(shares[name] / total, abs=0.05)
        least = MIN_WEIGHT / (total - shares[name] + MIN_WEIGHT)
        assert share_of(name, tmp_path / "fails", failing=True) == pytest.approx(least, abs=0.05)


def test_each_strategy_sends_a_case_before_any_sends_a_second(tmp_path: Path) -> None:
    names, batches = tuple(name for name in STRATEGIES if name != "keys"), []
    target = StubTarget(lambda _: batches.append(running.progress.doing))
    running = Campaign(target, Plan(strategies=names), tmp_path, watch=lambda: enough(Counter(batches), len(names)))
    with pytest.raises(EnoughError):
        running.run()
    target.close()
    assert running.untried == []


def test_every_trap_is_sent_within_the_first_150_batches(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A run of a few minutes has some hundred batches, because what is found is narrowed in between."""
    monkeypatch.setattr("scapy_chitchat.fuzz.oracles.delayed_failures.SLOWEST", 0.0)
    batches: list[str] = []
    target = StubTarget(lambda _: batches.append(running.progress.doing))
    running = Campaign(target, Plan(rate=1e9), tmp_path, watch=lambda: enough(Counter(batches), 150))
    with pytest.raises(EnoughError):
        running.run()
    target.close()
    assert batches.count("traps") >= len(TRAPS)
    assert len(set(batches)) > len(STRATEGIES) // 2, "the others have theirs meanwhile"


def test_corpus_case_that_may_not_be_sent_counts_as_kept_back(tmp_path):
    sent = []
    target = StubTarget(sent.extend)
    corpus = Corpus()
    corpus.cases = [(encode(syn_ack([entry(ChitchatId("n", 1, AWAY))], ())),)]
    no_coverage = SimpleNamespace(environment={}, begin=lambda: None, take_new=set, new=set, lines=dict)
    explorer = Explorer(target, no_coverage, corpus)
    running = Campaign(target, Plan(strategies=("order",), cases=1, rate=1e9), tmp_path, explorer=explorer)
    running.run()
    target.close()
    assert running.progress.kept_back == 1
    assert [data for data in sent if far_away(data)] == []
