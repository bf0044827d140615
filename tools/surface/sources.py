# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads from the source what Python does not keep: the docstrings of attributes, and types as they are written."""

from __future__ import annotations

import ast
import inspect
from functools import cache
from itertools import zip_longest
from textwrap import dedent
from typing import Any, NamedTuple


class Definition(NamedTuple):
    """The type and the docstring of an attribute or constant. Of a function, the type is that of its result."""

    type: str
    text: str


def member(of: type, name: str) -> Definition:
    """Return the definition of a field, property or method. Raises AttributeError if the class has none."""
    for base in of.__mro__:
        if base.__module__.startswith("scapy_chitchat") and name in definitions(base):
            return definitions(base)[name]
    raise AttributeError(f"{of.__name__} has no member {name}: see tools/surface/declared.py")


@cache
def definitions(owner: Any) -> dict[str, Definition]:
    """Return what a class or module defines, including the attributes that ``__init__`` sets."""
    body = ast.parse(dedent(inspect.getsource(owner))).body
    return _defined_in(body if inspect.ismodule(owner) else body[0].body)


def _defined_in(body: list[ast.stmt], prefix: str = "") -> dict[str, Definition]:
    found: dict[str, Definition] = {}
    for node, following in zip_longest(body, body[1:]):
        if isinstance(node, ast.FunctionDef) and node.name == "__init__":
            found = _defined_in(node.body, "self.") | found
        elif isinstance(node, ast.FunctionDef):
            found.setdefault(node.name, Definition(ast.unparse(node.returns), ast.get_docstring(node) or ""))
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            is_typed = isinstance(node, ast.AnnAssign)
            name = ast.unparse(node.target if is_typed else node.targets[0])
            has_text = isinstance(following, ast.Expr) and isinstance(following.value, ast.Constant)
            text = inspect.cleandoc(following.value.value) if has_text else ""
            if name.startswith(prefix):
                found[name.removeprefix(prefix)] = Definition(ast.unparse(node.annotation) if is_typed else "", text)
    return found
