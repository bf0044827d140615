# SPDX-License-Identifier: GPL-2.0-or-later
"""Which package may import which, and what imports no Scapy.

Imports are read from the source, including those for type annotations and those inside functions.
"""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path
from typing import TypeGuard

import pytest

from scapy_chitchat.cli import COMMANDS, COMMANDS_PACKAGE
from scapy_chitchat.cli.commands import fuzz, wireshark
from tests.support import ROOT

PACKAGE = ROOT / "scapy_chitchat"

DIRECTLY_BELOW = {
    "util": set(),
    "net": {"util"},
    "wire": {"net"},
    "records": {"wire"},
    "capture": {"records"},
    "integration": {"capture"},
    "wireshark": {"records"},
    "node": {"integration"},
    "replay": {"node"},
    "fuzz": {"replay"},
    "testing": {"fuzz"},
    "sightings": {"capture"},
    "cluster": {"sightings"},
    "diagnosis": {"cluster"},
    "analysis": {"diagnosis"},
    "metrics": {"analysis"},
    "report": {"analysis"},
    "watch": {"analysis"},
    "export": {"analysis"},
    "cli": {"wireshark", "fuzz", "metrics", "report", "watch", "export"},
}
"""The diagram in docs/contributing.md. A package may import these packages, and whatever they may import."""


def below(package: str) -> set[str]:
    return DIRECTLY_BELOW[package].union(*map(below, DIRECTLY_BELOW[package]))


FACADES = {"__init__", "__main__", "deprecated", "layers"}
"""Modules of no package: names that users import. They may import from every package."""

OF_EVERYBODY = {"__version__", "deprecated"}
"""Names of scapy_chitchat itself that every package may import."""

NAMES_OF_USERS = "gives or runs what users write after `from scapy_chitchat import *`, so it takes the very names"
EXPECTED = {
    ("analysis/start_probe.py", "node"): "--probe is the one case in which an analysis sends a message",
    ("cluster/deprecated.py", "node"): "Cluster was the name of Membership, and still makes one",
    ("integration/contrib.py", ""): NAMES_OF_USERS,
}
"""Imports that break the rule, each with its reason; "" is scapy_chitchat itself."""


def imports_in(source: str, package: str) -> Iterator[tuple[str, str]]:
    """The package and the name of each import from scapy_chitchat in the source of a module in ``package``."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names = [(each.name, "") for each in node.names]
        elif isinstance(node, ast.ImportFrom):
            parts = package.split(".")
            base = ".".join(parts[: len(parts) - node.level + 1]) if node.level else ""
            module = ".".join(filter(None, (base, node.module)))
            names = [(module, each.name) for each in node.names]
        else:
            continue
        for module, name in names:
            first, _, rest = module.partition(".")
            if first == "scapy_chitchat":
                yield (rest.partition(".")[0] or name, name)


def upward(path: Path, source: str) -> set[tuple[str, str]]:
    """What a module imports that is not below its package: its path, and the imported package or module."""
    place = path.relative_to(PACKAGE)
    if len(place.parts) == 1:
        return set()
    package = place.parts[0]
    dotted = ".".join(("scapy_chitchat", *place.parts[:-1]))
    allowed = below(package) | {package} | OF_EVERYBODY
    return {(place.as_posix(), target) for target, _ in imports_in(source, dotted) if target not in allowed}


def modules() -> list[Path]:
    return sorted(PACKAGE.rglob("*.py"))


def test_every_package_has_a_place_in_the_layering() -> None:
    assert {path.parent.name for path in PACKAGE.glob("*/__init__.py")} == set(DIRECTLY_BELOW)
    assert {path.stem for path in PACKAGE.glob("*.py")} == FACADES


def test_subfolders_of_a_package_have_no_import_cycle() -> None:
    folders = {name_of(path): path.parent for path in modules()}
    needs: dict[Path, set[Path]] = {folder: set() for folder in folders.values()}
    for path in modules():
        if path.name == "__init__.py":
            continue  # it offers the names of its subfolders
        package = path.relative_to(PACKAGE).parts[0]
        for module in imported_modules(path):
            if module.split(".")[:2] == ["scapy_chitchat", package]:
                needs[path.parent] |= {folders[module]} - {path.parent}
    assert PACKAGE / "cluster" / "nodes" in needs[PACKAGE / "cluster" / "inference"]
    TopologicalSorter(needs).prepare()  # raises CycleError, with the folders


def imported_modules(path: Path) -> Iterator[str]:
    """The modules that a file imports anywhere."""
    for node in ast.walk(ast.parse(path.read_text("utf-8"))):
        if isinstance(node, ast.Import):
            yield from (each.name for each in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module:
            for each in node.names:
                place = ROOT.joinpath(*node.module.split("."), each.name)
                is_module = each.name.islower() and (place.is_dir() or place.with_suffix(".py").exists())
                yield f"{node.module}.{each.name}" if is_module else node.module


def test_each_package_says_which_file_to_read_first() -> None:
    for path in PACKAGE.rglob("__init__.py"):
        text = " ".join(ast.get_docstring(ast.parse(path.read_text("utf-8"))).split())
        assert re.search(r"[Rr]ead .+? first", text), path
        for name in re.findall(r"[\w/]+\.(?:py|lua|c)\b", text):
            assert any((folder / name).exists() for folder in path.parents[:3]), (path, name)


def test_no_package_imports_from_a_higher_layer() -> None:
    found = {each for path in modules() for each in upward(path, path.read_text("utf-8"))}
    assert found == set(EXPECTED)


@pytest.mark.parametrize(
    "line",
    [
        "from scapy_chitchat.cli.common import CommandFailed",
        "import scapy_chitchat.cli.common",
        "from scapy_chitchat import cli",
        "from scapy_chitchat import decode",
        "from ..cli import common",
        "def f():\n    from scapy_chitchat.cli import main",
        "from typing import TYPE_CHECKING\nif TYPE_CHECKING:\n    from scapy_chitchat.cli import main",
    ],
)
def test_upward_import_is_detected_in_any_syntax(line: str) -> None:
    assert upward(PACKAGE / "records" / "codec.py", line)
    assert not upward(PACKAGE / "records" / "codec.py", "from scapy_chitchat.wire import layers\nfrom . import makers")


def name_of(path: Path) -> str:
    """The name under which a module of the package is imported."""
    return ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")


BYTE_LEVEL = ("generated", "records.columns", "records.parts", "wire.items", "HEADER_SIZE", "TYPE_AT", "VERSION_AT")
"""The modules and constants of records/ and wire/ that know where a value is in the bytes."""


def byte_level_imports(source: str) -> set[str]:
    imports = (node for node in ast.walk(ast.parse(source)) if _is_ours(node))
    names = {name for node in imports for each in node.names for name in (node.module, f"{node.module}.{each.name}")}
    return {name for name in names if name.endswith(tuple(f".{each}" for each in BYTE_LEVEL))}


def test_only_records_and_wire_import_byte_offsets() -> None:
    assert byte_level_imports("from scapy_chitchat.records import generated")
    assert byte_level_imports("def f():\n    from scapy_chitchat.wire.headers import TYPE_AT")
    others = [path for path in modules() if path.parent.name not in ("records", "wire")]
    found = {(name_of(path), name) for path in others for name in byte_level_imports(path.read_text("utf-8"))}
    # the generator of the dissectors hands the size to the readers in Lua and C
    assert found == {("scapy_chitchat.wireshark.dissector", "scapy_chitchat.wire.headers.HEADER_SIZE")}


def test_no_parameter_has_a_default_for_the_protocol_version() -> None:
    for path in (*modules(), *(ROOT / "tools" / "codec").glob("*.py")):
        assert not re.search(r"[ (]protocol: int = ", path.read_text("utf-8")), path


def test_modules_have_no_import_cycle_at_load_time() -> None:
    needs = {name_of(path): set(_imported_at_start(path)) - {name_of(path)} for path in modules()}
    while needs:
        free = {name for name, below in needs.items() if not below & set(needs)}
        assert free, f"a circle among {sorted(needs)}"
        needs = {name: below for name, below in needs.items() if name not in free}


def test_no_import_cycle_spans_several_packages() -> None:
    """This also sees imports inside functions and for annotations. The root only hands out the names of others."""
    imports = {name_of(path): set(imported_modules(path)) for path in modules()}
    del imports["scapy_chitchat"]
    assert "scapy_chitchat.wire.layers" in imports["scapy_chitchat.records.parts"], "it is inside a function"
    for name, direct in imports.items():
        outside = {each for each in direct if each.split(".")[:2] != name.split(".")[:2]}
        assert name not in _reached(outside, imports)


@cache
def _top_level(path: Path) -> list[ast.stmt]:
    return ast.parse(path.read_text("utf-8")).body


def _imported_at_start(path: Path) -> Iterator[str]:
    """The modules that a module imports when it is imported itself."""
    for node in _top_level(path):
        if isinstance(node, ast.ImportFrom) and node.module:
            yield node.module
            yield from (f"{node.module}.{each.name}" for each in node.names)
        elif isinstance(node, ast.Import):
            yield from (each.name for each in node.names)


def reached_from(start: str) -> set[str]:
    """The modules that are imported, directly or not, by those whose names begin with ``start``; these as well."""
    imports = {name_of(path): set(_imported_at_start(path)) for path in modules()}
    return _reached({name for name in imports if name.startswith(start)}, imports)


def _reached(found: set[str], imports: dict[str, set[str]]) -> set[str]:
    reached: set[str] = set()
    while found:
        reached |= found
        found = {name for each in found for name in imports.get(each, ())} - reached
    return reached


def test_wireshark_commands_import_no_unix_only_modules() -> None:
    reached = reached_from("scapy_chitchat.cli.commands.wireshark.")
    assert {"subprocess", "scapy_chitchat.wireshark.install"} <= reached
    assert not reached & {"fcntl", "grp", "pty", "pwd", "resource", "termios", "tty"}


def test_scripts_outside_the_package_only_import_modules_that_exist() -> None:
    scripts = [path for folder in ("benchmarks", "examples", "tools") for path in (ROOT / folder).rglob("*.py")]
    named = {node.module for path in scripts for node in ast.walk(ast.parse(path.read_text("utf-8"))) if _is_ours(node)}
    known = {name_of(path) for path in modules()}
    assert "scapy_chitchat.records" in known
    assert not named - known


def may_import(importer: str, module: str) -> bool:
    """The rule outside the package: tests/support comes first, then tools/, then benchmarks/, and then the tests."""
    order = ("tests.support", "tools", "benchmarks", "tests")
    if not module.startswith(order):
        return True
    ours, theirs = (next(filter(name.startswith, order)) for name in (importer, module))
    if theirs == "tests":  # only a helper that lies beside the test
        return ".test_" not in module and module.rpartition(".")[0] == importer.rpartition(".")[0]
    return order.index(theirs) <= order.index(ours)


def test_shared_helpers_are_in_support_and_nobody_imports_a_test() -> None:
    assert not may_import("tests.cli.test_a", "tests.cli.test_b")
    assert not may_import("tests.support.peers", "tools.live")
    paths = (path for folder in ("tests", "tools", "benchmarks") for path in (ROOT / folder).rglob("*.py"))
    imports = {(name_of(path), module) for path in paths for module in imported_modules(path)}
    assert {each for each in imports if not may_import(*each)} == set()


def _is_ours(node: ast.AST) -> TypeGuard[ast.ImportFrom]:
    return isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] == "scapy_chitchat"


SHARED_NAMES = {
    *("NodeDigest", "KeyValueOp", "NodeOp", "SetMaxVersionOp"),  # the protocol's own, of a layer and of its record
    "Tally",  # released in metrics and in replay
}


def test_class_names_are_unique_across_the_package() -> None:
    homes: dict[str, list[str]] = {}
    for path in modules():
        for node in _top_level(path):
            if isinstance(node, ast.ClassDef):
                homes.setdefault(node.name, []).append(name_of(path))
    assert {name: found for name, found in homes.items() if len(found) > 1 and name not in SHARED_NAMES} == {}


def test_no_module_imports_a_command_module_at_load_time() -> None:
    commands = {f"{COMMANDS_PACKAGE}.{name}" for name in COMMANDS}
    commands -= {fuzz.__name__, wireshark.__name__}  # packages, of which the shared modules are imported
    commands |= {f"{package.__name__}.{name}" for package in (fuzz, wireshark) for name in package.GROUP.commands}
    assert commands <= {name_of(path) for path in modules()}
    assert not commands & {name for path in modules() for name in _imported_at_start(path)}


def test_fuzz_strategy_modules_keep_their_released_import_paths() -> None:
    names = ("keys", "liar", "lives", "malformed", "structured", "traps", "variation")
    script = "; ".join(f"import scapy_chitchat.fuzz.{name}" for name in names)
    assert subprocess.run([sys.executable, "-c", script], check=False).returncode == 0


def test_net_and_util_import_no_scapy() -> None:
    names = [name_of(path) for path in modules() if path.parent.name in ("net", "util")]
    assert len(names) >= 5
    assert not _scapy_after(", ".join(names))
    assert _scapy_after("scapy_chitchat.wire.layers"), "the test sees Scapy where it is"


def test_starting_a_command_imports_no_scapy() -> None:
    assert not _scapy_after("scapy_chitchat.cli.application")
    assert not _scapy_after("scapy_chitchat.cli.options.shared")
    assert not _scapy_after("scapy_chitchat.cli.commands.read")


def test_record_based_api_imports_no_scapy() -> None:
    names = "read_messages, decode, findings, KeyValueOpRecord, probe, replay_captures, analyze_captures"
    assert not _scapy_after(f"sys; from scapy_chitchat import {names}")


def test_reading_messages_imports_no_scapy_protocols() -> None:
    assert not _scapy_after("scapy_chitchat.cli.printing.message_output", "scapy.layers.inet")
    assert _scapy_after("scapy_chitchat.layers", "scapy.layers.inet"), "the test sees them where they are"


def _scapy_after(module: str, part: str = "scapy") -> bool:
    """Whether Scapy, or a part of it, is there once a module has been imported, in a process of its own."""
    script = f"import sys, {module}; print({part!r} in sys.modules)"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    return done.stdout == "True\n"
