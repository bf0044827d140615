# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests tools/compare.py, which runs the same commands in two versions of the project and reports any differences."""

import pytest

from tests.support import PCAPS
from tools.compare import Run, compare, runs

COMMAND = "read FILE"


def fake_version(folder, program):
    """Create a stand-in for the project, whose command line just runs this program."""
    package = folder / "scapy_chitchat"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "__main__.py").write_text(f"import pathlib, sys, uuid\n{program}")
    return folder


def count_differences(old, new):
    return compare(old, new, [Run(COMMAND, PCAPS / "guide.pcapng.gz")], lines=3, jobs=1)


@pytest.mark.parametrize(
    ("template", "expected_in_diff"),
    [
        pytest.param("print('same\\n' * 5000, {number})", "+ 2", id="end of a long stdout"),
        pytest.param("print({number}, file=sys.stderr)", "+2", id="stderr"),
        pytest.param("sys.exit({number})", "+exit code 2", id="exit code"),
        pytest.param("pathlib.Path('out').write_text('{number}')", "+out has", id="written file"),
    ],
)
def test_compare_reports_a_difference_in_output_exit_code_or_files(tmp_path, capsys, template, expected_in_diff):
    old = fake_version(tmp_path / "old", template.format(number=1))
    unchanged = fake_version(tmp_path / "unchanged", template.format(number=1))
    changed = fake_version(tmp_path / "changed", template.format(number=2))
    assert count_differences(old, unchanged) == {}
    assert count_differences(old, changed) == {COMMAND: 1}
    assert expected_in_diff in capsys.readouterr().out


def test_compare_ignores_a_development_version_number(tmp_path):
    old = fake_version(tmp_path / "old", "print('scapy-chitchat 1.0.0')")
    new = fake_version(tmp_path / "new", "print('scapy-chitchat 1.1.0.dev0')")
    assert count_differences(old, new) == {}


def test_compare_runs_the_same_version_only_once(tmp_path):
    prints_random_output = fake_version(tmp_path, "print(uuid.uuid4())")
    assert count_differences(prints_random_output, prints_random_output) == {}


def test_runs_skips_files_that_are_not_captures():
    """The folder also contains a README and a JSON log."""
    assert [run.capture for run in runs([COMMAND], [PCAPS])] == sorted(PCAPS.resolve().glob("*.pcap*"))
