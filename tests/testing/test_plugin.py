# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the pytest plugin and its ``chitchat_node`` fixture. Each runs a user's test suite in a separate pytest."""

import re
import shlex

import pytest

from tests.support import ROOT
from tests.support.fuzzing import fake_node_command, real_node_command, spawns_fake_node, spawns_real_node
from tests.support.processes import run_pytest
from tests.support.releases import NEWEST_CRATE


@pytest.fixture
def project(tmp_path, monkeypatch):
    """An empty folder for the user's project. Its pytest only loads our plugin, which makes it start much faster."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "pytest_scapy_chitchat")
    (tmp_path / "project").mkdir()
    return tmp_path / "project"


@pytest.mark.long
@spawns_real_node
def test_example_suite_passes_with_a_real_node(tmp_path):
    short_waits = "from scapy_chitchat.fuzz.oracles import delayed_failures\ndelayed_failures.SLOWEST = 1.0\n"
    (tmp_path / "short_waits.py").write_text(short_waits)
    example = ROOT / "examples" / "test_my_node.py"
    node = real_node_command("--interval 50", cluster_id="mine")
    returncode, output = run_pytest(tmp_path, example, "-p", "short_waits", "--chitchat-node", node)
    assert returncode == 0, output
    assert "3 passed" in output


FAILING_TEST = """
from scapy_chitchat.fuzz import cases

def test_strings(chitchat_node):
    strings = cases(1, ["strings"], chitchat_node.context)
    chitchat_node.assert_survives(next(strings) for _ in range(400))
"""


@pytest.mark.long
@spawns_real_node
def test_pytest_output_names_the_panic_and_the_saved_case(project):
    (project / "test_it.py").write_text(FAILING_TEST)
    (project / "pytest.ini").write_text(f"[pytest]\nchitchat_node = {real_node_command('--interval 50')}\n")
    returncode, output = run_pytest(project, "--chitchat-findings", "saved")

    assert returncode == 1, output
    assert f"AssertionError: The node panics at {NEWEST_CRATE}/src/" in output
    assert re.search(r"reproduced 5 of 5\W+1 message\b.* in saved/", output)
    assert len(list(project.glob("saved/*/*/case.pcapng"))) == 1
    # The traceback should show the user's test, and none of our source.
    assert "scapy_chitchat/" not in output
    assert "During handling of the above exception" not in output


TESTS_WITH_MARKERS = """
import pytest

def test_command_from_ini_file(chitchat_node):
    assert chitchat_node.address.startswith("127.0.0.1:")

@pytest.mark.chitchat_node("false {listen}")
def test_command_that_exits(chitchat_node):
    pass

@pytest.mark.chitchat_node("no placeholder")
def test_command_without_an_address(chitchat_node):
    pass
"""


@pytest.mark.long
@spawns_fake_node
def test_marker_overrides_the_ini_file_and_a_bad_command_is_a_short_error(project):
    (project / "test_it.py").write_text(TESTS_WITH_MARKERS)
    (project / "pytest.ini").write_text(f"[pytest]\nchitchat_node = {fake_node_command()}\n")
    _, output = run_pytest(project)

    assert "1 passed, 2 errors" in output
    assert "the node exited before it answered, with exit code 1" in output
    assert "'no placeholder' has no {listen}" in output
    assert "scapy_chitchat/" not in output
    assert "During handling of the above exception" not in output


TEST_WITHOUT_A_NODE = """
import sys

def test_plugin_is_loaded_without_scapy():
    assert "pytest_scapy_chitchat" in sys.modules
    assert "scapy" not in sys.modules
"""


@pytest.mark.long
def test_installed_plugin_does_not_import_scapy_unless_a_test_uses_it(tmp_path):
    (tmp_path / "test_it.py").write_text(TEST_WITHOUT_A_NODE)
    returncode, output = run_pytest(tmp_path)
    assert returncode == 0, output


INI_FILE = """
[pytest]
chitchat_node = my-node {listen}
pythonpath = lib
python_functions = check_*
"""
TEST_THAT_NEEDS_THE_INI_FILE = """
import os

def check_settings(pytestconfig):
    assert pytestconfig.getini("chitchat_node") == "my-node {listen}"
    assert pytestconfig.getoption("--chitchat-findings") == os.environ["ARTIFACTS"]
"""


@pytest.mark.parametrize("source", ["command line", pytest.param("PYTEST_ADDOPTS", marks=pytest.mark.long)])
def test_existing_path_as_option_value_does_not_hide_the_ini_file(project, tmp_path, monkeypatch, source):
    """Until it has loaded our plugin, pytest takes such a value for a test path, and looks for its ini file there."""
    (project / "pytest.ini").write_text(INI_FILE)
    (project / "test_it.py").write_text(TEST_THAT_NEEDS_THE_INI_FILE)
    (project / "lib").mkdir()
    (project / "lib" / "helper.py").touch()
    (project / "conftest.py").write_text("import helper\n")  # fails without the ini file's pythonpath
    artifacts = tmp_path / "artifacts"
    artifacts.mkdir()
    monkeypatch.setenv("ARTIFACTS", str(artifacts))

    arguments = ["--chitchat-findings", str(artifacts)]
    if source == "PYTEST_ADDOPTS":
        monkeypatch.setenv("PYTEST_ADDOPTS", shlex.join(arguments))
        arguments = []
    returncode, output = run_pytest(project, *arguments)

    assert returncode == 0, output
    assert output.count("1 passed") == 1
