# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps the cases that reach new code, so that other cases can be made from them."""

from collections.abc import Callable, Sequence

from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.reached import CodeCoverage, Lines
from scapy_chitchat.fuzz.strategies.draw import ANY_NODE, Draw
from scapy_chitchat.fuzz.strategies.messages import ordinary_message
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.strategies.variation import readdress
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.records.codec import encode

ORDINARY = 300
"""How many well-behaved messages to send as a baseline, against which the report compares the fuzzer's coverage."""

MAX_SECONDS = 0.05
"""A case that costs more CPU time than this isn't kept, because hundreds of cases derived from it would be as slow."""


class Explorer:
    """Keeps the cases of a campaign that reach new code."""

    varied = 5
    """The factor by which to boost the ``variation`` strategy, which derives new cases from the kept ones."""

    def __init__(self, target: Target, coverage: CodeCoverage, corpus: Corpus) -> None:
        self.corpus = corpus
        self.coverage = coverage
        self.ordinary_lines: dict[str, Lines] = {}
        """The lines that the target reaches with ordinary messages."""
        self._target = target
        target.launcher.environment = coverage.environment

    def prepare(self, start: Callable[[], None]) -> int:
        """Measure which lines ordinary messages reach. Then drop the cases of the corpus that reach nothing more.

        ``start``: restarts the target. Return how many cases were dropped untried, because they may not be sent.
        """
        draw = Draw(1, self._target.prober.context)
        messages = [encode(ordinary_message(draw)) for _ in range(ORDINARY)]
        self._target.send([message for message in messages if self._target.may_send((message,))])
        self._target.failure()  # only to wait until the node has read them all
        self.coverage.take_new()
        self.ordinary_lines = self.coverage.lines()
        start()
        sendable = [case for case in self.corpus.cases if self._target.may_send(self._for_this_node(case))]
        kept_back = len(self.corpus.cases) - len(sendable)
        self.corpus.cases = [case for case in sendable if self._try_for_new_code(case, start)]
        return kept_back

    def _for_this_node(self, case: CaseMessages) -> CaseMessages:
        return readdress(case, ANY_NODE, self._target.prober.context)

    def _try_for_new_code(self, case: CaseMessages, start: Callable[[], None]) -> bool:
        """Send a case, and return True if it reached new code. ``start``: restarts the target if it fails."""
        self._target.send(self._for_this_node(case))
        if self._target.failure():
            start()
            return False
        return bool(self.coverage.take_new())

    def has_new_code(self) -> bool:
        """Return True if the running node has reached code that we haven't recorded yet."""
        return bool(self.coverage.new())

    def keep(self, cases: Sequence[CaseMessages], start: Callable[[], None]) -> CaseMessages:
        """Replay a batch one case at a time on a fresh node, and add the cases that reach new code to the corpus.

        ``start``: restarts the target. Return the messages sent since then, because a later failure may depend on them.
        """
        wanted = self.coverage.take_new()
        start()
        sent: list[bytes] = []
        for case in cases:
            before = self._target.launcher.cpu_seconds()
            self._target.send(case)
            sent += case
            if self._target.failure():
                start()
                return ()
            reached = wanted & self.coverage.reached_now()
            if reached and self._target.launcher.cpu_seconds() - before < MAX_SECONDS:
                lines = sorted({f"{place.file}:{place.start[0]}" for place in reached})
                self.corpus.add(case, self._target.prober.context, f"reaches {', '.join(lines[:8])}")
                wanted -= reached
            if not wanted:
                break
        return tuple(sent)
