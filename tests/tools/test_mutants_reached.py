# SPDX-License-Identifier: GPL-2.0-or-later
"""Which tests a fault is tried on: those that call its function, the quickest first."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.support import ROOT
from tools.mutants.operators import Mutant, mutants_of
from tools.mutants.reached import Test, read_tests
from tools.mutants.workshop import SECONDS, choose

TESTS = """
import pytest
from package import toy

@pytest.fixture(scope="module")
def made():
    return toy.make()

def test_one(made): assert made == 1
def test_two(made): assert made
def test_three(): toy.Box().hold()
"""

TOY = """
def make():
    return 1

class Box:
    @property
    def size(self): return 3

    def hold(self):
        return self.size
"""


def test_a_fixture_counts_for_each_test_that_uses_it(tmp_path: Path) -> None:
    (tmp_path / "package").mkdir()
    (tmp_path / "package" / "toy.py").write_text(TOY)
    (tmp_path / "test_toy.py").write_text(TESTS)
    script = """
import sys, pytest
from pathlib import Path
from tools.mutants.reached import Recorder
folder = Path(sys.argv[1])
sys.path.insert(0, str(folder))
sys.exit(pytest.main(["-q", str(folder)], plugins=[Recorder(folder / "package", folder / "calls.json")]))
"""
    subprocess.run([sys.executable, "-c", script, tmp_path], cwd=ROOT, check=True, capture_output=True)
    found = {test.name.rpartition("::")[2]: test.reached for test in read_tests(tmp_path / "calls.json")}
    assert found["test_one"] == found["test_two"] == {"toy.py:2"}
    assert {"toy.py:6", "toy.py:9"} <= found["test_three"]  # and the class's own lines, when it is made
    functions = {mutant.change: mutant.function for mutant in mutants_of(tmp_path / "package", "toy.py")}
    assert (functions["1 -> (2)"], functions["3 -> (4)"]) == (2, 6)


def mutant(function: int) -> Mutant:
    return Mutant("cluster/toy.py", function + 1, "", "", "", function)


def test_tests_that_call_the_function_are_chosen_while_there_is_time() -> None:
    tests = [
        Test(f"tests/{folder}/test_toy.py::test_{number}", seconds, frozenset(reached))
        for number, (folder, seconds, reached) in enumerate(
            [
                ("cluster", 0.1, ["cluster/toy.py:5"]),
                ("report", 0.2, ["cluster/toy.py:5"]),
                ("cluster", 0.3, ["cluster/toy.py:9"]),
                ("cluster", SECONDS - 1, ["cluster/toy.py:5", "cluster/toy.py:9"]),
                ("cluster", SECONDS, ["cluster/toy.py:5", "cluster/toy.py:20"]),
            ]
        )
    ]
    assert choose(mutant(5), tests) == [tests[0], tests[3]]
    assert choose(mutant(20), tests) == [tests[4]]
    assert choose(mutant(0), tests) == [tests[0], tests[2], tests[3]]
