# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the conventions for names and docstrings in the package that ruff can't check."""

import ast
import re
from collections import defaultdict
from itertools import zip_longest

from tests.support import ROOT
from tests.support.sources import PACKAGE, source_files

CLASS_NAMES_USED_TWICE = {
    # Each of these is both a Scapy layer and a record.
    "NodeDigest",
    "KeyValueOp",
    "NodeOp",
    "SetMaxVersionOp",
    # This was released in both metrics and replay.
    "Tally",
}


def package_docstrings():
    """Return the docstring of each __init__.py on a single line, by path."""
    files = [file for file in source_files() if file.path.name == "__init__.py"]
    return {file.path: " ".join(ast.get_docstring(file.outline).split()) for file in files}


def test_each_package_says_which_file_to_read_first():
    assert [path for path, text in package_docstrings().items() if not re.search(r"[Rr]ead .+? first", text)] == []


def test_files_mentioned_in_package_docstrings_exist():
    missing = [
        (path, name)
        for path, text in package_docstrings().items()
        for name in re.findall(r"[\w/]+\.(?:py|lua|c)\b", text)
        if not any((folder / name).exists() for folder in path.parents[:3])
    ]
    assert missing == []


def test_class_names_are_unique_across_the_package():
    modules_by_class = defaultdict(list)
    for file in source_files():
        for statement in file.outline.body:
            if isinstance(statement, ast.ClassDef) and statement.name not in CLASS_NAMES_USED_TWICE:
                modules_by_class[statement.name].append(file.name)
    assert {name: modules for name, modules in modules_by_class.items() if len(modules) > 1} == {}


def test_no_parameter_has_a_default_for_the_protocol_version():
    """With a default, a caller that forgets to pass the version would silently read V1 as V0."""
    paths = [*PACKAGE.rglob("*.py"), *(ROOT / "tools" / "codec").glob("*.py")]
    assert [path for path in paths if re.search(r"[ (]protocol: int = ", path.read_text("utf-8"))] == []


def undocumented_constants(module):
    """Yield the public constants that aren't followed by a docstring.

    One-letter type variables don't need one, and nor do the declarations of commands.
    """
    for statement, following in zip_longest(module.body, module.body[1:]):
        match statement:
            case ast.Assign([ast.Name("COMMAND" | "GROUP")], ast.Call(ast.Name("Command" | "Group"))):
                continue
            case ast.Assign([ast.Name(name), *_]) | ast.AnnAssign(ast.Name(name)):
                has_docstring = isinstance(following, ast.Expr) and isinstance(following.value, ast.Constant)
                if re.fullmatch(r"[A-Z][A-Z0-9_]+", name) and not has_docstring:
                    yield name


def test_public_constants_have_docstrings():
    files = [file for file in source_files() if file.path.parent != PACKAGE]
    assert [f"{file.name}.{name}" for file in files for name in undocumented_constants(file.outline)] == []


def test_docstring_check_detects_an_undocumented_constant():
    source = """
DOCUMENTED = 1
"A docstring."
PLAIN = 2
_PRIVATE = 3
ANNOTATED: int = 4
"""
    assert list(undocumented_constants(ast.parse(source))) == ["PLAIN", "ANNOTATED"]
