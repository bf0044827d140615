# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the command line for tests.

Prefer ``run``, which stays in this process, because starting a new one takes longer than most tests. To test signals,
pipes, terminals or namespaces, start ``COMMAND`` as a subprocess.
"""

import gc
import json
import logging
import os
import signal
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from multiprocessing import get_context
from multiprocessing.context import BaseContext
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Any, NamedTuple
from unittest.mock import patch

from scapy_chitchat.cli import main
from scapy_chitchat.util import signals, workers
from tests.support.private_network import is_in_private_network

PROGRAM = "from scapy_chitchat.cli import main; main()"
"""The command line as a script, for tests that need to run their own code first."""
COMMAND = [sys.executable, "-c", PROGRAM]

_SIGNALS = [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK") if hasattr(signal, name)]


class CommandResult(NamedTuple):
    """The same attributes as in ``subprocess.CompletedProcess``."""

    returncode: int
    stdout: str
    stderr: str


def run(
    *arguments: object,
    stdin: bytes = b"",
    env: Mapping[str, str] | None = None,
    read_from: Path | None = None,
    append_to: Path | None = None,
) -> CommandResult:
    """Run ``scapy-chitchat`` with these arguments, and ``stdin`` as its standard input.

    ``read_from`` and ``append_to`` do what ``<`` and ``>>`` do in a shell.
    """
    with ExitStack() as stack:
        # Use real files, because commands work with their streams' file descriptors, and may redirect them.
        files = [stack.enter_context(TemporaryFile()) for _ in range(3)]
        files[0].write(stdin)
        files[0].seek(0)
        streams = [
            stack.enter_context(read_from.open("rb")) if read_from else files[0],
            stack.enter_context(append_to.open("ab")) if append_to else files[1],
            files[2],
        ]
        stack.enter_context(restoring_process_state())
        stack.enter_context(patch.object(workers, "get_context", lambda _: worker_context()))
        stack.enter_context(patch.object(signals, "Waker", lambda _: None))  # its thread would outlive the command
        stack.enter_context(patch.dict(vars(signals.STOP), vars(signals.Stop())))
        if env is not None:
            stack.enter_context(patch.dict(os.environ, env, clear=True))
        stack.enter_context(patch.object(sys, "argv", ["scapy-chitchat", *map(str, arguments)]))
        for name, mode, file in zip(("stdin", "stdout", "stderr"), "rww", streams, strict=True):
            stream = stack.enter_context(open(os.dup(file.fileno()), mode, encoding="utf-8", newline=""))
            stack.enter_context(patch.object(sys, name, stream))
        code = 0
        try:
            main()
        except SystemExit as exit_request:
            code = int(exit_request.code or 0)
        sys.stdout.flush()
        sys.stderr.flush()
        return CommandResult(code, *map(_contents, files[1:]))


def output_of(*arguments: object) -> str:
    """Run a command that must succeed, and return what it prints on both streams."""
    result = run(*arguments)
    assert result.returncode == 0, result.stderr
    return result.stdout + result.stderr


def error_of(*arguments: object) -> str:
    """Run a command that must fail, and return its message without the program's name."""
    result = run(*arguments)
    assert result.returncode != 0, result.stdout
    return result.stderr.removeprefix("scapy-chitchat: ").strip()


def worker_context() -> BaseContext:
    """Return the multiprocessing context with which ``run`` starts workers.

    Forking them from a server that has already imported everything is quickest. But the server outlives the test, and
    stays in the network namespace where it started, so tests with a private network can't use it.
    """
    if sys.platform == "win32" or is_in_private_network():
        return get_context("spawn")
    context = get_context("forkserver")
    context.set_forkserver_preload(["scapy_chitchat.cli.printing.parallel", "scapy_chitchat.export.parallel"])
    return context


def _contents(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode()


@contextmanager
def restoring_process_state() -> Iterator[None]:
    """Restore the process-wide settings that commands change. Use this to call one without ``run``."""
    handlers = {number: signal.getsignal(number) for number in _SIGNALS}
    thresholds, interval, level = gc.get_threshold(), sys.getswitchinterval(), logging.getLogger("scapy").level
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        gc.unfreeze()
        gc.set_threshold(*thresholds)
        sys.setswitchinterval(interval)
        logging.getLogger("scapy").setLevel(level)


def json_output_of(*arguments: object) -> list[dict[str, Any]]:
    """Run a command with ``--json``, and parse each line. It must succeed without any warnings."""
    result = run(*arguments, "--json")
    assert (result.returncode, result.stderr) == (0, "")
    return [json.loads(line) for line in result.stdout.splitlines()]
