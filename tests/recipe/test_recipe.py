# SPDX-License-Identifier: GPL-2.0-or-later
"""The recipes of docs/contributing.md work as the page prints them, on a copy of the project."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.sections import delta_of
from tests.support import ROOT
from tests.support.tools import want

pytestmark = pytest.mark.long

FOLDER = Path(__file__).parent
COPIED = (
    "scapy_chitchat",
    "tests",
    "tools",
    "dashboards",
    "docs",
    "examples",
    "lua",
    "pcaps",
    "README.md",
    "pyproject.toml",
)


def hunks(recipe: str) -> Iterator[tuple[str, str, str]]:
    """Of each change of a recipe: the file, the lines before, and the lines after."""
    for file in recipe.split("--- ")[1:]:
        path, *changes = re.split(r"^@@.*\n", file, flags=re.MULTILINE)
        for change in changes:
            lines = change.splitlines(keepends=True)
            before, after = ("".join(line[1:] for line in lines if line[0] != sign) for sign in "+-")
            yield path.strip(), before, after


def apply_recipe(folder: Path, recipe: str) -> set[str]:
    """Change a copy of the project as a recipe says; gives the files."""
    changed = set()
    for path, before, after in hunks(recipe):
        file = folder / path
        text = file.read_text(encoding="utf-8")
        assert text.count(before) == 1, f"{path} does not have these lines once:\n{before}"
        file.write_text(text.replace(before, after), encoding="utf-8")
        changed.add(path)
    return changed


def run(folder: Path, *arguments: str, codes: tuple[int, ...] = (0,)) -> str:
    """Run Python in the copy, and return what it prints. It has to end with one of these exit codes."""
    ran = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(folder)},
        capture_output=True,
        text=True,
    )
    assert ran.returncode in codes, ran.stdout + ran.stderr
    return ran.stdout


def copy_of(folder: Path, *names: str) -> Path:
    """A copy of parts of the project."""
    for name in names:
        if (ROOT / name).is_dir():
            shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__", "target"))
        else:
            shutil.copy(ROOT / name, folder)
    return folder


CLI = "import sys; from scapy_chitchat.cli import main; sys.exit(main())"

ADD_TERMS = """
from scapy_chitchat import Chitchat, ChitchatSyn, decode
from scapy_chitchat.replay.rewrite import Rewriter, Rewriting

def changed(number, data):
    packet = Chitchat(data)
    if ChitchatSyn in packet:
        packet.version, packet.term = 2, 7
        assert decode(bytes(packet) + b"x").term == 7
        renamed = Rewriter(Rewriting(cluster_id="other")).bytes_of(decode(packet), bytes(packet))
        assert (Chitchat(renamed).cluster_id, Chitchat(renamed).term) == ("other", 7)
    return [bytes(packet)]
"""

ADD_LEAVES = """
from scapy_chitchat import Chitchat, decode
from scapy_chitchat.wire.layers import ChitchatLeave

def changed(number, data):
    leave = bytes(Chitchat() / ChitchatLeave(node_id="node-1"))
    assert decode(leave).node_id == "node-1"
    return [data] if number % 10 else [data, leave]
"""

ADD_FORGETS = """
from msgspec import structs
from scapy_chitchat import Chitchat, decode, encode
from scapy_chitchat.records.classes import ForgetOp

def changed(number, data):
    message = decode(data)
    if getattr(message, "delta", ()):
        data = encode(structs.replace(message, delta=(*message.delta, ForgetOp("old"))))
        assert decode(data).delta[-1].key == Chitchat(data).delta[-1].key == "old"
    return [data]
"""

WRITE_CAPTURE = """
import sys
from scapy.layers.inet import IP, UDP
from scapy.utils import rdpcap, wrpcap

frames = []
for number, frame in enumerate(rdpcap(sys.argv[1])):
    for data in changed(number, bytes(frame[UDP].payload)):
        ends = frame[IP].src, frame[IP].dst
        new = frame.copy()
        new[IP].remove_payload()
        new[IP] /= UDP(sport=frame[UDP].sport, dport=frame[UDP].dport) / data
        del new[IP].len, new[IP].chksum
        new.time = frame.time
        frames.append(new)
wrpcap("new.pcap", frames)
"""


SHOW = """
from pathlib import Path
from tests.support.tsharks import DISSECTORS

for found in DISSECTORS:
    tshark = found.values[0]
    if tshark:
        print("shown", bool(tshark.run(Path("new.pcap"), "-Y", WANTED).strip()))
"""

NEW = {
    "field": (ADD_TERMS, "term", "chitchat.term == 7"),
    "message-type": (ADD_LEAVES, "Leave", 'chitchat.type == "Leave"'),
    "operation": (ADD_FORGETS, "Forget", 'chitchat.forget_op.key == "old"'),
}
"""By recipe: what writes messages with the new thing, its name, and a filter in Wireshark."""


@pytest.fixture(params=[pytest.param(name, marks=[] if name == "field" else [pytest.mark.long]) for name in NEW])
def changed(request: pytest.FixtureRequest, tmp_path: Path) -> tuple[Path, str]:
    """A copy of the project to which a recipe was applied, with ``new.pcap`` in it; and the recipe."""
    recipe: str = request.param
    copy = copy_of(tmp_path, *COPIED)
    assert len(apply_recipe(copy, (Path(__file__).parent / f"{recipe}.diff").read_text(encoding="utf-8"))) <= 7
    run(copy, "-c", NEW[recipe][0] + WRITE_CAPTURE, "pcaps/v0-three-nodes.pcap")
    return copy, recipe


def test_every_command_goes_on_with_something_new(changed: tuple[Path, str]) -> None:
    copy, recipe = changed
    name = f'"{NEW[recipe][1]}"'
    assert name in run(copy, "-c", CLI, "read", "--json", "new.pcap")
    for command in (["diagnose"], ["timeline", "--json"], ["state", "--json"]):
        before, now = (run(copy, "-c", CLI, *command, each) for each in ("pcaps/v0-three-nodes.pcap", "new.pcap"))
        numbers = r'("frame"|"messages"):\d+|[0-9]+ messages'
        assert re.sub(numbers, "", now) == re.sub(numbers, "", before)
    run(copy, "-c", CLI, "report", "new.pcap", "-o", "report.html")
    run(copy, "-c", CLI, "export", "--jsonl", "new.pcap", "-o", "tables")
    name = '"version":2' if recipe == "field" else name  # the tables have no column for the new field
    assert any(name in each.read_text(encoding="utf-8") for each in (copy / "tables").rglob("*.jsonl"))
    run(copy, "-c", CLI, "fuzz", "generate", "--strategy", "mutation", "--capture", "new.pcap", "-n", "99", "--json")


def test_something_new_is_written_again_and_refused_if_it_is_cut(changed: tuple[Path, str]) -> None:
    copy, _ = changed
    run(copy, "-m", "pytest", "-q", "tests/wire/test_cuts.py")


def test_both_dissectors_show_something_new(changed: tuple[Path, str]) -> None:
    copy, recipe = changed
    run(copy, "-m", "tools.regenerate")
    shown = run(copy, "-c", f"WANTED = {NEW[recipe][2]!r}\n{SHOW}")
    assert "shown True" in shown
    assert "shown False" not in shown


REVOKE = """
from msgspec import structs
from scapy_chitchat import Chitchat, decode, encode

def changed(number, data):
    message = decode(data)
    if not getattr(message, "delta", ()):
        return [data]
    deleted = [op for op in message.delta if getattr(op, "status", "") == "Delete"]
    delta = [structs.replace(op, status="Revoked") if op in deleted else op for op in message.delta]
    data = encode(structs.replace(message, delta=delta))
    assert not Chitchat(data).payload.trouble
    return [data]
"""


def test_a_new_status_that_means_deleted_is_treated_so(tmp_path: Path) -> None:
    copy = copy_of(tmp_path, *COPIED)
    apply_recipe(copy, (Path(__file__).parent / "status.diff").read_text(encoding="utf-8"))
    capture = "pcaps/v1-five-nodes.pcap"
    run(copy, "-c", REVOKE + WRITE_CAPTURE, capture)
    assert '"Revoked"' in run(copy, "-c", CLI, "read", "--json", "--status", "Revoked", "new.pcap")
    for command in ("timeline", "state"):
        before, now = (run(copy, "-c", CLI, command, "--json", each) for each in (capture, "new.pcap"))
        assert now == before.replace('"Delete"', '"Revoked"')
    run(copy, "-m", "pytest", "-q", "tests/wire/test_cuts.py")


COUNT_FRAMES = """
from pathlib import Path
from tests.support.tsharks import DISSECTORS

for tshark in filter(None, (found.values[0] for found in DISSECTORS)):
    print(tshark.run(Path("pcaps/story.pcap.gz"), "-2", "-Y", "chitchat.delta_nodes == 1").count("\\n"))
"""


def test_both_dissectors_show_a_computed_field(tmp_path: Path) -> None:
    want("tshark")
    copy = copy_of(tmp_path, *COPIED)
    assert len(apply_recipe(copy, (FOLDER / "computed-field.diff").read_text(encoding="utf-8"))) == 3
    run(copy, "-m", "tools.regenerate")
    deltas = [each.values().get("delta", ()) for each in read_messages(ROOT / "pcaps" / "story.pcap.gz")]
    expected = sum([item["op"] for item in delta].count("Node") == 1 for delta in deltas)
    assert set(run(copy, "-c", COUNT_FRAMES).split()) == {str(expected)} != {"0"}


def test_a_new_problem_is_in_the_diagnosis_the_report_and_the_metrics(tmp_path: Path) -> None:
    copy = copy_of(tmp_path, "scapy_chitchat", "pcaps")
    assert len(apply_recipe(copy, (FOLDER / "problem.diff").read_text(encoding="utf-8"))) == 4
    capture, says = "pcaps/story.pcap.gz", "Others discarded their copies of "
    assert says in run(copy, "-c", CLI, "diagnose", capture, codes=(3,))
    run(copy, "-c", CLI, "report", capture, "-o", "report.html")
    assert says in (copy / "report.html").read_text(encoding="utf-8")
    run(copy, "-c", "from scapy_chitchat.diagnosis import KINDS; assert 'reset' in KINDS")


def package_with(recipe: str, folder: Path) -> Path:
    """A copy of the package to which a recipe was applied."""
    apply_recipe(copy_of(folder, "scapy_chitchat"), (FOLDER / recipe).read_text(encoding="utf-8"))
    return folder


def key_values_in(capture: Path) -> list[tuple[str, str]]:
    deltas = (delta_of(each.message) for each in read_messages(capture))
    return [(op.key, op.value) for delta in deltas for op in delta if isinstance(op, KeyValueOp)]


def test_a_new_strategy_is_listed_and_makes_cases(tmp_path: Path) -> None:
    copy = package_with("strategy.diff", tmp_path)
    assert re.search(r"empty-keys .*Set a key without a name", run(copy, "-c", CLI, "fuzz", "list"))
    run(copy, "-c", CLI, "fuzz", "generate", "--strategy", "empty-keys", "-n", "5", "-w", "cases.pcapng")
    assert {key for key, _ in key_values_in(copy / "cases.pcapng")} == {""}


def test_a_new_rewriting_option_changes_the_messages(tmp_path: Path) -> None:
    copy, capture = package_with("rewriting.diff", tmp_path), ROOT / "pcaps" / "v0-three-nodes.pcap"
    run(copy, "-c", CLI, "replay", "--blank-values", "-w", "new.pcapng", str(capture))
    before = key_values_in(capture)
    assert key_values_in(copy / "new.pcapng") == [(key, "") for key, _ in before] != before


def test_a_new_link_type_is_read_and_in_the_reference(tmp_path: Path) -> None:
    copy = package_with("link-type.diff", copy_of(tmp_path, "tests", "tools"))
    tests = run(copy, "-m", "pytest", "-q", "tests/capture/test_wrapped.py", "-k", "front or every_row")
    assert "4 passed" in tests
    page = run(copy, "-c", "from tools.reference.link_types import page; print(*page())")
    assert "| Broadcom DSA tag in front | 282 |" in page
