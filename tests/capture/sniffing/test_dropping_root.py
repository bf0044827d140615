# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that every live command imports all that it needs before it drops root's privileges.

If Python is installed in root's home, a later import could fail. Each test sends unusual messages to provoke one.
"""

import os
import signal
import subprocess
import sys
import tempfile
import urllib.request
from contextlib import ExitStack
from pathlib import Path

import pytest

from scapy_chitchat import Chitchat, ChitchatSyn, NodeOp
from scapy_chitchat.wire.encoding.stream import block_bytes
from tests.support.commands import PROGRAM
from tests.support.decompression_bombs import ACK_HEADER
from tests.support.legacy_zstd import legacy_frame
from tests.support.packets import SYN
from tests.support.peers import running_nodes
from tests.support.programs import needs_library, needs_peer
from tests.support.releases import NEWEST
from tests.support.sniffing import LARGE_ACK
from tests.support.systems import needs_linux, needs_root, unix_module
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT, poll, wait_until_contains

pytestmark = [needs_root, needs_linux("packet sockets")]

MESSAGES = [
    SYN,
    LARGE_ACK,
    LARGE_ACK[:-5],
    b"not gossip",
    b"\x53\xb0\7\0",  # an unknown protocol version
    ACK_HEADER + block_bytes(1, legacy_frame(bytes(NodeOp(node_id="a")))) + b"\0",  # needs another zstd library
    bytes(Chitchat() / ChitchatSyn(cluster_id="\x1b[2J\u202e\x85 日本 \N{FIRE} [red]")),
]

RECORD_LATE_IMPORTS = """
import atexit, os, sys
report = open(os.environ["LATE_IMPORTS"], "w")
setuid = os.setuid
def setuid_and_record(uid):
    loaded = set(sys.modules)
    atexit.register(lambda: print(*sorted(sys.modules.keys() - loaded), file=report, flush=True))
    setuid(uid)
os.setuid = setuid_and_record
"""


class LiveRun:
    """A live command on a terminal, whose home folder is open to everyone except for its subfolders."""

    def __init__(self, stack, arguments):
        home = Path(stack.enter_context(tempfile.TemporaryDirectory()))  # pytest's folders are private
        home.chmod(0o755)
        for name in (".cache", ".config", ".local"):
            (home / name).mkdir(mode=0o700)
        self._late_imports = home / "late-imports"
        self._receiver = stack.enter_context(UdpReceiver())
        self._screen, terminal = unix_module("pty").openpty()
        stack.callback(os.close, self._screen)
        os.set_blocking(self._screen, False)
        self._output = b""

        env = {name: value for name, value in os.environ.items() if not name.startswith(("XDG_", "SUDO_"))}
        env |= {"HOME": str(home), "LATE_IMPORTS": str(self._late_imports), "TERM": "xterm", "COLUMNS": "200"}
        words = f"{arguments} -i lo --port {self._receiver.port}".format(home=home).split()
        command = [sys.executable, "-c", RECORD_LATE_IMPORTS + PROGRAM, *words]
        self._process = subprocess.Popen(
            command, env=env, cwd=home / ".config", stdin=terminal, stdout=terminal, stderr=terminal
        )
        os.close(terminal)
        stack.callback(self._process.wait)
        stack.callback(self._process.kill)

    @property
    def output(self):
        try:
            while chunk := os.read(self._screen, 65536):
                self._output += chunk
        except OSError:  # there is nothing more for now, or the command has exited
            pass
        return self._output.decode(errors="replace")

    def wait_for(self, text):
        poll(lambda: text in self.output or self._process.poll() is not None)
        assert text in self.output

    def send_messages(self):
        self._receiver.send(*MESSAGES)

    def interrupt(self):
        self._process.send_signal(signal.SIGINT)

    def finish(self):
        """Wait for the command to exit. Return its exit code, and the modules that it imported after dropping root."""
        poll(lambda: self.output and self._process.poll() is not None)
        return self._process.wait(TIMEOUT), self._late_imports.read_text().split()


@pytest.fixture
def start():
    """A function that starts a live command. ``{home}`` in its arguments stands for its home folder."""
    with ExitStack() as stack:
        yield lambda arguments: LiveRun(stack, arguments)


@pytest.mark.parametrize(
    ("options", "expected_output"),
    [
        pytest.param("--findings --from 127.0.0.1", "bad-version", id="lines"),
        pytest.param("-v -w {home}/saved.pcapng", "日本", id="verbose"),
        pytest.param("--json --summary --stats --cluster-id c", '"cluster_id":"c"', id="JSON and tables"),
        pytest.param(
            "--fields cluster_id,error,delta.node_id,type --rows", "a\tAck", marks=needs_library("cramjam"), id="fields"
        ),
    ],
)
def test_sniff_imports_nothing_after_dropping_root(start, options, expected_output):
    run = start(f"sniff {options}")
    run.wait_for("listening on")
    run.send_messages()
    run.wait_for(expected_output)
    run.interrupt()
    assert run.finish() == (0, []), run.output


@needs_peer
@needs_library("prometheus_client")
@pytest.mark.usefixtures("private_network")
def test_metrics_with_a_probe_import_nothing_after_dropping_root(start):
    with running_nodes({"version": NEWEST, "node_id": "real", "cluster_id": "c"}) as nodes:
        run = start(f"sniff --metrics 127.0.0.1:0 --per-node --probe {nodes.address['real']}")
        run.wait_for("/metrics")

        def output_after_more_messages():
            run.send_messages()  # the probe only makes progress when a message arrives
            return run.output

        wait_until_contains(output_after_more_messages, "sent the keys")
    url = run.output.partition("metrics at ")[2].split()[0]
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=TIMEOUT) as response:
        assert b"chitchat_messages_total" in response.read()
    run.interrupt()
    assert run.finish() == (0, []), run.output


@pytest.mark.parametrize("options", ["--local", "--json"])
def test_diagnose_imports_nothing_after_dropping_root(start, options):
    run = start(f"diagnose {options}")
    run.wait_for("listening on")
    run.send_messages()
    run.interrupt()
    assert run.finish() == (1, []), run.output  # there is too little traffic for an all-clear
    assert "of 7 messages" in run.output


@needs_library("textual")
def test_watch_imports_no_package_after_dropping_root(start):
    run = start("watch")
    run.wait_for("? for help")
    run.send_messages()
    run.wait_for("127.0.0.1")
    run.interrupt()
    code, late_imports = run.finish()
    assert code == 0, run.output
    # Textual's own modules vary between its releases, and can still be imported through /proc.
    assert [name for name in late_imports if not name.startswith("textual.")] == []
