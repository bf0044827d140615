# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``fuzz reproduce``, and for the rules about stored findings that it shares with ``fuzz minimize``."""

from contextlib import closing

import pytest

from scapy_chitchat import encode
from scapy_chitchat.cli.commands.fuzz.node_options import RetryOptions
from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.fuzz import Target
from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.records.classes import Ack
from scapy_chitchat.records.identity import ChitchatId
from tests.support.commands import run
from tests.support.fuzzing import (
    fake_node_command,
    real_node_command,
    sample_finding,
    spawn_options,
    spawns_fake_node,
    spawns_real_node,
)
from tests.support.peers import free_port, running_nodes
from tests.support.releases import NEWEST

both_commands = pytest.mark.parametrize("command", ["reproduce", "minimize"])


@spawns_real_node
def test_reproduce_replays_a_whole_run_against_another_cluster_id(tmp_path):
    forged_member = encode(syn_ack([entry(ChitchatId("forged", 1, "127.66.0.1:9"))], ()))

    def save(name, failure, known=False):
        fields = {"group": failure.group, "kind": failure.kind, "known": known, "reproduced": 1, "tries": 1}
        write_finding(sample_finding((forged_member,), cluster_id="ci", **fields), tmp_path / "run" / name)

    save("01-still-fails", catalogue.MADE_UP)
    save("02-passes", catalogue.OWN_VERSION)
    save("03-known", catalogue.MADE_UP, known=True)
    node = real_node_command("--interval 50", cluster_id="local")

    result = run("fuzz", "reproduce", tmp_path, *spawn_options(node), "--tries", 1)

    assert result.returncode == 1
    assert "Any sender can add forged members" in result.stdout
    assert result.stdout.splitlines()[-1] == "2 findings: 1 failed, 1 passed"
    assert "skipped 1 known" in result.stderr


# --- a finding that couldn't be checked doesn't pass ---


def assert_inconclusive(result, reason):
    assert result.returncode == 3
    assert reason in result.stderr
    assert "passed" not in result.stdout


@spawns_real_node
@pytest.mark.parametrize(
    ("group", "kind", "reason"),
    [
        pytest.param("src/a.rs:7", "panic", "look for a panic in its log", id="panic"),
        pytest.param(catalogue.SLOW.group, catalogue.SLOW.kind, "CPU time can only be measured", id="CPU time"),
    ],
)
def test_reproduce_exits_3_if_detecting_the_failure_needs_spawn(tmp_path, group, kind, reason):
    write_finding(sample_finding((encode(Ack()),), group=group, kind=kind), tmp_path)
    with running_nodes({"version": NEWEST, "node_id": "n", "cluster_id": "c"}) as nodes:
        result = run("fuzz", "reproduce", tmp_path, "--to", nodes.address["n"], "--spawn", "")
    assert_inconclusive(result, reason)


@spawns_real_node
def test_reproduce_exits_3_if_detecting_the_failure_needs_several_nodes(tmp_path):
    failure = catalogue.SPREADS_HEARTBEAT
    write_finding(sample_finding((encode(Ack()),), group=failure.group, kind=failure.kind), tmp_path)
    result = run("fuzz", "reproduce", tmp_path, *spawn_options(real_node_command()))
    assert_inconclusive(result, "needs several nodes")


@spawns_fake_node
@both_commands
def test_command_exits_3_if_the_case_may_not_be_sent(tmp_path, monkeypatch, command):
    write_finding(sample_finding(), tmp_path)
    monkeypatch.setattr(Target, "may_send", lambda *_: False)
    assert_inconclusive(run("fuzz", command, tmp_path, *spawn_options(fake_node_command())), "was not sent")


# --- a folder may come from anyone, so its commands only run with --trust ---


@pytest.fixture
def marker(tmp_path):
    return tmp_path / "command-has-run"


@pytest.fixture
def foreign_folder(tmp_path, marker):
    write_finding(sample_finding(to=f"127.0.0.1:{free_port()}", spawn=f"touch {marker}"), tmp_path / "finding")
    return tmp_path / "finding"


@both_commands
@pytest.mark.usefixtures("private_network")
def test_stored_spawn_command_is_shown_but_not_run_without_trust(foreign_folder, marker, command):
    result = run("fuzz", command, foreign_folder)
    assert result.returncode == 2
    (error,) = result.stderr.splitlines()
    assert f"would run the command: touch {marker}" in error
    assert not marker.exists()


@pytest.mark.usefixtures("private_network")
def test_stored_spawn_command_runs_with_trust(foreign_folder, marker):
    run("fuzz", "reproduce", foreign_folder, "--trust")
    assert marker.exists()


def test_to_option_replaces_the_stored_spawn_command_so_needs_no_trust(tmp_path, udp_receiver):
    write_finding(sample_finding(spawn="node"), tmp_path)
    options = RetryOptions(to=udp_receiver.endpoint)
    with closing(options.target(options.read(tmp_path))) as target:
        assert not target.launcher.command


def test_stored_check_needs_trust_unless_an_empty_check_option_skips_it(tmp_path, udp_receiver):
    write_finding(sample_finding(check="curl"), tmp_path)
    with pytest.raises(WrongUsage, match=r"--check \S\S to skip it"):  # the quotes depend on the shell
        RetryOptions(to=udp_receiver.endpoint).read(tmp_path)

    options = RetryOptions(to=udp_receiver.endpoint, check="")
    with closing(options.target(options.read(tmp_path))) as target:
        assert not target.launcher.check
