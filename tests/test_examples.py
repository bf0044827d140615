# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the scripts in examples/. tests/manual, tests/export and tests/metrics cover the ones that aren't here."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.support import PCAPS, ROOT
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import COMMAND, run
from tests.support.systems import needs_unix
from tests.support.truth import read_truth

EXAMPLES = ROOT / "examples"


def run_process(*command, **environment):
    """Run a command in the examples folder, with some extra environment variables."""
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), **environment}
    return subprocess.run(list(map(str, command)), cwd=EXAMPLES, env=environment, capture_output=True, text=True)


# --- everybody_has_it.py ---


def everybody_has_it(node_id, version, after_seconds):
    return run_process(sys.executable, "everybody_has_it.py", STORY_PCAP, node_id, version, after_seconds)


@pytest.mark.long
def test_everybody_has_it_exits_0_if_every_observer_has_the_version():
    result = everybody_has_it("indexer-1", version=7, after_seconds=10)
    assert (result.returncode, result.stdout) == (0, "every observer has version 7 of indexer-1\n")


@pytest.mark.long
def test_everybody_has_it_exits_1_and_lists_an_observer_that_is_behind():
    result = everybody_has_it("indexer-1", version=10, after_seconds=22)
    assert result.returncode == 1
    assert "searcher-0" in result.stdout  # which is paused from 15 to 30 s


@pytest.mark.long
def test_everybody_has_it_exits_1_for_an_unknown_node():
    result = everybody_has_it("no-such-node", version=1, after_seconds=1)
    assert result.returncode == 1
    (error,) = result.stderr.splitlines()
    assert "no-such-node" in error


# --- walk.py ---


@pytest.mark.long
def test_walk_prints_every_node_and_the_clusters_statistics():
    result = run_process(sys.executable, "walk.py", STORY_PCAP)
    assert (result.returncode, result.stderr) == (0, "")
    for generation in read_truth(PCAPS / "story.jsonl.gz").runs:
        assert f"  {generation.node_id} (" in result.stdout
    assert "most often calling dead: [('searcher-0', 20)" in result.stdout  # ten peers, after each of two pauses
    assert "prod gossip interval: Estimate(seconds=1.0" in result.stdout


# --- sealed.py ---

KEY, WRONG_KEY = "ab" * 32, "cd" * 32
READ = ("read", "--fields", "source,destination,type,digest.node_id")


@pytest.fixture(scope="module")
def sealed_capture(tmp_path_factory):
    """THREE_NODES_PCAP, encrypted with KEY."""
    path = tmp_path_factory.mktemp("sealed") / "sealed.pcapng"
    result = run_process(sys.executable, "sealed.py", THREE_NODES_PCAP, path, GOSSIP_KEY=KEY)
    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")
    return path


@pytest.mark.parametrize("jobs", [1, pytest.param(2, marks=pytest.mark.long)])
def test_unwrap_decrypts_a_sealed_capture(sealed_capture, jobs):
    result = run_process(*COMMAND, *READ, "--unwrap", "sealed:opened", "--jobs", jobs, sealed_capture, GOSSIP_KEY=KEY)
    assert (result.returncode, result.stderr) == (0, "")
    assert len(result.stdout.splitlines()) == 564
    assert result.stdout == run(*READ, THREE_NODES_PCAP).stdout


def test_sealed_capture_has_no_readable_messages_without_unwrap(sealed_capture):
    result = run(*READ, sealed_capture)
    assert result.stdout == ""
    assert "no chitchat messages" in result.stderr


def test_sealed_capture_has_no_readable_messages_with_the_wrong_key(sealed_capture):
    result = run_process(*COMMAND, *READ, "--unwrap", "sealed:opened", sealed_capture, GOSSIP_KEY=WRONG_KEY)
    assert result.stdout == ""
    assert "Traceback" not in result.stderr
    assert "no chitchat messages" in result.stderr


# --- cluster.sh ---

NODE_THAT_ONLY_LISTENS_ON_127_0_0_1 = r"""
case "$*" in
    *--listen\ 127.0.0.1:*) echo '"ready"'; read -r order ;;
    *) exit 1 ;;
esac
"""


def write_script(path, body):
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)
    return path


@needs_unix("shell scripts")
def test_cluster_sh_explains_loopback_aliases_on_macos_and_stops_its_nodes(tmp_path):
    """On macOS, lo0 only has 127.0.0.1 until you add more addresses (see "alias" in ifconfig(8))."""
    write_script(tmp_path / "uname", "echo Darwin")
    write_script(tmp_path / "ifconfig", "echo 'inet 127.0.0.1 '")
    node = write_script(tmp_path / "node", NODE_THAT_ONLY_LISTENS_ON_127_0_0_1)
    (tmp_path / "examples").mkdir()
    cluster_sh = shutil.copy(EXAMPLES / "cluster.sh", tmp_path / "examples")  # it keeps its state next to that folder

    result = run_process(cluster_sh, "start", PATH=f"{tmp_path}:{os.environ['PATH']}", CHITCHAT_PEER=str(node))
    assert (result.returncode, result.stdout) == (1, "alice listens on 127.0.0.1:7280\n")
    assert "ifconfig lo0 alias 127.0.0.2 && ifconfig lo0 alias 127.0.0.3" in result.stderr
    fifos_of_running_nodes = [path for path in (tmp_path / "build" / "cluster").iterdir() if path.is_fifo()]
    assert fifos_of_running_nodes == []


@needs_unix("shell scripts")
def test_cluster_sh_points_to_the_simulated_node_if_rust_is_missing(tmp_path):
    (tmp_path / "dirname").symlink_to(shutil.which("dirname"))
    result = run_process(EXAMPLES / "cluster.sh", "start", PATH=str(tmp_path), CHITCHAT_PEER=str(tmp_path / "none"))
    assert result.returncode == 1
    (error,) = result.stderr.splitlines()
    assert "'Without Rust' in docs/guide.md" in error
