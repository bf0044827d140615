# SPDX-License-Identifier: GPL-2.0-or-later
"""Campaigns: what is found, told and kept; against made-up targets and real nodes."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat import decode, encode
from scapy_chitchat.fuzz import Case, Context, case
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings import narrowing
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, read_finding, write_finding
from scapy_chitchat.fuzz.findings.narrowing import narrow_finding
from scapy_chitchat.fuzz.findings.script import as_python, evaluate
from scapy_chitchat.fuzz.process import Process, TargetDownError
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.messages import ack, entry, section, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.variation import readdress
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.workflows.campaign import Campaign, Plan
from scapy_chitchat.records.classes import Ack, BadCluster
from scapy_chitchat.records.identity import ChitchatId
from tests.support.commands import run
from tests.support.fuzzing import CONTEXT, FAKE_NODE_SCRIPT, FUZZ_COMMAND, sample_finding
from tests.support.peers import free_port
from tests.support.systems import needs_spawn
from tests.support.waiting import TIMEOUT

# --- what is found ---


@pytest.mark.long
def test_finding_round_trips_through_its_folder(tmp_path: Path) -> None:
    messages = (case("order", 1, 1, CONTEXT).messages[0], b"\x00broken", b"", case("blocks", 1, 3, CONTEXT).messages[0])
    finding = sample_finding(messages)
    write_finding(finding, tmp_path / "one")
    assert read_finding(tmp_path / "one") == finding.__class__(**{**_fields(finding), "stderr": ""})
    assert "\x1b" not in (tmp_path / "one" / "README.txt").read_text("utf-8")
    done = subprocess.run([sys.executable, tmp_path / "one" / "case.py"], capture_output=True, text=True, check=True)
    assert [bytes.fromhex(line) for line in done.stdout.split("\n")[:-1]] == list(messages)
    with pytest.raises(ValueError, match="not a finding's folder"):
        read_finding(tmp_path)


def _fields(finding: CampaignFinding) -> dict[str, Any]:
    return {name: getattr(finding, name) for name in finding.__struct_fields__}


@pytest.mark.long
def test_as_python_writes_expressions_that_rebuild_the_message() -> None:
    for name in ("order", "lengths", "blocks", "strings"):
        for number in range(8):
            (message,) = case(name, 3, number, CONTEXT).messages
            text = as_python((message,), "x")
            expression = text[text.index("[\n") + 2 : text.rindex(",\n]")].strip()
            assert evaluate(expression) == message or expression.startswith("bytes.fromhex(")
    assert "ChitchatAck(" in as_python((encode(ack(section(FAKE_NODES[0], []))),), "x")


def test_readdress_gives_messages_the_generation_of_the_new_target() -> None:
    own = CONTEXT.receiver
    data = encode(syn_ack([entry(own)], section(own._replace(generation_id=8), [])))
    there = Context("d", ChitchatId("own", 1000, "127.0.0.1:7280"))
    (changed,) = readdress((data,), sample_finding(()), there)
    message: Any = decode(changed)
    assert (message.digest[0].generation_id, message.delta[0].generation_id) == (1000, 1001)


# --- running: against made-up targets ---


@pytest.mark.long
@pytest.mark.parametrize(
    ("how", "symptom", "kind"),
    [
        ("exit", "ended with exit code 7", "exit"),
        ("kill", "ended with signal 40", "exit"),
        pytest.param("hang", "no longer answers a Syn", "silence", marks=pytest.mark.long),
    ],
)
def test_campaign_finds_and_reduces_an_exit_a_signal_or_a_hang(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, how: str, symptom: str, kind: str
) -> None:
    monkeypatch.setattr(narrowing, "NARROW_PATIENCE", 0.4)
    fake = tmp_path / "fake.py"
    fake.write_text(FAKE_NODE_SCRIPT)
    port = free_port()
    target = Target(("127.0.0.1", port), f"{sys.executable} {fake} {port} {how}", "c", patience=2.0)
    plan = Plan(seed=1, strategies=("order",), cases=300, stop_on_first=True, narrow_seconds=3.0)
    campaign = Campaign(target, plan, tmp_path / "found")
    try:
        campaign.run()
    finally:
        target.close()
    (finding,) = campaign.progress.findings
    assert (finding.group, finding.kind) == (symptom, kind)
    assert finding.confirmed
    assert [message[3] for message in finding.messages] == [2]
    assert read_finding(Path(finding.folder)).messages == finding.messages


class SlowOracle:
    """Finds nothing, and takes its time for it."""

    def begin(self, target: Target) -> None:
        pass

    def check(self, target: Target, wanted: Any) -> Iterator[Failure]:
        time.sleep(0.5)
        yield from ()


@pytest.mark.long
def test_panic_during_the_oracles_checks_is_a_finding(tmp_path: Path) -> None:
    """The node has answered a Syn since the case, and panics while oracles look at it. There is no case after it."""
    port = free_port()
    late = (
        'threading.Timer(0.1, print, ["panicked at /a-1.0/src/b.rs:3:1:"], {"file": sys.stderr, "flush": True}).start()'
    )
    source = FAKE_NODE_SCRIPT.replace('if sys.argv[2] == "exit":', f"{late}\n        if False:").replace(
        "time.sleep(1000)", "continue"
    )
    (tmp_path / "fake.py").write_text(source.replace("import os,", "import threading, os,"))
    command = f"{sys.executable} {tmp_path / 'fake.py'} {port} on"
    target = Target(("127.0.0.1", port), command, "c", TIMEOUT, (SlowOracle(),))
    campaign = Campaign(target, Plan(narrow_seconds=0.0), tmp_path / "found")
    try:
        target.start()
        campaign.run_cases([Case("given", 1, 0, (encode(Ack()),))])
    finally:
        target.close()
    assert [finding.group for finding in campaign.progress.findings] == ["a-1.0/src/b.rs:3"]


@pytest.mark.long
def test_narrow_finding_does_not_confirm_an_exit_that_happens_anyway(tmp_path: Path) -> None:
    port = free_port()
    source = FAKE_NODE_SCRIPT.replace("while True:", "threading.Timer(0.3, os._exit, [7]).start()\nwhile True:")
    (tmp_path / "fake.py").write_text(source.replace("import os,", "import threading, os,"))
    command = f"{sys.executable} {tmp_path / 'fake.py'} {port} on"
    target = Target(("127.0.0.1", port), command, "c", patience=TIMEOUT)
    finding = sample_finding((encode(BadCluster()), Pause(500)))
    finding.group, finding.kind = "ended with exit code 7", "exit"
    try:
        narrow_finding(finding, target, seconds=0.0)
    finally:
        target.close()
    assert finding.tries
    assert not finding.reproduced


@needs_spawn
def test_backtraces_are_only_enabled_when_a_finding_is_replayed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A real node takes a tenth of a second for one."""
    monkeypatch.setenv("RUST_BACKTRACE", "1")
    fake = tmp_path / "fake.py"
    fake.write_text(FAKE_NODE_SCRIPT)
    port = free_port()
    seen: list[str] = []
    target = Target(("127.0.0.1", port), f"{sys.executable} {fake} {port} panic", "c", patience=2.0)
    plan = Plan(seed=1, strategies=("order",), stop_on_first=True, narrow_seconds=1.0)
    campaign = Campaign(
        target,
        plan,
        tmp_path / "found",
        watch=lambda: seen.extend(found.stderr for found in campaign.progress.findings),
    )
    try:
        campaign.run()
    finally:
        target.close()
    (finding,) = campaign.progress.findings
    assert finding.group == "a-1.0/src/b.rs:3"
    assert [stderr.split()[-1] for stderr in (seen[0], finding.stderr)] == ["0", "1"]


@needs_spawn
def test_panic_logged_during_startup_is_not_a_failure(tmp_path: Path) -> None:
    """A node may write of an earlier crash when it starts."""
    fake = tmp_path / "fake.py"
    says = 'print("panicked at /{}/a-1.0/src/{}.rs:7:1:", file=sys.stderr, flush=True)'
    source = FAKE_NODE_SCRIPT.replace("opened =", f"{says.replace('{}', 'old')}\nopened =", 1)
    source = source.replace('if sys.argv[2] == "exit":', f"{says.replace('{}', 'new')}\n        if False:")
    fake.write_text(source.replace("time.sleep(1000)", "continue"))
    port = free_port()
    target = Target(("127.0.0.1", port), f"{sys.executable} {fake} {port} on", "c", patience=TIMEOUT)
    try:
        target.start()
        assert target.failure() is None, "what was there before is no failure"
        target.send([encode(Ack())])
        failures = [target.failure(0.3) for _ in range(20)]
    finally:
        target.close()
    assert {failure.group for failure in failures if failure} == {"a-1.0/src/new.rs:7"}


@pytest.fixture
def serve() -> Iterator[Callable[[Callable[[socket.socket, bytes, Any], None]], tuple[str, int]]]:
    """Starts a thread that handles datagrams, and gives its address."""
    opened = []

    def start(handle: Callable[[socket.socket, bytes, Any], None]) -> tuple[str, int]:
        listening = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        listening.bind(("127.0.0.1", 0))
        opened.append(listening)

        def loop() -> None:
            try:
                while True:
                    handle(listening, *listening.recvfrom(65536))
            except OSError:
                return

        threading.Thread(target=loop, daemon=True).start()
        address: tuple[str, int] = listening.getsockname()
        return address

    yield start
    for listening_socket in opened:
        listening_socket.close()


def campaign_against(address: tuple[str, int], folder: Path, cases: int, **more: Any) -> Campaign:
    target = Target(address, cluster_id="c")
    campaign = Campaign(target, Plan(cases=cases, **more), folder)
    try:
        campaign.run()
    finally:
        target.close()
    return campaign


@pytest.mark.long
def test_echo_server_causes_no_findings(serve: Any, tmp_path: Path) -> None:
    address = serve(lambda listening, data, peer: listening.sendto(data, peer))
    campaign = campaign_against(address, tmp_path, 1000)
    assert not campaign.progress.findings
    assert not campaign.target.is_node
    assert campaign.progress.cases == 1000


@pytest.mark.long
def test_slow_node_causes_no_findings(serve: Any, tmp_path: Path) -> None:
    answer = encode(syn_ack((), ()))

    def slowly(listening: socket.socket, data: bytes, peer: Any) -> None:
        time.sleep(0.02 if len(data) > 20 else 0.25)
        if data[:4] == b"\x53\xb0\x00\x00":
            listening.sendto(answer, peer)

    campaign = campaign_against(serve(slowly), tmp_path, 12, strategies=("addresses", "truncation"))
    assert not campaign.progress.findings
    assert campaign.target.slowest > 0.2


def test_campaign_keeps_to_its_rate_limit(serve: Any, tmp_path: Path) -> None:
    address = serve(lambda listening, data, peer: listening.sendto(data, peer))
    started = time.monotonic()
    campaign_against(address, tmp_path, 100, rate=100.0, strategies=("addresses",))
    assert time.monotonic() - started > 0.4


def test_start_raises_if_nothing_answers() -> None:
    target = Target(("127.0.0.1", free_port()), patience=0.3)
    with pytest.raises(TargetDownError, match="nothing answers"):
        target.start()
    target.close()


@needs_spawn
def test_start_raises_with_the_exit_code_if_the_node_exits() -> None:
    failing = Target(("127.0.0.1", free_port()), f"{sys.executable} -c 'raise SystemExit(\"not today\")'")
    with pytest.raises(TargetDownError, match="exited before it answered, with exit code 1: not today"):
        failing.start()
    failing.close()
    with pytest.raises(TargetDownError, match="cannot start"):
        Process("/no/such/program")


@pytest.mark.usefixtures("short_fuzzer_waits")
def test_target_accepts_an_empty_cluster_id(peer: Path) -> None:
    port = free_port()
    command = f"{peer} node --version 0.13 --node-id own --listen 127.0.0.1:{port} --cluster-id="
    target = Target(("127.0.0.1", port), command, "")
    target.start()
    assert target.knows_cluster
    target.close()


def test_run_refuses_a_remote_target_without_allow_remote() -> None:
    done = run("fuzz", "run", "--to", "192.0.2.1:7280", "-n", "1")
    assert done.returncode == 2
    assert "--allow-remote" in done.stderr
    assert run("fuzz", "run", "--to", "127.0.0.1:1", "--strategy", "none").returncode == 2
    assert run("fuzz", "generate", "-n", "1").returncode == 2


# --- running: against real nodes ---


def spawn_command(peer: Path, version: str, port: int) -> str:
    return f"{peer} node --version {version} --node-id own --listen 127.0.0.1:{port} --cluster-id unguessable"


@pytest.mark.long
@pytest.mark.parametrize("version", ["0.10", "0.13"])
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_run_finds_a_crate_panic_that_reproduce_and_minimize_confirm(peer: Path, tmp_path: Path, version: str) -> None:
    port = free_port()
    to = f"127.0.0.1:{port}"
    strategies = ["--strategy", "order", "--strategy", "strings"]
    done = run("fuzz",
        "run", "--to", to, "--spawn", spawn_command(peer, version, port), *strategies,
        "-n", "4000", "--stop-on-first", "-o", tmp_path / "found",
    )  # fmt: skip
    assert done.returncode == 1, done.stderr
    assert "no findings other than known bugs in the chitchat crate" in done.stdout
    assert "without --known crate):\n  1. The node panics at chitchat" in done.stdout
    found = [read_finding(path.parent) for path in (tmp_path / "found").rglob("finding.json")]
    (finding,) = (finding for finding in found if finding.fails)
    folder = finding.folder
    assert finding.group.startswith(f"chitchat-{version}")
    assert (finding.cluster_id, finding.reproduced) == ("unguessable", 5)
    assert sum(map(len, finding.messages)) < 400
    again = run("fuzz", "reproduce", folder, "-n", "2", "--trust")
    assert again.returncode == 1
    assert "failed 2 of 2 times" in again.stdout
    smaller = run("fuzz", "minimize", folder, "--time", "2", "--trust")
    assert smaller.returncode == 1, "it still fails"
    assert read_finding(Path(folder)).confirmed


@pytest.mark.long
@pytest.mark.parametrize("stop", ["SIGTERM", "SIGHUP"])
def test_run_stopped_by_a_signal_prints_its_summary_and_stops_the_node(peer: Path, tmp_path: Path, stop: str) -> None:
    port = free_port()
    command = spawn_command(peer, "0.13", port)
    words = ["run", "--to", f"127.0.0.1:{port}", "--spawn", command, "--strategy", "truncation", "-o", str(tmp_path)]
    process = subprocess.Popen([*FUZZ_COMMAND, *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    until = time.monotonic() + TIMEOUT
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.settimeout(0.1)
        while time.monotonic() < until:
            probe.sendto(b"\x53\xb0\x00\x00\x00\x00\x00\x00", ("127.0.0.1", port))
            try:
                probe.recv(100)
                break
            except (TimeoutError, ConnectionRefusedError):
                continue
    time.sleep(0.5)
    process.send_signal(signal.Signals[stop])
    try:
        out, _ = process.communicate(timeout=TIMEOUT)
    finally:
        process.kill()
    assert process.returncode == 130
    assert " cases, " in out
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as free:
        free.bind(("127.0.0.1", port))


@pytest.mark.long
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_campaign_without_spawn_saves_an_untried_finding_and_stops(peer: Path, tmp_path: Path) -> None:
    port = free_port()
    process = Process(spawn_command(peer, "0.13", port))
    target = Target(("127.0.0.1", port), patience=1.0)
    campaign = Campaign(target, Plan(strategies=("strings",), cases=3000), tmp_path)
    message = ""
    try:
        campaign.run()
    except TargetDownError as error:
        message = str(error)
    finally:
        target.close()
        stderr, exit_code = process.stderr(), process.exit_code
        process.end()
    assert (target.is_node, target.knows_cluster, exit_code) == (True, True, None), stderr
    assert "panicked" in stderr
    assert "see --spawn" in message
    (finding,) = campaign.progress.findings
    assert finding.tries == 0
    assert isinstance(decode(encode(ack(()))), Ack)
    assert read_finding(Path(finding.folder)).messages == finding.messages
