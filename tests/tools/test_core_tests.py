# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the tool that runs the core's tests for ``.ci/run core``, on a project with a single test file."""

import pytest

from tools import core_tests

SAMPLE = "tests/net/test_sample.py"


@pytest.fixture
def run_file(tmp_path, monkeypatch):
    """A function that runs some source code as the only tests of a core package, and returns the result."""
    monkeypatch.setattr(core_tests, "ROOT", tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    folder = tmp_path / "tests" / "net"
    folder.mkdir(parents=True)
    (folder / "test_passing.py").write_text("def test_passes(): pass")

    def run(source):
        (folder / "test_sample.py").write_text(f"import os, pytest\n{source}")
        return core_tests.run_package("net", collect_only=False)

    return run


@pytest.mark.parametrize("body", ["assert False", "os._exit(0)"], ids=["failure", "early exit"])
def test_package_fails_unless_all_its_tests_have_passed(run_file, body):
    assert not run_file(f"def test_it(): {body}").passed


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        pytest.param("def test_it(): pytest.skip('no tshark')", "no tshark", id="one test"),
        pytest.param(
            "pytest.importorskip('absent')", f"all of {SAMPLE}: the absent library is not installed", id="whole file"
        ),
    ],
)
def test_skip_passes_and_is_reported_with_its_reason(run_file, source, reason):
    result = run_file(source)
    assert result.passed
    assert result.skip_reasons == [reason]
