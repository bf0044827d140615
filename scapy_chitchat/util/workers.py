# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool of worker processes.

Each worker creates one object, and calls its methods on request. Tasks run in threads of this process, so a task can
call the same worker several times, and wait for other tasks in between. A worker exits when its pipe is closed, so it
can't outlive this process. That is why we don't use ProcessPoolExecutor, whose workers survive a killed parent.
"""

import pickle
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from multiprocessing import get_context
from multiprocessing.connection import Connection, wait
from queue import SimpleQueue
from types import ModuleType, TracebackType
from typing import Any

from scapy_chitchat.util.signals import without_interrupts

TASKS_PER_WORKER = 3
"""How many tasks per worker may be outstanding. More keep the workers busy, but their results pile up in memory."""


class WorkerDied(Exception):
    """A worker exited in the middle of a task. The one-line message says what might help."""


class Worker:
    """A process that creates an object by ``make(*arguments)``, and calls its methods on request."""

    def __init__(self, make: Callable[..., object], *arguments: object) -> None:
        # Forking could deadlock the child on a lock held by one of our other threads, such as pyarrow's.
        context: Any = get_context("spawn")
        self._pipe, theirs = context.Pipe()
        self._process = context.Process(target=_serve, args=(theirs, make, arguments), daemon=True)
        with without_interrupts(), _without_main():
            self._process.start()
        theirs.close()
        self._has_started = False

    def ask(self, method: str, *arguments: object) -> Any:
        """Call a method of the worker's object. Return its result, or raise its exception, or WorkerDied."""
        try:
            if not self._has_started:
                self._wait_for_start()
            _send(self._pipe, (method, arguments))
            result, error = self._pipe.recv()
        except EOFError, OSError:
            self._process.join()
            raise WorkerDied(_describe_exit(self._process.exitcode)) from None
        if error is not None:
            raise error
        return result

    def _wait_for_start(self) -> None:
        # On Windows, we hold the worker's end of the pipe until it takes it, so an earlier death wouldn't close it.
        if self._pipe not in wait([self._pipe, self._process.sentinel]):
            raise EOFError
        self._pipe.recv()
        self._has_started = True

    def end(self) -> None:
        """Kill the worker process, even during its work."""
        self._process.kill()
        self._process.join()


_KILLED = 9
"""The number of SIGKILL, a name that not every system has."""


def _describe_exit(code: int | None) -> str:
    if code is None or code >= 0:
        return f"a worker process exited with code {code}"
    hint = ", possibly because memory ran out: try fewer --jobs" if code == -_KILLED else ""
    return f"a worker process was killed by signal {-code}{hint}"


@contextmanager
def _without_main() -> Iterator[None]:
    """Keep processes that start in the ``with`` block from importing this program's main module."""
    main = sys.modules["__main__"]
    sys.modules["__main__"] = ModuleType("__main__")
    try:
        yield
    finally:
        sys.modules["__main__"] = main


def _send(pipe: Connection, message: object) -> None:
    """Send an object to the other process. The pipe's own ``send`` would print an error if that process has ended."""
    pipe.send_bytes(pickle.dumps(message, pickle.HIGHEST_PROTOCOL))


def _serve(pipe: Connection, make: Callable[..., object], arguments: tuple[object, ...]) -> None:
    """Run a worker process: create its object, and call the methods that are asked for, until the pipe is closed."""
    try:
        _send(pipe, "started")
        served = make(*arguments)
        while True:
            _send(pipe, _answer(served, *pipe.recv()))
    except EOFError, BrokenPipeError, ConnectionResetError:
        return  # the other process has closed the pipe or ended


def _answer(served: object, method: str, arguments: tuple[object, ...]) -> tuple[object, Exception | None]:
    """Call a method of the object ``served``. Return its result and None, or None and the exception that it raised."""
    try:
        return getattr(served, method)(*arguments), None
    except Exception as error:
        return None, error


class Workers(AbstractContextManager["Workers"]):
    """Several worker processes that share tasks. Use it as a context manager, which stops the workers on exit."""

    def __init__(self, workers: Iterable[Worker]) -> None:
        self.all = list(workers)
        self._free: SimpleQueue[Worker] = SimpleQueue()
        for worker in self.all:
            self._free.put(worker)
        self._threads = ThreadPoolExecutor(max(1, len(self.all)))  # starts none before its first task
        self._waiting: deque[Future[Any]] = deque()

    def in_order[Result](self, tasks: Iterable[Callable[[Worker], Result]]) -> Iterator[Result]:
        """Call each task with a free worker. Yield the results in order. A task is allowed to wait for earlier ones."""
        for task in tasks:
            yield from self.put(task)
        yield from self.rest()

    def put[Result](self, task: Callable[[Worker], Result]) -> Iterator[Result]:
        """Call a task with a free worker, in a thread. Yield the results that are ready, in the order of the tasks.

        The task starts when the caller begins to iterate. If there are TASKS_PER_WORKER tasks per worker, wait for the
        first of them.
        """
        waiting = self._waiting
        waiting.append(self._threads.submit(self._do, task))
        while waiting and (waiting[0].done() or len(waiting) >= TASKS_PER_WORKER * len(self.all)):
            yield waiting.popleft().result()

    def rest(self) -> Iterator[Any]:
        """Yield all results that were not yielded yet. Wait for the tasks that are still running."""
        while self._waiting:
            yield self._waiting.popleft().result()

    def _do[Result](self, task: Callable[[Worker], Result]) -> Result:
        worker = self._free.get()
        try:
            return task(worker)
        finally:
            self._free.put(worker)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        for worker in self.all:
            worker.end()
        self._threads.shutdown(cancel_futures=True)
