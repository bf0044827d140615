# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures that any test can use. tests/support/README.md describes them, along with the other shared helpers.

A test is skipped if it needs something that this machine doesn't have. In CI, where everything should be installed, a
skipped test counts as a failure.
"""

import gc
import gzip
import json
import logging
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from tests.support import ROOT
from tests.support.captures import capture_id, capture_paths, is_quick_capture
from tests.support.loopback_only import confine_to_loopback
from tests.support.namespaces import NOT_IN_KERNEL, NoNamespaces, check_namespaces
from tests.support.peers import NoPeer, peer_program
from tests.support.private_network import enter_private_network
from tests.support.releases import NEWEST, V2_EXISTS
from tests.support.udp import UdpReceiver

NOT_INSTALLABLE = ("on this processor", NOT_IN_KERNEL, "has already been applied to this checkout", V2_EXISTS)
"""If the reason for a skip contains one of these, installing something wouldn't help, so CI allows the skip."""

_NO_LZ4 = "could not import 'lz4.frame'"
"""The README's test command leaves out lz4, which needs a compiler. CI runs those tests with the long ones instead."""

_FORCE_COLOURS = ("GITHUB_ACTIONS", "FORCE_COLOR", "PY_COLORS", "TTY_COMPATIBLE")
"""These environment variables make typer or rich use colours even in a pipe."""


@pytest.fixture(scope="session")
def captures() -> list[Path]:
    """The paths of all the captures ``pcaps/v*``."""
    return capture_paths()


@pytest.fixture(
    scope="session",
    params=[pytest.param(path, marks=[] if is_quick_capture(path) else pytest.mark.long) for path in capture_paths()],
    ids=capture_id,
)
def capture(request: pytest.FixtureRequest) -> Path:
    """Runs the test once for each of those captures. All but the smallest are marked ``long``."""
    path: Path = request.param
    return path


@pytest.fixture
def namespaces() -> None:
    """Skip the test unless it can use the helpers in tests/support/namespaces.py, which need root and ``ip``."""
    try:
        check_namespaces()
    except NoNamespaces as missing:
        pytest.skip(str(missing))


@pytest.fixture(scope="session")
def verdicts() -> list[dict[str, Any]]:
    """What a real node made of many valid and invalid messages.

    In each dict, "hex" is the message, and ``NEWEST`` maps to the node's debug output, or to None if it dropped it.
    """
    with gzip.open(ROOT / "tests" / "verdicts.jsonl.gz", "rt", encoding="utf-8") as lines:
        return [json.loads(line) for line in lines]


@pytest.fixture
def private_network() -> Iterator[None]:
    """Run the test, its function-scoped fixtures and whatever they start in an empty network namespace."""
    yield from _private_network_or_skip()


@pytest.fixture(scope="module")
def module_private_network() -> Iterator[None]:
    """Like ``private_network``, for a module-scoped fixture. The rest of the module's tests run inside it."""
    yield from _private_network_or_skip()


def _private_network_or_skip() -> Iterator[None]:
    with ExitStack() as stack:
        try:
            stack.enter_context(enter_private_network())
        except NoNamespaces as missing:
            pytest.skip(str(missing))
        yield


@pytest.fixture(autouse=True)
def _isolation(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Keep every test's datagrams away from other machines, and from port 7280 on this one."""
    if "private_network" in request.fixturenames:
        request.getfixturevalue("private_network")  # before any other fixture can open a socket outside it
    if "namespaces" in request.fixturenames:  # the test builds its own networks, with addresses other than loopback
        yield
        return
    blocked_in_threads = confine_to_loopback(monkeypatch)
    yield
    assert blocked_in_threads == []


@pytest.fixture
def udp_receiver() -> Iterator[UdpReceiver]:
    """A bound socket on a free port of 127.0.0.1, for the test to send to."""
    with UdpReceiver() as receiver:
        yield receiver


@pytest.fixture
def scapy_log(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> pytest.LogCaptureFixture:
    """``caplog`` with all of Scapy's warnings. Normally, Scapy holds back those that an earlier test has caused too."""
    monkeypatch.setattr("scapy.config.conf.warning_threshold", 0)
    caplog.set_level(logging.WARNING, logger="scapy")
    return caplog


@pytest.fixture
def short_fuzzer_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the fuzzer wait at most 1 s for a delayed failure, instead of 10.5 s. Our real nodes have no slow timers."""
    monkeypatch.setattr("scapy_chitchat.fuzz.oracles.delayed_failures.SLOWEST", 1.0)


@pytest.fixture(scope="session")
def peer() -> Path:
    """The path of the program in tests/peer, which runs real nodes. The test is skipped if it hasn't been built."""
    try:
        return peer_program()
    except NoPeer as missing:
        pytest.skip(str(missing))


@pytest.fixture(scope="session")
def ask_oracle(peer: Path) -> Callable[[list[bytes]], list[dict[str, Any]]]:
    """A function that has the newest chitchat decode some messages and encode them again, and returns its results."""

    def ask(messages: list[bytes]) -> list[dict[str, Any]]:
        command = [str(peer), "oracle", "--version", NEWEST, "--reencode"]
        lines = "".join(message.hex() + "\n" for message in messages)
        result = subprocess.run(command, input=lines, capture_output=True, text=True, check=True)
        return [json.loads(line) for line in result.stdout.splitlines()]

    return ask


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Accept the settings in pyproject.toml that are meant for plugins which the ``core`` extra leaves out."""
    if not pluginmanager.has_plugin("xdist"):
        parser.addoption("--dist", help="ignored, because pytest-xdist is not installed")
    if not pluginmanager.has_plugin("timeout"):
        parser.addini("timeout", help="ignored, because pytest-timeout is not installed")


def pytest_configure() -> None:
    """Reset the inherited settings that would slow down or break the commands that tests start."""
    # Without cached bytecode, each of hundreds of commands would compile the package again.
    sys.dont_write_bytecode = False
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    for name in _FORCE_COLOURS:
        os.environ.pop(name, None)
    # With thousands of tests in memory, the default threshold spends a sixth of the time on garbage collection.
    gc.set_threshold(50_000)
    # Tests stop commands with these signals, but a shell's background jobs ignore SIGINT, and nohup ignores SIGHUP.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if hasattr(signal, "SIGHUP"):
        signal.signal(signal.SIGHUP, signal.SIG_DFL)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Start with the manual's examples. They wait for minutes, so running them last would leave the cores idle."""
    items.sort(key=lambda item: item.path.name != "test_manual.py")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """In CI, turn a skip into a failure, unless the missing thing can't be installed."""
    report = yield
    skipped = report.skipped and not hasattr(report, "wasxfail")
    is_allowed = any(text in str(report.longrepr) for text in (*NOT_INSTALLABLE, _NO_LZ4))
    if skipped and os.environ.get("CI") and not is_allowed:
        report.outcome = "failed"
        report.longrepr = f"skipped in CI: {report.longrepr}"
    return report
