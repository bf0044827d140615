# SPDX-License-Identifier: GPL-2.0-or-later
"""Each problem comes with a command that shows more about it. In the JSON output, that is the key ``next``."""

import os
import shlex
import subprocess
import sys

import pytest

from scapy_chitchat import analyze_captures
from scapy_chitchat.cluster.results.member_history import Lifetime, Past
from scapy_chitchat.diagnosis.commands import CommandWriter, GivenOptions, Suggestion, read_between, read_from
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.commands import run
from tests.support.diagnosing import cluster_facts, diagnose_json, json_lines
from tests.support.hostile_strings import CONTROLS, DIES, STALLS, FaultyCluster, write_faulty_capture
from tests.support.systems import needs_unix

BEHIND_NAT = DIAGNOSIS_CAPTURES / "stall-behind-nat.pcap.gz"
"""Captured in the container of node c, which sends from 172.17.0.2 but advertises 10.0.0.3. It stalls for 8 s."""


@pytest.mark.long
def test_each_suggested_command_succeeds_and_starts_with_the_affected_node():
    problems = diagnose_json(STORY_PCAP)
    assert len(problems) > 3
    for problem in problems:
        program, subcommand, *arguments = shlex.split(problem["next"])
        assert program == "scapy-chitchat"
        result = run(subcommand, *arguments)
        assert result.returncode == 0, (problem["next"], result.stderr)
        first_line, _, _ = result.stdout.partition("\n")
        assert first_line, problem["next"]
        if subcommand != "read":  # which prints addresses instead of names
            assert [node for node in problem["nodes"] if node in first_line], (problem["next"], first_line)


def test_command_for_a_stall_behind_nat_prints_only_that_nodes_messages():
    (stall,) = diagnose_json(BEHIND_NAT)
    command, _, _ = stall["next"].partition(" --since")
    assert command == "scapy-chitchat read --from c --from 172.17.0.2:7280"

    _, *arguments = shlex.split(command)
    source_addresses = {line.split()[2] for line in run(*arguments, BEHIND_NAT).stdout.splitlines()}
    assert source_addresses == {"172.17.0.2:7280"}


def test_source_address_is_only_added_for_the_whole_node_id():
    cluster = cluster_facts(past=Past(sends_from=[("node-1", "172.17.0.2:7280")])).reach
    command = CommandWriter([cluster]).text(read_between("node-10", "node-1"), cluster, shows_all_clusters=False)
    assert command == "read --from node-10 --to node-1 --to 172.17.0.2:7280"


# --- names from the network ---

needs_sh = needs_unix("sh")

SENDER = "127.1.0.1:7280"
"""The address of the node that stalls."""

USABLE_NAMES = [
    "a b  c",
    "it's",
    '"$(echo x)`echo y`"',
    "a;b|c&d>e#f",
    "!!",
    "~",
    "{b,c}",
    "b,c",
    "[b-g]",
    "B",
    "bb",
    "7280",
    "Zürich-日本",
    "x --from b --to c ",
    "n" * 255,
]
"""These need care, but can still be selected. The other nodes are called b to g."""
UNUSABLE_NAMES = [
    "*",
    "?",
    "b*",
    "",
    "--help",
    "=sh",
    "a\x00",
    "a\n",
    "a\\",
    "meta\u202estore",
    CONTROLS,
    "n" * 256,
]
NAMES_LIKE_ADDRESSES = ["127.1.0.2", "127.1.0.2:7280", "::ffff:127.1.0.2", "b%eth0"]
"""``--from`` and ``--to`` would take these for node b."""


@pytest.fixture
def paste(tmp_path):
    """A function that pastes a command into ``sh``, and returns the arguments that the program receives."""
    program = tmp_path / "scapy-chitchat"
    program.write_text("#!/bin/sh\nprintf '%s\\0' \"$@\"\n")
    program.chmod(0o755)

    def paste(command):
        environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
        shell = subprocess.run(["sh"], input=command.encode(), env=environment, cwd=tmp_path, capture_output=True)
        assert (shell.returncode, shell.stderr) == (0, b"")
        return shell.stdout.decode().split("\0")[:-1]

    return paste


def cluster_with(name, role, cluster_id="c"):
    node_ids = list("abcdefg")
    node_ids[role] = name
    return FaultyCluster(cluster_id, node_ids, captured_on=DIES)


def suggestion(capture, kind, cluster_id="c"):
    (problem,) = [found for found in analyze_captures(capture, cluster_id=cluster_id).problems if found.kind == kind]
    assert problem.next.isprintable()
    return problem.next


def selected(arguments, *keys):
    """Run a command, and return the distinct values that its output has for these JSON keys."""
    result = run(*arguments, "--json")
    assert result.returncode == 0, result.stderr
    return {tuple(line[key] for key in keys) for line in json_lines(result.stdout)}


def short_id(name):
    return ascii(name[:20])


@needs_sh
@pytest.mark.long
@pytest.mark.parametrize("name", [*USABLE_NAMES, *NAMES_LIKE_ADDRESSES, SENDER, "*", "", CONTROLS], ids=short_id)
def test_pasted_read_command_selects_exactly_the_sender(name, paste, tmp_path):
    capture = write_faulty_capture(tmp_path / "a.pcap", cluster_with(name, STALLS))
    assert selected(paste(suggestion(capture, "paused")), "source") == {(SENDER,)}


@needs_sh
@pytest.mark.long
@pytest.mark.parametrize("name", [*USABLE_NAMES, *NAMES_LIKE_ADDRESSES], ids=short_id)
def test_pasted_timeline_command_selects_exactly_the_node(name, paste, tmp_path):
    capture = write_faulty_capture(tmp_path / "a.pcap", cluster_with(name, DIES))
    assert selected(paste(suggestion(capture, "dead")), "node_id") == {(name,)}


def read_command_for(name, *others):
    members = [Lifetime(name, address=SENDER), Lifetime("b", address="127.1.0.2:7280"), *others]
    cluster = cluster_facts(past=Past(members=members)).reach
    return CommandWriter([cluster]).text(read_from(name), cluster, shows_all_clusters=False)


@pytest.mark.parametrize("name", [*UNUSABLE_NAMES, *NAMES_LIKE_ADDRESSES], ids=short_id)
def test_read_command_uses_the_address_of_a_sender_whose_name_it_cannot_select(name):
    assert read_command_for(name) == f"read --from {SENDER}"


@pytest.mark.parametrize(
    "other",
    [Lifetime("c", address=SENDER), Lifetime(SENDER, address="127.1.0.3:7280")],
    ids=["same address", "address as its name"],
)
def test_read_command_leaves_out_a_sender_whose_address_would_select_another_node(other):
    assert read_command_for("*", other) == "read"


@pytest.mark.parametrize("name", ["*", CONTROLS], ids=short_id)
def test_timeline_command_leaves_out_a_node_that_it_cannot_select(name, tmp_path):
    capture = write_faulty_capture(tmp_path / "a.pcap", cluster_with(name, DIES))
    assert suggestion(capture, "dead").startswith("scapy-chitchat timeline --kind dead,silent --since +26 ")


@pytest.mark.parametrize("name", ["100%", 'a"b', "$b", "b!"])
def test_command_on_windows_avoids_a_name_that_its_shells_would_expand(name, monkeypatch):
    monkeypatch.setattr(sys, "platform", "win32")
    assert read_command_for(name) == f"read --from {SENDER}"


def write_namesakes(path, cluster_id):
    return write_faulty_capture(path, FaultyCluster(cluster_id, "abcdefg"), FaultyCluster("c", "abcdefg", network=2))


@needs_sh
@pytest.mark.long
@pytest.mark.parametrize("cluster_id", ["*", "it's c,d"])
def test_pasted_command_selects_a_namesake_by_its_cluster(cluster_id, paste, tmp_path):
    command = suggestion(write_namesakes(tmp_path / "a.pcap", cluster_id), "dead", cluster_id)
    assert selected(paste(command), "cluster_id", "node_id") == {(cluster_id, "b")}


@pytest.mark.parametrize("shows_all_clusters", [False, True])
def test_command_repeats_the_cluster_filter_unless_it_has_to_show_the_other_cluster(shows_all_clusters):
    own = cluster_facts().reach
    writer = CommandWriter([own, own._replace(cluster_id="other")], GivenOptions(has_cluster_filter=True))
    command = writer.text(Suggestion("timeline", ()), own, shows_all_clusters=shows_all_clusters)
    assert command == ("timeline" if shows_all_clusters else f"timeline --cluster-id {own.cluster_id}")


@pytest.mark.parametrize("cluster_id", ["", CONTROLS], ids=short_id)
def test_command_leaves_out_a_namesake_whose_cluster_it_cannot_select(cluster_id, tmp_path):
    command = suggestion(write_namesakes(tmp_path / "a.pcap", cluster_id), "dead", cluster_id)
    assert command.startswith("scapy-chitchat timeline --kind dead,silent --since +26 ")


@needs_sh
@pytest.mark.parametrize("file_name", ["a\x1b[2J\n.pcap", "-a.pcap"], ids=short_id)
def test_pasted_command_finds_a_capture_with_an_awkward_name(file_name, paste, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_faulty_capture(tmp_path / file_name, cluster_with("b", DIES))
    dead, *_ = json_lines(run("diagnose", "--json", "--", file_name).stdout)
    assert dead["next"].isprintable()
    assert selected(paste(dead["next"]), "node_id") == {("b",)}


@needs_sh
@pytest.mark.long
def test_every_suggested_command_for_hostile_names_runs_in_a_shell(paste, tmp_path):
    clusters = FaultyCluster("*", USABLE_NAMES[:7]), FaultyCluster(CONTROLS, UNUSABLE_NAMES[:7], network=2)
    problems = analyze_captures(write_faulty_capture(tmp_path / "a.pcap", *clusters)).problems
    assert len(problems) == 10
    for problem in problems:
        result = run(*paste(problem.next))
        assert (result.returncode, bool(result.stdout)) == (0, True), (problem.next, result.stderr)


def test_long_cluster_id_does_not_crowd_out_the_problems(tmp_path):
    output = run("diagnose", write_namesakes(tmp_path / "a.pcap", "a" * 5000)).stdout
    assert "has been gone" in output
