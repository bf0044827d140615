# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the steps of an export on a Dask cluster."""

import logging
import time
from collections.abc import Callable, Iterator
from concurrent.futures import CancelledError, Executor
from contextlib import ExitStack, contextmanager
from typing import Any

from distributed import Client, LocalCluster
from distributed.comm.core import CommClosedError

from scapy_chitchat.util.signals import without_interrupts

LOCAL = "local"
"""The address that starts a cluster on this machine, just for this export."""

SPARE = 1
"""How many extra steps to queue, so that a worker doesn't have to wait for its next one."""

PATIENCE = 60
"""Seconds to wait for a worker when there is none."""

CONTINUE = "run the same command again to continue"
"""The advice when an export is interrupted."""


class NoCluster(Exception):
    """The Dask cluster cannot be reached, or has no workers. The message is one line."""


class _Client(Client):
    """A client that is only ever closed explicitly."""

    def __del__(self) -> None:
        """Do nothing. Dask would try to close a client that failed to start, and print a traceback as Python exits."""


@contextmanager
def dask(address: str, workers: int) -> Iterator[tuple[Executor, Callable[[], int]]]:
    """Connect to a Dask cluster for the length of a ``with`` block. Raises NoCluster.

    Yields an executor for the steps of an export, and a function that returns how many steps it can take at once.
    ``address``: the scheduler's address, or LOCAL to start a cluster with that many ``workers`` on this machine.
    """
    for name in ("distributed", "distributed.client", "tornado.application"):  # the command reports what matters
        logging.getLogger(name).setLevel(logging.CRITICAL)
    with ExitStack() as opened:
        try:
            if address == LOCAL:
                with without_interrupts():
                    cluster: Any = LocalCluster(  # type: ignore[no-untyped-call]
                        n_workers=workers, threads_per_worker=1, dashboard_address=None, silence_logs=logging.CRITICAL
                    )
                opened.enter_context(cluster)
                address = cluster.scheduler_address
            client: Any = _Client(address, timeout=20, set_as_default=False)  # type: ignore[no-untyped-call]
            opened.enter_context(client)
        except (OSError, ValueError) as error:
            reason = str(error) or type(error).__name__
            raise NoCluster(f"{address}: could not reach a Dask scheduler: {reason}") from None

        last_worker_at = time.monotonic()

        def capacity() -> int:
            nonlocal last_worker_at
            threads = sum(client.nthreads().values())
            now = time.monotonic()
            if threads:
                last_worker_at = now
            elif now - last_worker_at > PATIENCE:
                raise NoCluster(f"{address}: the cluster has had no workers for {PATIENCE} seconds: {CONTINUE}")
            return int(threads) + SPARE

        executor = client.get_executor(pure=False)
        try:
            yield executor, capacity
        except CancelledError, CommClosedError:
            raise NoCluster(f"{address}: lost contact with the scheduler: {CONTINUE}") from None
        finally:
            executor.shutdown(wait=False)
