# SPDX-License-Identifier: GPL-2.0-or-later
"""``--unwrap``: a function of the user decrypts datagrams. An error in the function is reported in one line."""

from __future__ import annotations

import pickle
from pathlib import Path

import pytest

from scapy_chitchat.cli.options.unwrap import Unwrapper
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run

MODULE = """
def unchanged(data): return data
def shorter(data): return data[1:]
def nothing(data): return None
def text(data): return "text"
def fails(data): raise ValueError("no key")
NUMBER = 1
"""


@pytest.fixture(autouse=True)
def _module(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "opening.py").write_text(MODULE)
    (tmp_path / "broken.py").write_text("1 +")
    monkeypatch.chdir(tmp_path)


def test_unwrap_decodes_what_the_function_returns() -> None:
    assert run("read", THREE_NODES_PCAP, "--unwrap", "opening:unchanged").stdout == run("read", THREE_NODES_PCAP).stdout
    assert run("read", THREE_NODES_PCAP, "--unwrap", "opening:nothing").stdout == ""


@pytest.mark.parametrize(
    ("name", "says"),
    [
        ("missing:opened", "No module named 'missing'; the module must be installed or in the current folder"),
        ("opening:missing", "module 'opening' has no attribute 'missing'"),
        ("broken:opened", "the module cannot be imported: SyntaxError("),
        ("opening:text", "the function returned str; it must return bytes or None"),
        ("opening:fails", "the function raised ValueError('no key'); it must return None for datagrams"),
        ("opening:NUMBER", "the function raised TypeError("),
    ],
)
@pytest.mark.parametrize("command", [("read",), ("read", "--jobs", "2"), ("state",)], ids=" ".join)
def test_faulty_unwrap_function_exits_1_with_one_line(command: tuple[str, ...], name: str, says: str) -> None:
    done = run(*command, THREE_NODES_PCAP, "--unwrap", name)
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith(f"scapy-chitchat: --unwrap {name}: {says}")
    assert done.stderr.count("\n") == 1


def test_unwrap_conflicts_with_skip_bytes() -> None:
    done = run("read", THREE_NODES_PCAP, "--unwrap", "opening:unchanged", "--skip-bytes", "1")
    assert done.returncode == 2
    assert "choose one of --skip-bytes and --unwrap" in done.stderr
    assert "'opening' is not in the form MODULE:FUNCTION" in run("read", THREE_NODES_PCAP, "--unwrap", "opening").stderr


def test_unwrapper_works_after_pickling() -> None:
    copy = pickle.loads(pickle.dumps(Unwrapper("opening:shorter")))
    assert copy(b"1234") == b"234"
    assert repr(copy) == "Unwrapper('opening:shorter')"
