# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what happens if the notes of an interrupted export are damaged before it is resumed."""

import pickle
import shutil
from contextlib import nullcontext

import pytest

from tests.support.commands import run
from tests.support.distributed import InlineExecutor
from tests.support.released import RELEASED_FOLDER

CONTENTS = {
    "not UTF-8": b"\xff\xc0",
    "truncated pickle": pickle.dumps(list(range(100)))[:50],
    "pickle of something else": pickle.dumps(None),
    "JSON of something else": b'{"messages": 1}',
    "deeply nested": b"[" * 40_000 + b"]" * 40_000,
}


def export(folder, *options, interrupt_after=None):
    connection = nullcontext((InlineExecutor(interrupt_after), lambda: 2))
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr("scapy_chitchat.cli.commands.export_distributed.dask", lambda *arguments: connection)
        return run("export", "--scheduler", "local", RELEASED_FOLDER / "ring", "-o", folder, *options)


@pytest.fixture(scope="module")
def interrupted(tmp_path_factory):
    """The output folder of an interrupted export, and a copy to restore it from. Its path is part of its identity."""
    folder, copy = tmp_path_factory.mktemp("tables"), tmp_path_factory.mktemp("copy")
    assert export(folder, interrupt_after=4).returncode == 130
    shutil.copytree(folder, copy, dirs_exist_ok=True)
    return folder, copy


@pytest.fixture
def folder(interrupted):
    folder, copy = interrupted
    shutil.rmtree(folder)
    return shutil.copytree(copy, folder)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["work", "place", "engine", "events"])
@pytest.mark.parametrize("contents", CONTENTS)
def test_damaged_note_is_reported_in_one_line(folder, kind, contents):
    max((folder / "_parts").glob(f"{kind}*")).write_bytes(CONTENTS[contents])
    result = export(folder)
    assert result.returncode == 1
    assert result.stderr.count("\n") == 1
    assert "--force" in result.stderr


def test_force_replaces_an_export_with_a_damaged_note(folder):
    (folder / "_parts" / "work").write_bytes(b"\xff")
    assert export(folder, "--force").returncode == 0
