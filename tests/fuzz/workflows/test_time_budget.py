# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how a campaign divides its time between sending cases, restarting the node and reducing findings.

The target is a stub that starts slowly, on a virtual clock.
"""

from contextlib import closing
from pathlib import Path

import pytest

from scapy_chitchat.cli.commands.fuzz.summary import summary
from scapy_chitchat.fuzz import Campaign, Plan, read_finding
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.search.batch_sender import FREE_START
from tests.support.fuzzing import UNLIMITED_RATE, StubTarget

pytestmark = pytest.mark.usefixtures("no_batch_worker")

START_SECONDS = 2.0
BATCH_SECONDS = 0.1


class SlowTarget(StubTarget):
    """If ``panics`` is set, each batch causes a panic on a new line, and each replay repeats the latest one."""

    def __init__(self, clock, panics):
        super().__init__(on_send=self._handle_batch)
        self.launcher.command = "node"
        self.starter.start_seconds = START_SECONDS
        self.progress = None
        self._clock = clock
        self._panics = panics
        self._line = 0

    def start(self, *, with_oracles=True):
        self._clock.sleep(START_SECONDS)
        self.starter.starts += 1
        self._failure = None
        self.starter._first_answered = self._clock.now

    def _handle_batch(self, messages):
        if not messages:  # the idle control
            return None
        self._clock.sleep(BATCH_SECONDS)
        if not self._panics:
            return None
        is_replay = self.progress.doing.startswith(("reducing", "confirming"))
        if not is_replay:
            self._line += 1
        return Failure("panicked: x", f"a-1.0/src/b.rs:{self._line}", kind="panic")


@pytest.fixture
def run_campaign(clock, tmp_path):
    def run(strategies, seconds, panics=False):
        with closing(SlowTarget(clock, panics)) as target:
            campaign = Campaign(target, Plan(strategies=strategies, seconds=seconds, rate=UNLIMITED_RATE), tmp_path)
            campaign.progress.started = clock.now
            target.progress = campaign.progress
            campaign.run()
        return campaign

    return run


def test_time_limit_starts_when_the_node_first_answers(run_campaign):
    assert run_campaign(["order"], seconds=9.5 * BATCH_SECONDS).progress.cases == 10


def test_campaign_spends_no_more_time_on_restarts_than_on_cases(run_campaign):
    progress = run_campaign(["order", "traps"], seconds=10).progress  # ideally, each trap would get a fresh node
    assert progress.starting <= progress.sending + FREE_START


def test_reducing_keeps_to_the_time_limit_and_leaves_time_for_other_findings(run_campaign, tmp_path):
    campaign = run_campaign(["order"], seconds=15, panics=True)
    assert campaign.progress.seconds < 15 + START_SECONDS
    assert round(campaign.progress.reducing) == 9
    assert f"{campaign.progress.reducing:.1f} s minimizing" in "\n".join(summary(campaign))
    assert len(list(tmp_path.iterdir())) > 3


def test_finding_that_ran_out_of_time_is_saved_with_advice_to_minimize_it(run_campaign, tmp_path):
    summary_text = "\n".join(summary(run_campaign(["order"], seconds=15, panics=True)))
    findings = [read_finding(folder) for folder in tmp_path.iterdir()]
    assert findings != []
    for finding in findings:
        assert finding.unfinished
        assert finding.messages != ()
        assert f"fuzz minimize --trust {finding.folder}" in summary_text
        assert "fuzz minimize" in Path(finding.folder, "README.txt").read_text("utf-8")
