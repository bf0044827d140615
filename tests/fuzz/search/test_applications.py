# SPDX-License-Identifier: GPL-2.0-or-later
"""The fuzzer reaches applications that start late, check their members, and fail without a panic of their own."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from scapy_chitchat.fuzz.search.members import MemberFactory, life_deviations
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, Deviation
from scapy_chitchat.fuzz.targets.readiness import Startup, StartupWatch, translator
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import run
from tests.support.peers import free_port

NODE = ChitchatId("host-2f9c", 7, "127.0.0.1:7280")
KEYS = {"node_id": "2f9c", "name": "host-2f9c", "grpc": "127.0.0.1:7281", "slots": "4"}
NO_SLOTS = r'a member joins with the key "slots" = "\D.*"'

linux_only = pytest.mark.skipif(sys.platform != "linux", reason="costs are measured only on Linux")

# --- members ---


def test_values_follow_the_name_and_the_address_of_each_member():
    members = MemberFactory(NODE, []).members(KEYS, [PLAIN, PLAIN])
    assert len({NODE.node_id, *(member.id.node_id for member in members)}) == 3
    for member in members:
        host = member.id.gossip_advertise_addr.rpartition(":")[0]
        assert member.id.node_id == member.keys["name"] == f"host-{member.keys['node_id']}"
        assert (member.keys["grpc"], member.keys["slots"]) == (f"{host}:7281", "4")
        assert host != "127.0.0.1"


@pytest.mark.parametrize("node_id", ["17", "web-17", "web"])
def test_an_id_in_json_follows_the_member(node_id):
    members = MemberFactory(NODE._replace(node_id=node_id), []).members(
        {"meta": '{"id": 17, "cores": 17}'}, [PLAIN] * 30
    )
    metas = [json.loads(member.keys["meta"]) for member in members]
    assert {meta["cores"] for meta in metas} == {17}
    assert len({17, *(meta["id"] for meta in metas)}) == 31
    assert node_id == "web" or all(
        each.id.node_id.endswith(str(meta["id"])) for each, meta in zip(members, metas, strict=True)
    )


def test_members_take_the_name_and_the_addresses_of_the_node():
    members = {each.deviation.life: each for each in MemberFactory(NODE, []).members(KEYS, life_deviations(NODE, KEYS))}
    assert members["node-name"].id[:2] == (NODE.node_id, 8)
    assert members["gossip-address"].id.gossip_advertise_addr == NODE.gossip_advertise_addr
    assert members["node-address"].deviation == Deviation("grpc", KEYS["grpc"], life="node-address")


def test_ids_of_one_start_are_replaced_by_those_of_the_next():
    renewed = translator({"shard:01JAAAAAAAAA": "5"}, {"shard:01JBBBBBBBBB": "6"})
    assert renewed("shard:01JAAAAAAAAA:5") == "shard:01JBBBBBBBBB:5"


def test_a_start_is_over_when_the_late_keys_are_there():
    startup = Startup()
    watch = StartupWatch(startup, {"state": "starting", "uptime": "0"})
    assert not watch.see({"state": "starting", "uptime": "1"}, 1.0)
    assert watch.see({"state": "ready", "uptime": "4"}, 4.0)
    assert not startup.is_over({"state": "starting"}, 3.0)
    assert startup.is_over({"state": "ready"}, 3.0)
    assert startup.is_over({"state": "starting"}, 60.0), "a key that is long overdue is not waited for"


def test_a_random_id_without_a_digit_is_no_late_key():
    startup = Startup()
    watch = StartupWatch(startup, {"owner": "node-Ef3bQx7p", "state": "starting"})
    watch.restart({"owner": "node-KdTwbqZr", "state": "starting"})
    assert not watch.see({"owner": "node-KdTwbqZr", "state": "starting"}, 0.5)
    assert watch.see({"owner": "node-KdTwbqZr", "state": "ready"}, 1.0)
    assert list(startup.late_keys) == ["state=ready"]


def test_a_random_seed_is_printed_and_repeats_the_cases(tmp_path):
    first = run("fuzz", "generate", "--seed", "random", "-c", 20, "-w", tmp_path / "a.pcapng")
    seed = re.search(r"--seed (\d+)", first.stderr)[1]
    run("fuzz", "generate", "--seed", seed, "-c", 20, "-w", tmp_path / "b.pcapng")
    assert (tmp_path / "a.pcapng").read_bytes() == (tmp_path / "b.pcapng").read_bytes()


# --- a real node ---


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
def test_a_bug_is_found_with_its_cause(peer, tmp_path, bug, kind, cause):
    (finding,) = fuzz(application(peer, bug), tmp_path, "--seconds", 300, "--stop-on-first")["findings"]
    assert finding["kind"] == kind
    assert re.fullmatch(cause, finding["cause"])


@pytest.mark.long
@pytest.mark.parametrize("bug", ["library", "errors"])
def test_bugs_that_look_alike_are_told_apart_by_their_keys(peer, tmp_path, bug):
    report = fuzz(application(peer, bug), tmp_path, "--strategy", "keys", "-c", 30)
    assert {each["subject"] for each in report["findings"]} == {'key "slots"', 'key "zone"'}


@pytest.mark.long
def test_no_findings_says_what_was_tried(peer, tmp_path):
    report = fuzz(application(peer, "none"), tmp_path, "--strategy", "keys", "-c", 60)
    assert (report["findings"], sorted(report["keys"])) == ([], ["name", "ready", "slots", "zone"])
    assert report["unvaried"] == []
    assert "zone" in fuzz(application(peer, "none"), tmp_path, "--strategy", "keys", "-c", 2)["unvaried"]
    assert report["members"] >= report["live_members"] > 0
    assert "order" in fuzz(application(peer, "none"), tmp_path, "--seconds", 0.001)["untried"]


@pytest.mark.long
def test_a_failing_check_is_a_finding_that_runs_only_with_trust(peer, tmp_path):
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
def test_pytest_waits_for_the_check(peer, tmp_path):
    status = tmp_path / "status"
    with NodeUnderTest(application(peer, "late", status), check=f"grep -qx ok {status}"):
        assert status.read_text() == "ok"


@pytest.mark.long
def test_a_check_that_hangs_once_is_tried_again(peer, tmp_path):
    with NodeUnderTest(
        application(peer, "none"), check=f"sh -c 'mkdir {tmp_path}/hung && sleep 60; true'", start_timeout=4
    ):
        assert (tmp_path / "hung").exists()


@pytest.mark.long
def test_reproduce_shows_the_log_and_reaches_a_node_that_runs_already(peer, tmp_path):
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
