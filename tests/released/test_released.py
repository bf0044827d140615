# SPDX-License-Identifier: GPL-2.0-or-later
"""Files that released versions wrote: each is opened as it was then. README.md says what wrote them."""

from __future__ import annotations

import json
import shutil
import sys
from pathlib import Path

import pyarrow.parquet as pq
import pytest

from scapy_chitchat.export.arrays import SCHEMAS
from scapy_chitchat.export.schema import VERSION
from scapy_chitchat.fuzz.coverage.corpus import FORMAT_FILE, Corpus
from scapy_chitchat.fuzz.findings.finding import read_finding, write_finding
from scapy_chitchat.fuzz.findings.known import Known
from scapy_chitchat.node.answering_machine import as_membership
from scapy_chitchat.node.members import KeyValue, Member, Membership
from scapy_chitchat.util.file_formats import NewerFormat
from tests.support.commands import run
from tests.support.fuzzing import FAKE_NODE_SCRIPT
from tests.support.peers import free_port
from tests.support.released import NEWER_FORMAT_ERROR, RELEASED_FOLDER


def test_released_cluster_file_still_loads() -> None:
    keys = [KeyValue("readiness", "READY", 2), KeyValue("gone", "", 3, "Delete"), KeyValue("zone", "Zürich", 5)]
    assert as_membership(RELEASED_FOLDER / "cluster.json") == Membership(
        "prod",
        [
            Member("indexer-0", "127.0.0.1:17411", 3, 3, 1, 5, keys),
            Member("searcher-0", "127.0.0.2:17411", 1795625420371140489, 3, 0, 1, {"enabled_services": "searcher"}),
        ],
    )


def test_a_cluster_file_of_a_newer_format_is_refused(tmp_path: Path) -> None:
    plain = json.loads((RELEASED_FOLDER / "cluster.json").read_bytes())
    for version in (1, 2):
        plain["format"] = f"scapy-chitchat.cluster {version}"
        (tmp_path / f"{version}.json").write_text(json.dumps(plain))
    assert as_membership(tmp_path / "1.json") == as_membership(RELEASED_FOLDER / "cluster.json")
    with pytest.raises(NewerFormat, match=NEWER_FORMAT_ERROR):
        Membership.from_json(json.dumps(plain))
    with pytest.raises(NewerFormat, match=NEWER_FORMAT_ERROR):
        as_membership(plain)
    with pytest.raises(ValueError, match=rf"2\.json: scapy-chitchat\.cluster 2 {NEWER_FORMAT_ERROR}"):
        as_membership(tmp_path / "2.json")


def test_released_known_file_still_loads() -> None:
    assert Known.of((RELEASED_FOLDER / "known.txt").read_text("utf-8")).patterns == (
        "chitchat-0.13.0/src/state.rs:237",
        "chitchat-*/src/listener.rs:*",
        "keys are dropped that their owner still has",
    )


def test_known_file_of_a_newer_format_is_refused() -> None:
    assert Known.of("# scapy-chitchat.known 1\nx").patterns == ("x",)
    with pytest.raises(NewerFormat, match=NEWER_FORMAT_ERROR):
        Known.of("# scapy-chitchat.known 2\nx")


def test_released_finding_loads_and_is_written_back_unchanged(tmp_path: Path) -> None:
    finding = read_finding(RELEASED_FOLDER / "finding")
    assert (finding.group, finding.spawn) == ("ended with exit code 7", "python3 node.py 17412 exit")
    assert finding.messages == (b"\x53\xb0\0\2\0",)
    write_finding(finding, tmp_path)
    written = json.loads((tmp_path / "finding.json").read_bytes())
    assert written == {
        "format": "scapy-chitchat.finding 1",
        **json.loads((RELEASED_FOLDER / "finding/finding.json").read_bytes()),
    }
    assert read_finding(tmp_path).messages == finding.messages


def test_a_finding_of_a_newer_format_is_refused(tmp_path: Path) -> None:
    shutil.copytree(RELEASED_FOLDER / "finding", tmp_path / "new")
    path = tmp_path / "new" / "finding.json"
    path.write_text(path.read_text("utf-8").replace("{", '{"format": "scapy-chitchat.finding 2",', 1))
    with pytest.raises(ValueError, match=rf"new: scapy-chitchat\.finding 2 {NEWER_FORMAT_ERROR}$"):
        read_finding(tmp_path / "new")


@pytest.mark.long
def test_released_finding_can_still_be_reproduced(tmp_path: Path) -> None:
    (tmp_path / "node.py").write_text(FAKE_NODE_SCRIPT)
    port = free_port()
    spawn = f"{sys.executable} {tmp_path / 'node.py'} {port} exit"
    done = run(
        "fuzz", "reproduce", RELEASED_FOLDER / "finding", "--to", f"127.0.0.1:{port}", "--spawn", spawn, "-n", "1"
    )
    assert (done.returncode, done.stdout.splitlines()[1:]) == (1, ["  1 of 1: failed", "  failed 1 of 1 time"])


def test_released_corpus_loads_and_keeps_its_file_names(tmp_path: Path) -> None:
    """A case that is added names the format, and is written as it was then."""
    cases = Corpus(RELEASED_FOLDER / "corpus").cases
    assert [len(b"".join(case)) for case in cases] == [59, 240]
    Corpus(tmp_path).replace(cases)
    names = {path.name for path in (RELEASED_FOLDER / "corpus").iterdir()}
    assert {path.name for path in tmp_path.iterdir()} == names | {FORMAT_FILE}
    assert Corpus(tmp_path).cases == cases


def test_a_corpus_of_a_newer_format_is_refused(tmp_path: Path) -> None:
    (tmp_path / FORMAT_FILE).write_text("scapy-chitchat.corpus 2\n")
    with pytest.raises(ValueError, match=rf"scapy-chitchat\.corpus 2 {NEWER_FORMAT_ERROR}"):
        Corpus(tmp_path)


def test_released_table_columns_keep_their_names_and_types() -> None:
    """While VERSION is 1 each column keeps its name and type."""
    assert VERSION == 1
    for table, schema in SCHEMAS.items():
        (path,) = (RELEASED_FOLDER / "tables" / table).rglob("*.parquet")
        released = pq.read_schema(path)
        assert released.metadata[b"scapy-chitchat.tables"] == b"1"
        assert {each.name: each.type for each in released}.items() <= {each.name: each.type for each in schema}.items()
