# SPDX-License-Identifier: GPL-2.0-or-later
"""The fuzzer reaches applications that start late, check their members, and fail without a panic of their own."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import run
from tests.support.peers import free_port

pytestmark = pytest.mark.usefixtures("short_fuzzer_waits")

NO_SLOTS = r'a member joins with the key "slots" = "\D.*"'

linux_only = pytest.mark.skipif(sys.platform != "linux", reason="costs are measured only on Linux")


def test_generate_prints_a_random_seed_that_repeats_the_cases(tmp_path):
    first = run("fuzz", "generate", "--seed", "random", "-c", 20, "-w", tmp_path / "a.pcapng")
    seed = re.search(r"--seed (\d+)", first.stderr)[1]
    run("fuzz", "generate", "--seed", seed, "-c", 20, "-w", tmp_path / "b.pcapng")
    assert (tmp_path / "a.pcapng").read_bytes() == (tmp_path / "b.pcapng").read_bytes()


def application(peer, bug, status=""):
    return f"{sys.executable} -IS {Path(__file__).with_name('application.py')} {peer} {{listen}} {bug} {status}"


def fuzz(command, folder, *options):
    where = ("--to", f"127.0.0.1:{free_port()}", "--spawn", command)
    return json.loads(run("fuzz", "run", *where, "-o", folder, "--json", "--known", "crate", *options).stdout)


@pytest.mark.long
@pytest.mark.parametrize(
    ("bug", "kind", "cause"),
    [
        ("late", "panic", NO_SLOTS),
        ("twin", "panic", "two generations of a member with the real keys are live at once"),
        pytest.param("spin", "slow", NO_SLOTS, marks=linux_only),
        pytest.param("memory", "growth", 'a member joins with(out)? the key "zone"( = "")?', marks=linux_only),
    ],
)
def test_run_finds_the_kind_and_cause_of_an_application_bug(peer, tmp_path, bug, kind, cause):
    (finding,) = fuzz(application(peer, bug), tmp_path, "--seconds", 300, "--stop-on-first")["findings"]
    assert finding["kind"] == kind
    assert re.fullmatch(cause, finding["cause"])


@pytest.mark.long
@pytest.mark.parametrize("bug", ["library", "errors"])
def test_bugs_with_the_same_symptom_are_told_apart_by_their_keys(peer, tmp_path, bug):
    report = fuzz(application(peer, bug), tmp_path, "--strategy", "keys", "-c", 30)
    assert {each["subject"] for each in report["findings"]} == {'key "slots"', 'key "zone"'}


@pytest.mark.long
def test_report_without_findings_lists_what_was_and_was_not_tried(peer, tmp_path):
    report = fuzz(application(peer, "none"), tmp_path, "--strategy", "keys", "-c", 60)
    assert (report["findings"], sorted(report["keys"])) == ([], ["name", "ready", "slots", "zone"])
    assert report["unvaried"] == []
    assert "zone" in fuzz(application(peer, "none"), tmp_path, "--strategy", "keys", "-c", 2)["unvaried"]
    assert report["members"] >= report["live_members"] > 0
    assert "order" in fuzz(application(peer, "none"), tmp_path, "--seconds", 0.001)["untried"]


@pytest.mark.long
def test_failing_check_is_a_finding_that_reproduces_only_with_trust(peer, tmp_path):
    status = tmp_path / "status"
    command, check = application(peer, "check", status), f"grep -qx ok {status}"
    options = ("--check", check, "--timeout", 1, "--strategy", "keys", "-c", 300, "--stop-on-first")
    (finding,) = fuzz(command, tmp_path, *options)["findings"]
    assert (finding["kind"], "the node's own node_id" in finding["cause"]) == ("check", True)
    refused = run("fuzz", "reproduce", finding["folder"], "--spawn", command)
    assert (refused.returncode, check in refused.stderr) == (2, True)
    again = run("fuzz", "reproduce", "--trust", "--tries", 1, finding["folder"])
    assert (again.returncode, "the check failed" in again.stdout) == (1, True)


@pytest.mark.long
def test_node_under_test_waits_until_the_check_passes(peer, tmp_path):
    status = tmp_path / "status"
    with NodeUnderTest(application(peer, "late", status), check=f"grep -qx ok {status}"):
        assert status.read_text() == "ok"


@pytest.mark.long
def test_check_that_hangs_once_is_tried_again(peer, tmp_path):
    with NodeUnderTest(
        application(peer, "none"), check=f"sh -c 'mkdir {tmp_path}/hung && sleep 60; true'", start_timeout=4
    ):
        assert (tmp_path / "hung").exists()


@pytest.mark.long
def test_reproduce_shows_the_log_and_works_on_a_running_node(peer, tmp_path):
    command = f"{peer.with_name('job-runner')} --listen {{listen}} --interval 100"
    (finding,) = fuzz(command, tmp_path, "-c", 100, "--stop-on-first")["findings"]
    assert (
        finding["group"]
        in run("fuzz", "reproduce", "--trust", "--tries", 1, finding["folder"]).stdout.partition("log:")[2]
    )
    address = f"127.0.0.1:{free_port()}"
    with subprocess.Popen(command.format(listen=address).split(), stdout=subprocess.PIPE, text=True) as node:
        try:
            run("fuzz", "reproduce", "--to", address, finding["folder"])
        finally:
            node.kill()
        assert finding["group"] in node.stdout.read()
