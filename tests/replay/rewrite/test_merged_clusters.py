# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the warning that ``--cluster-id`` puts the messages of several clusters into one."""

import pytest

from scapy_chitchat.records.classes import Syn
from tests.support.commands import run
from tests.support.replaying import member_syn, write_messages


def warnings_of(tmp_path, *arguments, stdin=b""):
    result = run("replay", "-w", tmp_path / "out.pcapng", "--cluster-id", "test", *arguments, stdin=stdin)
    assert result.returncode == 0, result.stderr
    return [line for line in result.stderr.splitlines() if "merges" in line]


@pytest.mark.parametrize("is_piped", [False, True])
def test_both_clusters_are_named_once(tmp_path, is_piped):
    capture = write_messages(tmp_path, [member_syn("prod"), member_syn("staging")] * 2)
    (warning,) = warnings_of(tmp_path, "-" if is_piped else capture, stdin=capture.read_bytes())
    assert "(prod, staging)" in warning


def test_probe_with_another_cluster_id_is_not_a_cluster(tmp_path):
    assert warnings_of(tmp_path, write_messages(tmp_path, [member_syn("prod"), Syn(cluster_id="not prod")])) == []


def test_generated_cases_are_not_clusters(tmp_path):
    cases = tmp_path / "cases.pcapng"
    assert run("fuzz", "generate", "--strategy", "strings", "-c", 60, "-w", cases).returncode == 0
    assert warnings_of(tmp_path, cases) == []


@pytest.mark.parametrize(
    ("is_piped", "target", "warns"),
    [(True, "127.0.0.1:7281", False), (True, "127.0.0.1:7290", True), (False, "127.0.0.1:7281", True)],
)
def test_test_node_s_own_syns_in_a_mirror_are_not_a_cluster(tmp_path, is_piped, target, warns):
    """The messages come from 127.0.0.1:7281. With -w, nothing is sent to the target."""
    capture = write_messages(tmp_path, [member_syn("prod"), member_syn("test")])
    warnings = warnings_of(tmp_path, "--to", target, "-" if is_piped else capture, stdin=capture.read_bytes())
    assert bool(warnings) is warns
