# SPDX-License-Identifier: GPL-2.0-or-later
"""Parses the project's source files for the tests that check its structure. Each file is only parsed once."""

import ast
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

from tests.support import ROOT

PACKAGE = ROOT / "scapy_chitchat"


class Import(NamedTuple):
    """One imported name. Relative imports are made absolute."""

    module: str
    name: str
    """The ``b`` in ``from a import b``. It is empty for ``import a``."""
    is_top_level: bool
    """False for a lazy import, and for one inside a function or any other block."""

    @property
    def full_name(self) -> str:
        return f"{self.module}.{self.name}" if self.name else self.module


class SourceFile(NamedTuple):
    path: Path
    name: str
    """The name under which it is imported."""
    imports: list[Import]
    outline: ast.Module
    """The syntax tree without the bodies of functions and classes, which would take a lot of memory to keep."""


@cache
def source_files(folder: Path = PACKAGE) -> list[SourceFile]:
    """Return all the Python files in a folder and its subfolders."""
    return [parse_source(path, path.read_text("utf-8")) for path in sorted(folder.rglob("*.py"))]


def parse_source(path: Path, text: str) -> SourceFile:
    """Parse some text as if it were the file at ``path``."""
    parts = path.relative_to(ROOT).with_suffix("").parts
    tree = ast.parse(text)
    imports = list(_imports_in(tree.body, package=parts[:-1], is_top_level=True))
    for statement in tree.body:
        if isinstance(statement, ast.FunctionDef | ast.ClassDef):
            statement.body = []
    return SourceFile(path, ".".join(parts).removesuffix(".__init__"), imports, tree)


def _imports_in(statements: Iterable[ast.AST], package: tuple[str, ...], is_top_level: bool) -> Iterator[Import]:
    for statement in statements:
        if isinstance(statement, ast.Import):
            yield from (Import(alias.name, "", is_top_level and not statement.is_lazy) for alias in statement.names)
        elif isinstance(statement, ast.ImportFrom):
            base = package[: len(package) + 1 - statement.level] if statement.level else ()
            module = ".".join((*base, statement.module) if statement.module else base)
            yield from (Import(module, alias.name, is_top_level and not statement.is_lazy) for alias in statement.names)
        else:  # Unlike ast.walk, this skips expressions. They are most of the tree, and can't contain an import.
            for block in ("body", "orelse", "handlers", "finalbody", "cases"):
                yield from _imports_in(getattr(statement, block, ()), package, is_top_level=False)


def definitions(body: Iterable[ast.stmt]) -> Iterator[tuple[str, ast.stmt]]:
    """Yield the name and the syntax tree of each function, method and module-level variable."""
    for node in body:
        if isinstance(node, ast.ClassDef):
            yield from definitions(method for method in node.body if isinstance(method, ast.FunctionDef))
        elif isinstance(node, ast.FunctionDef):
            yield node.name, node
        elif isinstance(node, ast.Assign):
            yield ast.unparse(node.targets[0]), node
        elif isinstance(node, ast.AnnAssign):
            yield ast.unparse(node.target), node
