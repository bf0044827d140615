# SPDX-License-Identifier: GPL-2.0-or-later
"""The comparison with an earlier commit sees each kind of difference, and runs nothing twice."""

import pytest

from tests.support import PCAPS
from tools.compare import Run, compare, runs

RUN = Run("read FILE", PCAPS / "guide.pcapng.gz")


def product(folder, source):
    package = folder / "scapy_chitchat"
    package.mkdir(parents=True, exist_ok=True)
    (package / "__init__.py").touch()
    (package / "__main__.py").write_text(f"import pathlib, sys\n{source}")
    return folder


@pytest.mark.parametrize(
    ("source", "shown"),
    [
        ("print('same\\n' * 5000, {})", "+ 2"),
        ("print({}, file=sys.stderr)", "+2"),
        ("sys.exit({})", "+exit code 2"),
        ("pathlib.Path('out').write_text('{}')", "+out has"),
    ],
)
def test_compare_reports_a_difference_in_output_exit_code_or_files(tmp_path, capsys, source, shown):
    old, same, new = (product(tmp_path / name, source.format(n)) for name, n in (("a", 1), ("b", 1), ("c", 2)))
    assert not compare(old, same, [RUN], lines=3, jobs=1)
    assert compare(old, new, [RUN], lines=3, jobs=1) == {"read FILE": 1}
    assert shown in capsys.readouterr().out


def test_compare_runs_the_same_version_only_once(tmp_path):
    folder = product(tmp_path, "import uuid; print(uuid.uuid4())")
    assert not compare(folder, folder, [RUN], lines=3, jobs=1)


def test_runs_skips_files_that_are_not_captures():
    assert [run.capture for run in runs(["read FILE"], [PCAPS])] == sorted(PCAPS.resolve().glob("*.pcap*"))
