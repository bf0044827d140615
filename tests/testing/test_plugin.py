# SPDX-License-Identifier: GPL-2.0-or-later
"""The pytest plugin, in a pytest of its own, with real nodes."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from tests.support import ROOT
from tests.support.processes import run_pytest

EXAMPLE = ROOT / "examples" / "test_my_node.py"


def command(peer: Path) -> str:
    return f"{peer} node --version 0.13 --node-id own --listen {{listen}} --cluster-id mine"


@pytest.mark.long
def test_example_suite_passes_with_a_real_node(peer: Path, tmp_path: Path) -> None:
    code, output = run_pytest(tmp_path, EXAMPLE, "--chitchat-node", command(peer))
    assert code == 0, output
    assert "3 passed" in output


SUITE = """
import pytest
from scapy_chitchat.fuzz import cases

def test_ini(chitchat_node):
    forged = cases(1, ["strings"], chitchat_node.context)
    chitchat_node.assert_survives(next(forged) for _ in range(400))

@pytest.mark.chitchat_node("false {listen}")
def test_marker(chitchat_node):
    pass

@pytest.mark.chitchat_node("no placeholder")
def test_without(chitchat_node):
    pass
"""


@pytest.mark.long
def test_pytest_output_names_the_panic_and_the_saved_case(peer: Path, tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(SUITE)
    (tmp_path / "pytest.ini").write_text(f"[pytest]\nchitchat_node = {command(peer)}\n")
    code, output = run_pytest(tmp_path, "--chitchat-findings", "here")
    assert code == 1, output
    assert "AssertionError: The node panics at " in output
    assert "at chitchat-0.13.0/src/" in output
    assert re.search(r"reproduced 5 of 5\W+1 message\b.* in here/", output)
    assert "scapy_chitchat/" not in output, "pytest shows the user's test, but none of our source"
    assert "During handling of the above exception" not in output
    assert "the node exited before it answered, with exit code 1" in output
    assert "'no placeholder' has no {listen}" in output
    assert len(list(tmp_path.glob("here/*/*/case.pcapng"))) == 1


@pytest.mark.parametrize("arguments", [("--collect-only",), ()])
@pytest.mark.long
def test_plugin_does_not_import_scapy_unless_a_test_uses_it(tmp_path: Path, arguments: tuple[str, ...]) -> None:
    (tmp_path / "test_it.py").write_text("import sys\ndef test_it():\n    assert 'scapy' not in sys.modules\n")
    code, output = run_pytest(tmp_path, *arguments)
    assert code == 0, output


PROJECT_INI = """
[pytest]
chitchat_node = my-node {listen}
pythonpath = lib
python_functions = check_*
"""
PROJECT_TEST = """
import os

def check_settings(pytestconfig):
    assert pytestconfig.getini("chitchat_node") == "my-node {listen}"
    assert pytestconfig.getoption("--chitchat-findings") == os.environ["ARTIFACTS"]
"""


@pytest.mark.parametrize("is_in_environment", [False, True])
@pytest.mark.long
def test_existing_path_as_option_value_does_not_hide_the_ini_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_in_environment: bool
) -> None:
    project, artifacts = tmp_path / "project", tmp_path / "artifacts"
    (project / "lib").mkdir(parents=True)
    artifacts.mkdir()
    (project / "pytest.ini").write_text(PROJECT_INI)
    (project / "test_it.py").write_text(PROJECT_TEST)
    (project / "lib" / "helper.py").touch()
    (project / "conftest.py").write_text("import helper\n")  # fails without the ini file's pythonpath
    monkeypatch.setenv("ARTIFACTS", str(artifacts))
    arguments = ["--chitchat-findings", str(artifacts)]
    if is_in_environment:
        monkeypatch.setenv("PYTEST_ADDOPTS", shlex.join(arguments))
        arguments = []
    code, output = run_pytest(project, *arguments)
    assert code == 0, output
    assert output.count("1 passed") == 1
