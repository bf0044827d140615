# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates a campaign's cases in batches, ahead of time and in another process.

Generating a batch sometimes takes longer than sending it, and sometimes less. With several batches in stock, neither
side has to wait for the other. A BatchQueue places orders, and a background thread passes them one at a time to the
BatchMaker in the worker process.

Some strategies *learn*: their cases build on what the node currently holds. That would be out of date after several
other batches, so their orders wait until they reach the front of the queue, and are then generated first.
"""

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
from scapy_chitchat.replay.safety.remote_addresses import heard_nodes
from scapy_chitchat.util.workers import Worker

BATCHES_AHEAD = 8
"""How many batches are ordered in advance. More of them smooth out delays, but it takes that many batches before a
change in the strategies' weights or batch sizes has any effect."""

MAX_PAUSE_SECONDS = 0.3
"""The limit for all pauses in a batch with several cases. Longer batches need fewer probes, but we notice a failure
later, and every replay of the batch takes longer."""


class CaseBatch(NamedTuple):
    """Cases from one strategy that are sent together."""

    strategy: str
    first: int
    """The number of the first case."""
    cases: tuple[CaseMessages, ...]
    context: Context
    """What we knew about the target when the cases were generated."""
    kept_back: int = 0
    """How many cases were left out because they have addresses that are remote or can't be checked."""
    reusable: frozenset[int] = frozenset()
    """The indexes of the cases that don't mention any node in the target's cluster, and so survive a restart as is."""

    @property
    def messages(self) -> CaseMessages:
        """The messages of all cases in the batch, in the order in which they are sent."""
        return tuple(chain.from_iterable(self.cases))

    @property
    def is_single_case(self) -> bool:
        """True if this is one of the strategy's first cases, which each test something different and are sent alone."""
        return self.first < STRATEGIES[self.strategy].single_cases

    def addressed_to(self, context: Context) -> CaseBatch:
        """Return the batch with the IDs in ``context``. They change whenever the target is restarted."""
        if self.context.receiver == context.receiver:
            return self
        cases = tuple(
            messages if index in self.reusable else readdress(messages, self.context, context)
            for index, messages in enumerate(self.cases)
        )
        return self._replace(cases=cases, context=context)


def divide_cases(total: int, strategies: Sequence[str]) -> dict[str, int]:
    """Divide a number of cases among strategies according to their shares.

    Each strategy first gets its single cases, but no more than a quarter of the total.
    """
    counts = {name: min(STRATEGIES[name].single_cases, total // 4) for name in strategies}
    # Dividing what remains, rather than the original number, ensures that no case is lost to rounding.
    remaining_cases = total - sum(counts.values())
    remaining_shares = sum(STRATEGIES[name].share for name in strategies)
    for name in strategies:
        share = STRATEGIES[name].share
        count = remaining_cases * share // remaining_shares
        counts[name] += count
        remaining_cases -= count
        remaining_shares -= share
    return counts


class BatchMaker:
    """Generates batches, working through each strategy's cases in numerical order."""

    def __init__(self, seed: int, captured: tuple[bytes, ...], allow_remote: bool) -> None:
        """``allow_remote``: whether to keep cases that contain other machines' addresses.

        ``captured``: real messages, for the strategies that mutate them.
        """
        self._seed = seed
        self._captured = captured
        self._allow_remote = allow_remote
        self._odd_addresses = tuple(address for address in ODD_ADDRESSES if allow_remote or stays_here(address))
        self._next_numbers: Counter[str] = Counter()

    def batch(self, strategy: str, max_cases: int, context: Context) -> CaseBatch:
        """Return the strategy's next cases: up to ``max_cases``, and no more than the target's socket can hold."""
        first = self._next_numbers[strategy]
        if first < STRATEGIES[strategy].single_cases:
            max_cases = 1
        own_address = context.receiver.gossip_advertise_addr
        cluster = {node.node_id for node in (context.receiver, *context.members)}
        full_context = replace(context, captured=self._captured, odd_addresses=self._odd_addresses)

        cases: list[CaseMessages] = []
        all_messages: list[bytes] = []
        reusable: list[int] = []
        kept_back = 0
        while len(cases) < max_cases:
            messages = case(strategy, self._seed, self._next_numbers[strategy], full_context).messages
            if cases and not _fit_in_one_batch([*all_messages, *messages]):
                break  # the next batch will begin with this case
            self._next_numbers[strategy] += 1

            mentions = [heard_nodes(message, own_address) for message in messages]
            if not self._allow_remote and any(mention.elsewhere for mention in mentions):
                kept_back += 1
                continue
            mentioned_names = (node.node_id for mention in mentions for node in mention.nodes)
            if cluster.isdisjoint(mentioned_names):
                reusable.append(len(cases))
            cases.append(messages)
            all_messages += messages
        return CaseBatch(strategy, first, tuple(cases), context, kept_back, frozenset(reusable))


def _fit_in_one_batch(messages: Sequence[bytes]) -> bool:
    """Return True if the target's socket can hold all the messages, and the pauses between them are short enough."""
    fit_in_socket = len(messages) <= QUEUE_MESSAGES and sum(map(len, messages)) <= QUEUE_BYTES
    return fit_in_socket and pause_seconds(messages) <= MAX_PAUSE_SECONDS


@dataclass
class _Order:
    """A batch that a BatchQueue has asked for. It may not be ready yet."""

    strategy: str
    max_cases: int
    context: Context | None = None
    """What the strategy gets to know about the target. None until the order is submitted to the background thread."""
    batch: Future[CaseBatch] = field(default_factory=Future)


class BatchQueue:
    """Has another process generate batches ahead of time, and returns them in the order in which they were chosen."""

    def __init__(
        self,
        maker_arguments: tuple[int, tuple[bytes, ...], bool],
        choose: Callable[[Sequence[str]], tuple[str, int]],
        context_for: Callable[[str], Context],
        cases: Mapping[str, int],
    ) -> None:
        """``maker_arguments``: the arguments for the BatchMaker. ``cases``: how many to generate for each strategy.

        ``choose``: given the strategies that have cases left, returns the one for the next batch, and its maximum size.
        ``context_for``: returns the context for a strategy's cases.
        """
        self._stop_worker: Callable[[], None] = lambda: None
        if all(map(is_built_in, STRATEGIES.values())):
            worker = Worker(BatchMaker, *maker_arguments)
            self._make_batch: Callable[..., CaseBatch] = partial(worker.ask, "batch")
            self._stop_worker = worker.end
        else:  # another process wouldn't know about the strategies that the user's program has registered
            self._make_batch = BatchMaker(*maker_arguments).batch
        self._thread = ThreadPoolExecutor(1)
        self._choose = choose
        self._context_for = context_for
        self._cases_left = Counter(cases)
        self._orders: deque[_Order] = deque()
        """All open orders, in the order in which ``take`` will return them."""
        self._submitted: deque[_Order] = deque()
        """The orders that the background thread has yet to begin, the most urgent first."""

    def take(self) -> CaseBatch:
        """Wait for the next batch, and return it. Raises WorkerDied if the worker process has exited."""
        self._refill()
        order = self._orders.popleft()
        batch = order.batch.result()
        self._cases_left[order.strategy] += order.max_cases - len(batch.cases)  # give back the cases that didn't fit
        self._refill()
        return batch

    def close(self) -> None:
        """Stop the worker process, even if it is in the middle of a batch."""
        self._stop_worker()
        self._thread.shutdown(cancel_futures=True)

    def _refill(self) -> None:
        self._place_orders()
        self._submit_orders()

    def _place_orders(self) -> None:
        while len(self._orders) < BATCHES_AHEAD:
            available = [name for name, count in self._cases_left.items() if count > 0]
            if not available:
                return
            strategy, max_cases = self._choose(available)
            max_cases = min(max_cases, self._cases_left[strategy])
            self._cases_left[strategy] -= max_cases
            self._orders.append(_Order(strategy, max_cases))

    def _submit_orders(self) -> None:
        for position, order in enumerate(self._orders):
            if order.context is not None:
                continue  # already submitted
            learns = STRATEGIES[order.strategy].learns
            if learns and position > 0:
                continue
            order.context = self._context_for(order.strategy)
            if learns:
                self._submitted.appendleft(order)  # it will be taken next, so it jumps the queue
            else:
                self._submitted.append(order)
            self._thread.submit(self._make_next)

    def _make_next(self) -> None:
        """Fill the most urgent order. This runs in the background thread."""
        order = self._submitted.popleft()
        try:
            order.batch.set_result(self._make_batch(order.strategy, order.max_cases, order.context))
        except Exception as error:
            order.batch.set_exception(error)
