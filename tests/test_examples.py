# SPDX-License-Identifier: GPL-2.0-or-later
"""The scripts in examples/ do what they say, on the story's capture."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import PCAPS, ROOT
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import COMMAND
from tests.support.truth import read_truth


def run_example(script: str, *arguments: object) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(ROOT / "examples" / script), *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.mark.long
def test_everybody_has_it_exits_1_unless_every_observer_has_the_version() -> None:
    done = run_example("everybody_has_it.py", STORY_PCAP, "indexer-1", 7, 10)
    assert (done.returncode, done.stdout) == (0, "every observer has version 7 of indexer-1\n")
    late = run_example("everybody_has_it.py", STORY_PCAP, "indexer-1", 10, 22)
    assert late.returncode == 1
    assert "searcher-0" in late.stdout, "it stood still at that time"
    unknown = run_example("everybody_has_it.py", STORY_PCAP, "nobody", 1, 1)
    assert (unknown.returncode, unknown.stderr.count("\n")) == (1, 1)
    assert "nobody has named nobody" in unknown.stderr


def test_sealed_capture_can_only_be_read_with_unwrap_and_the_right_key(tmp_path: Path) -> None:
    capture = THREE_NODES_PCAP
    folder = ROOT / "examples"
    program = COMMAND
    reading = [*program, "read", "--fields", "source,destination,type,digest.node_id"]

    def output(*command: object, key: str = "ab" * 32) -> list[str]:
        environment = {**os.environ, "GOSSIP_KEY": key, "PYTHONPATH": os.pathsep.join(sys.path)}
        done = subprocess.run(list(map(str, command)), cwd=folder, env=environment, capture_output=True, text=True)
        assert "Traceback" not in done.stderr
        return done.stdout.splitlines()

    sealed = tmp_path / "sealed.pcapng"
    assert output(sys.executable, "sealed.py", capture, sealed) == []
    assert output(*reading, sealed) == []
    expected = output(*reading, capture)
    assert len(expected) == 564
    assert output(*reading, "--unwrap", "sealed:opened", sealed) == expected
    assert output(*reading, "--unwrap", "sealed:opened", "--jobs", "2", sealed) == expected
    assert output(*reading, "--unwrap", "sealed:opened", sealed, key="cd" * 32) == []


@pytest.mark.long
def test_walk_prints_every_node_and_the_clusters_statistics() -> None:
    done = run_example("walk.py", STORY_PCAP)
    assert (done.returncode, done.stderr) == (0, "")
    truth = read_truth(PCAPS / "story.jsonl.gz")
    for each in truth.runs:
        assert f"  {each.node_id} (" in done.stdout
    assert "most often calling dead: [('searcher-0', 20)" in done.stdout, "who was paused twice"
    assert "prod gossip interval: Estimate(seconds=1.0" in done.stdout
