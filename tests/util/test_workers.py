# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the pool of worker processes.

The workers serve objects from the standard library, because importing this module in each of them would be slow.
"""

import gc
import signal
import sys
import threading
from functools import partial
from importlib import import_module

import pytest

from scapy_chitchat.util.workers import TASKS_PER_WORKER, Worker, WorkerDied, Workers
from tests.support.systems import needs_unix
from tests.support.waiting import TIMEOUT


@pytest.fixture(scope="module")
def two_workers():
    """A pool in which each worker serves the string "text"."""
    with Workers(Worker(str, "text") for _ in range(2)) as workers:
        yield workers


def test_worker_keeps_its_object_between_calls():
    worker = Worker(list, [1])
    worker.ask("append", 2)
    assert worker.ask("copy") == [1, 2]
    worker.end()


def test_in_order_yields_results_in_task_order_even_if_a_later_task_finishes_first(two_workers):
    second_has_finished = threading.Event()

    def first(worker):
        assert second_has_finished.wait(TIMEOUT)
        return worker.ask("upper")

    def second(worker):
        result = worker.ask("title")
        second_has_finished.set()
        return result

    assert list(two_workers.in_order([first, second])) == ["TEXT", "Text"]


def test_in_order_limits_how_many_tasks_it_takes_ahead(two_workers):
    def task(number, worker):
        worker.ask("upper")
        return number

    remaining_tasks = iter([partial(task, number) for number in range(20)])
    results = two_workers.in_order(remaining_tasks)
    assert next(results) == 0
    taken = 20 - len(list(remaining_tasks))
    assert taken <= 2 * TASKS_PER_WORKER
    assert list(results) == list(range(1, taken))


def test_in_order_reraises_an_exception_from_the_worker(two_workers):
    with pytest.raises(ValueError, match="substring not found"):
        list(two_workers.in_order([lambda worker: worker.ask("index", "missing")]))


def test_worker_that_exits_during_a_task_raises_worker_died_with_its_exit_code():
    with Workers([Worker(import_module, "os")]) as workers, pytest.raises(WorkerDied, match="exited with code 3"):
        list(workers.in_order([lambda worker: worker.ask("_exit", 3)]))


@needs_unix("SIGKILL")
def test_worker_killed_by_sigkill_raises_worker_died_suggesting_fewer_jobs():
    worker = Worker(import_module, "signal")
    with pytest.raises(WorkerDied, match=r"signal 9.*fewer --jobs"):
        worker.ask("raise_signal", signal.SIGKILL)


@needs_unix("blocked signals")
def test_worker_survives_ctrl_c():
    """A terminal sends Ctrl-C to the workers too, but only the main process should act on it."""
    worker = Worker(import_module, "signal")
    worker.ask("raise_signal", signal.SIGINT)
    assert worker.ask("sigpending") == {signal.SIGINT}
    worker.end()


def test_leaving_the_with_block_stops_the_workers():
    with Workers([Worker(list)]) as workers:
        (worker,) = workers.all
    with pytest.raises(WorkerDied):
        worker.ask("copy")


def test_asking_a_dead_worker_causes_no_error_during_garbage_collection(monkeypatch):
    unraisable_errors = []
    monkeypatch.setattr(sys, "unraisablehook", unraisable_errors.append)
    worker = Worker(list)
    worker.end()
    with pytest.raises(WorkerDied) as raised:
        worker.ask("copy")
    raised.value.args = (raised.value,)  # Threads leave a cycle like this, which only the garbage collector can free.
    del raised
    gc.collect()
    assert unraisable_errors == []
