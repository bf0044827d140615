# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for NodeUnderTest, which is what the ``chitchat_node`` fixture gives to a user's tests."""

import runpy
import shlex
import shutil

import pytest

from scapy_chitchat import NodeOp
from scapy_chitchat.fuzz import Pause, TargetDownError, read_finding
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.oracles import delayed_failures
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.testing import given_run
from scapy_chitchat.testing.node import NodeUnderTest
from scapy_chitchat.wire.encoding.stream import block_bytes
from scapy_chitchat.wire.protocol import BlockType
from tests.support import PCAPS
from tests.support.fuzzing import (
    FAKE_NODE_EXIT,
    fake_node_command,
    real_node_command,
    sample_finding,
    spawns_fake_node,
    spawns_real_node,
)
from tests.support.legacy_zstd import frame_of_version
from tests.support.packets import EMPTY_ACK
from tests.support.processes import run_python
from tests.support.released import RELEASED_FOLDER

pytestmark = spawns_fake_node

BUGGY = fake_node_command("exit")
BUGGY_AFTER_3_HEARTBEATS = fake_node_command("exit", heartbeats=3)
FIXED = fake_node_command("ignore")


@pytest.fixture
def start(tmp_path, monkeypatch):
    """A function that starts a fake node. It has no timers and isn't flaky, so the waits and retries are cut short."""
    monkeypatch.setattr(delayed_failures, "SLOWEST", 0.1)
    monkeypatch.setattr(given_run, "FIRM_TRIES", 2)
    return lambda command, **options: NodeUnderTest(command, cluster_id="c", findings=tmp_path, **options)


# --- findings as regression tests ---


@pytest.fixture
def folder(tmp_path):
    """A finding with two heartbeats, a pause and an Ack. A replay has to add more heartbeats during the pause."""
    member = FAKE_NODES[0]
    messages = (heartbeat_message([member], 2), heartbeat_message([member], 3), Pause(300), EMPTY_ACK)
    finding = sample_finding(messages, group=FAKE_NODE_EXIT, deviations={member.node_id: "a member joins"})
    write_finding(finding, tmp_path / "finding")
    return tmp_path / "finding"


REPLAYS = {
    "read_finding": lambda node, folder: node.assert_survives(read_finding(str(folder))),
    "its messages": lambda node, folder: node.assert_survives(read_finding(folder).messages),
    "CASE in case.py": lambda node, folder: node.assert_survives(runpy.run_path(str(folder / "case.py"))["CASE"]),
    "case.pcapng": lambda node, folder: node.replay_capture(folder / "case.pcapng"),
    "copied capture": lambda node, folder: node.replay_capture(
        shutil.copy(folder / "case.pcapng", folder / "b.pcapng")
    ),
}


@pytest.mark.parametrize("replay", REPLAYS.values(), ids=REPLAYS)
def test_finding_in_any_form_fails_until_the_node_is_fixed(start, folder, replay):
    with start(BUGGY_AFTER_3_HEARTBEATS) as node, pytest.raises(AssertionError, match="exit code 7"):
        replay(node, folder)
    with start(FIXED) as node:
        assert replay(node, folder).cases == 1


def test_assert_survives_raises_for_a_finding_that_has_never_failed(start, folder):
    with start(FIXED) as node:
        with pytest.raises(TargetDownError, match="doesn't prove that the bug is fixed"):
            node.assert_survives(read_finding(folder))
        assert node.assert_survives([EMPTY_ACK]).cases == 1  # the node can still be used


def test_assert_survives_accepts_a_finding_from_an_earlier_release(start):
    finding = read_finding(RELEASED_FOLDER / "finding")
    with start(BUGGY) as node:
        with pytest.raises(AssertionError, match="exit code 7"):
            node.assert_survives(finding)
        assert node.assert_survives(finding, known=finding.group).cases == 1
    with start(FIXED) as node:
        assert node.assert_survives(finding).cases == 1


# --- a test doesn't pass without evidence ---


@pytest.mark.parametrize("cases", [0, []], ids=["zero count", "empty list"])
def test_assert_survives_without_cases_raises_value_error(start, cases):
    with start(FIXED) as node, pytest.raises(ValueError, match="nothing was sent"):
        node.assert_survives(cases)


def test_assert_survives_warns_if_it_skips_some_of_the_cases(start):
    """We can't decompress zstd 0.1, so we can't tell which addresses a node would find in that message."""
    legacy_block = block_bytes(BlockType.Compressed, frame_of_version(1, bytes(NodeOp(ip="127.0.0.1"))))
    unreadable = EMPTY_ACK[:-1] + legacy_block + b"\0"
    with start(FIXED) as node, pytest.warns(UserWarning, match="skipped 1 case"):
        progress = node.assert_survives([[EMPTY_ACK], [unreadable]])
    assert (progress.cases, progress.kept_back) == (1, 1)


PRINT_FAILURE = f"""
from scapy_chitchat.testing.node import NodeUnderTest

with NodeUnderTest({BUGGY!r}, cluster_id="c") as node:
    try:
        node.assert_survives([{EMPTY_ACK!r}])
    except AssertionError as error:
        print(error)
"""


@pytest.mark.long
def test_assert_survives_raises_even_under_python_optimize(tmp_path):
    assert "exit code 7" in run_python(PRINT_FAILURE, tmp_path, PYTHONOPTIMIZE="1")


# --- the health check ---


def test_node_under_test_waits_until_the_check_passes(start, tmp_path):
    log = tmp_path / "checks"
    passes_the_third_time = f"sh -c 'echo run >>{log}; test $(wc -l <{log}) = 3'"
    with start(FIXED, check=passes_the_third_time):
        assert log.read_text().split() == ["run"] * 3


@pytest.mark.long
def test_check_that_hangs_once_is_tried_again(start, tmp_path):
    marker = tmp_path / "has-hung"
    with start(FIXED, check=f"sh -c 'mkdir {marker} && sleep 60; true'", start_timeout=2):
        assert marker.exists()


# --- generated cases, against real nodes ---


@pytest.mark.long
@spawns_real_node
def test_assert_survives_passes_a_plain_node_if_crate_bugs_are_known(tmp_path):
    with NodeUnderTest(real_node_command("--key a=1 --interval 50"), findings=tmp_path) as node:
        progress = node.assert_survives(500, seed=1, known="crate", state=True)
    assert progress.cases == 500
    assert [finding.group for finding in progress.findings if finding.of_crate] != []


@pytest.mark.long
@spawns_real_node
def test_assert_survives_fails_with_the_cause_of_an_application_bug(peer, tmp_path):
    command = f"{shlex.quote(str(peer.with_name('job-runner')))} --listen {{listen}} --interval 100"
    with NodeUnderTest(command, findings=tmp_path) as node, pytest.raises(AssertionError) as raised:
        node.assert_survives(500, known="crate")
    assert "job-runner.rs" in str(raised.value)
    assert "cause: a member" in str(raised.value)


@pytest.mark.long
@spawns_real_node
def test_assert_survives_takes_keys_from_a_capture(tmp_path):
    """This node has no keys of its own. Without the capture, the strategy would run out of cases long before 40."""
    with NodeUnderTest(real_node_command("--interval 50"), findings=tmp_path) as node:
        progress = node.assert_survives(40, strategies=["keys"], capture=PCAPS / "quickwit-rolling-restart.pcap.gz")
    assert progress.cases == 40
