# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``--unwrap MODULE:FUNCTION``, which passes each datagram through the user's own code before decoding it."""

import pickle
import sys

import pytest

from scapy_chitchat.cli.options.unwrap import Unwrapper
from tests.support.commands import run

UNWRAPPERS = """
def unchanged(data): return data
def drop_first_byte(data): return data[1:]
def returns_none(data): return None
def returns_str(data): return "text"
def raises(data): raise ValueError("no key")
NOT_A_FUNCTION = 1
"""


@pytest.fixture(autouse=True)
def _modules_in_current_folder(tmp_path, monkeypatch):
    (tmp_path / "unwrappers.py").write_text(UNWRAPPERS)
    (tmp_path / "broken.py").write_text("1 +")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", sys.path.copy())  # --unwrap adds the current folder


def test_unwrap_decodes_what_the_function_returns(short_capture):
    result = run("read", short_capture, "--unwrap", "unwrappers:unchanged")
    assert "Syn" in result.stdout
    assert result == run("read", short_capture)


def test_unwrap_skips_datagrams_for_which_the_function_returns_none(short_capture):
    result = run("read", short_capture, "--unwrap", "unwrappers:returns_none")
    assert result.stdout == ""
    assert "no chitchat messages" in result.stderr


@pytest.mark.parametrize(
    ("command", "name", "error"),
    [
        ("read", "missing:f", "No module named 'missing'; the module must be installed or in the current folder"),
        ("read", "unwrappers:missing", "module 'unwrappers' has no attribute 'missing'"),
        ("read", "broken:f", "the module cannot be imported: SyntaxError("),
        ("read", "unwrappers:returns_str", "the function returned str; it must return bytes or None"),
        ("read", "unwrappers:raises", "the function raised ValueError('no key'); it must return None for datagrams"),
        ("read", "unwrappers:NOT_A_FUNCTION", "the function raised TypeError("),
        ("read --jobs 2", "missing:f", "No module named"),
        ("read --jobs 2", "unwrappers:raises", "the function raised ValueError"),
        ("state", "missing:f", "No module named"),
        ("state", "unwrappers:raises", "the function raised ValueError"),
    ],
)
def test_faulty_unwrap_function_exits_1_with_one_line(command, name, error, short_capture):
    result = run(*command.split(), short_capture, "--unwrap", name)
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.startswith(f"scapy-chitchat: --unwrap {name}: {error}")
    assert result.stderr.count("\n") == 1


def test_unwrap_without_a_function_name_exits_2(short_capture):
    result = run("read", short_capture, "--unwrap", "unwrappers")
    assert result.returncode == 2
    assert "MODULE:FUNCTION" in result.stderr


def test_unwrap_conflicts_with_skip_bytes(short_capture):
    result = run("read", short_capture, "--unwrap", "unwrappers:unchanged", "--skip-bytes", 1)
    assert result.returncode == 2
    assert "one of --skip-bytes and --unwrap" in result.stderr


def test_unwrapper_works_after_pickling():
    """That is how it gets to worker processes."""
    copy = pickle.loads(pickle.dumps(Unwrapper("unwrappers:drop_first_byte")))
    assert copy(b"1234") == b"234"
    assert repr(copy) == "Unwrapper('unwrappers:drop_first_byte')"
