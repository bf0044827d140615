# SPDX-License-Identifier: GPL-2.0-or-later
"""The cases of a campaign, in batches that another process makes ahead of time.

Making a batch takes longer than running one at times, and less at others. With several batches ready, neither side
waits for the other.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain
from typing import NamedTuple

from scapy_chitchat.fuzz.strategies.draw import ODD_ADDRESSES, Context
from scapy_chitchat.fuzz.strategies.pause import pause_seconds
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES, CaseMessages, case, is_built_in
from scapy_chitchat.fuzz.strategies.variation import readdress
from scapy_chitchat.fuzz.targets.sockets import QUEUE_BYTES, QUEUE_MESSAGES
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.replay.remote_addresses import heard_nodes
from scapy_chitchat.util.workers import Worker

BATCHES_AHEAD = 8
"""Number of batches that are ordered ahead."""

MAX_WAITING = 0.3
"""Seconds that the pauses of a batch may take together, if it has several cases."""


class CaseBatch(NamedTuple):
    """Cases of one strategy that are sent together."""

    strategy: str
    first: int
    """The number of the first case."""
    cases: tuple[CaseMessages, ...]
    context: Context
    """What was known of the target when the cases were made."""
    kept_back: int = 0
    """Number of cases that were left out, because they contain addresses of other machines."""
    reusable: frozenset[int] = frozenset()
    """Indexes of the cases that name no node of the target's cluster: they fit every generation of the target."""

    @property
    def messages(self) -> CaseMessages:
        """The messages of all cases in the batch, in the order in which they are sent."""
        return tuple(chain.from_iterable(self.cases))

    @property
    def is_single_case(self) -> bool:
        """True if this is one of the strategy's first cases. Each of these tests something else, and is sent alone."""
        return self.first < STRATEGIES[self.strategy].single_cases

    def addressed_to(self, context: Context) -> CaseBatch:
        """Return the batch for a restarted target, which has a new id. ``context``: has the ids for the messages."""
        if self.context.receiver == context.receiver:
            return self
        cases = tuple(
            messages if index in self.reusable else readdress(messages, self.context, context)
            for index, messages in enumerate(self.cases)
        )
        return self._replace(cases=cases, context=context)


def _fits(messages: Sequence[bytes]) -> bool:
    """Return True if the target's socket can hold all messages, and the pauses between them are short enough."""
    is_small = len(messages) <= QUEUE_MESSAGES and sum(map(len, messages)) <= QUEUE_BYTES
    return is_small and pause_seconds(messages) <= MAX_WAITING


def divide_cases(cases: int, strategies: Sequence[str]) -> dict[str, int]:
    """Divide a number of cases among strategies by their shares. Single cases come first, up to a quarter of all."""
    counts = {name: min(STRATEGIES[name].single_cases, cases // 4) for name in strategies}
    left, shares = cases - sum(counts.values()), sum(STRATEGIES[name].share for name in strategies)
    for name in strategies:
        part = left * STRATEGIES[name].share // shares
        counts[name] += part
        left, shares = left - part, shares - STRATEGIES[name].share
    return counts


class BatchMaker:
    """Makes batches of cases. The cases of each strategy come in the order of their numbers."""

    def __init__(self, seed: int, captured: tuple[bytes, ...], allow_remote: bool) -> None:
        """``allow_remote``: True to keep cases that contain addresses of other machines.

        ``captured``: real messages, for the strategies that change them.
        """
        self._seed = seed
        self._captured = captured
        self._allow_remote = allow_remote
        self._odd_addresses = tuple(address for address in ODD_ADDRESSES if allow_remote or stays_here(address))
        self._next_numbers: Counter[str] = Counter()

    def batch(self, strategy: str, most: int, context: Context) -> CaseBatch:
        """Return the strategy's next cases: up to ``most``, and no more than the target's socket can hold."""
        first = self._next_numbers[strategy]
        most = 1 if first < STRATEGIES[strategy].single_cases else most
        own_address = context.receiver.gossip_advertise_addr
        cluster = {node.node_id for node in (context.receiver, *context.members)}
        full_context = replace(context, captured=self._captured, odd_addresses=self._odd_addresses)
        cases: list[CaseMessages] = []
        batch: list[bytes] = []
        reusable: list[int] = []
        kept_back = 0
        while len(cases) < most:
            messages = case(strategy, self._seed, self._next_numbers[strategy], full_context).messages
            if cases and not _fits([*batch, *messages]):
                break
            self._next_numbers[strategy] += 1
            heard = [heard_nodes(message, own_address) for message in messages]
            if not self._allow_remote and any(nodes.elsewhere for nodes in heard):
                kept_back += 1
                continue
            if not any(node.node_id in cluster for nodes in heard for node in nodes.nodes):
                reusable.append(len(cases))
            cases.append(messages)
            batch += messages
        return CaseBatch(strategy, first, tuple(cases), context, kept_back, frozenset(reusable))


@dataclass
class _Order:
    """A batch that a BatchQueue has requested. It may not be ready yet."""

    strategy: str
    most: int
    context: Context | None = None
    """What the strategy knows of the target; None until the batch may be made."""
    batch: Future[CaseBatch] = field(default_factory=Future)


class BatchQueue:
    """Has another process make batches ahead of time, and returns them in order."""

    def __init__(
        self,
        maker: tuple[int, tuple[bytes, ...], bool],
        choose: Callable[[Sequence[str]], tuple[str, int]],
        context_for: Callable[[str], Context],
        cases: Mapping[str, int],
    ) -> None:
        """``maker``: the arguments for a BatchMaker. ``cases``: how many to make of each strategy.

        ``choose``: gets the strategies with cases left. Returns that of the next batch, and the most cases for it.
        ``context_for``: returns the context for the cases of a strategy.
        """
        self._end_process: Callable[[], None] = lambda: None
        if all(map(is_built_in, STRATEGIES.values())):
            worker = Worker(BatchMaker, *maker)
            self._make_batch: Callable[..., CaseBatch] = partial(worker.ask, "batch")
            self._end_process = worker.end
        else:  # another process would not know the strategies that a program has added
            self._make_batch = BatchMaker(*maker).batch
        self._thread = ThreadPoolExecutor(1)
        self._choose = choose
        self._context_for = context_for
        self._cases_left = Counter(cases)
        self._orders: deque[_Order] = deque()
        self._to_make: deque[_Order] = deque()

    def take(self) -> CaseBatch:
        """Return the next batch, when it is ready. Raises WorkerDied if the process that makes batches has ended."""
        self._order()
        order = self._orders.popleft()
        batch = order.batch.result()
        self._cases_left[order.strategy] += order.most - len(batch.cases)
        self._order()
        return batch

    def _order(self) -> None:
        """Fill the queue up to BATCHES_AHEAD batches, and have them made.

        If a strategy needs to know what the target holds, its batch is only made when it is the first in the queue.
        """
        while (left := list(+self._cases_left)) and len(self._orders) < BATCHES_AHEAD:
            strategy, most = self._choose(left)
            most = min(most, self._cases_left[strategy])
            self._cases_left[strategy] -= most
            self._orders.append(_Order(strategy, most))
        for place, order in enumerate(self._orders):
            learns = STRATEGIES[order.strategy].learns
            if order.context is None and not (learns and place):
                order.context = self._context_for(order.strategy)
                if learns:
                    self._to_make.appendleft(order)  # it is taken next
                else:
                    self._to_make.append(order)
                self._thread.submit(self._make_next)

    def _make_next(self) -> None:
        order = self._to_make.popleft()
        try:
            order.batch.set_result(self._make_batch(order.strategy, order.most, order.context))
        except Exception as error:
            order.batch.set_exception(error)

    def close(self) -> None:
        """End the process that makes batches, even if a batch is not complete."""
        self._end_process()
        self._thread.shutdown(cancel_futures=True)
