# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds docstrings and type annotations for the API reference by parsing the source, as Python discards some."""

import ast
import inspect
from functools import cache
from itertools import zip_longest
from textwrap import dedent
from typing import Any, NamedTuple


class Definition(NamedTuple):
    """The type annotation and docstring of an attribute, constant or function. A function's type is its return type."""

    type: str
    text: str


def member_definition(cls: type, name: str) -> Definition:
    """Return the definition of a field, property or method. Raises AttributeError if the class has none."""
    for base in cls.__mro__:
        if base.__module__.startswith("scapy_chitchat") and name in definitions(base):
            return definitions(base)[name]
    raise AttributeError(f"{cls.__name__} has no member {name}: see tools/reference/public_names.py")


@cache
def definitions(owner: Any) -> dict[str, Definition]:
    """Return the definitions in a class or module by name, including the attributes that ``__init__`` sets."""
    body = ast.parse(dedent(inspect.getsource(owner))).body
    return _defined_in(body if inspect.ismodule(owner) else body[0].body)


def _defined_in(body: list[ast.stmt], prefix: str = "") -> dict[str, Definition]:
    """Return the definitions in a list of statements. Assignments only count if their target starts with ``prefix``."""
    by_name: dict[str, Definition] = {}
    for node, next_node in zip_longest(body, body[1:]):
        if isinstance(node, ast.FunctionDef) and node.name == "__init__":
            by_name = _defined_in(node.body, "self.") | by_name
        elif isinstance(node, ast.FunctionDef):
            by_name.setdefault(node.name, Definition(ast.unparse(node.returns), ast.get_docstring(node) or ""))
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            is_typed = isinstance(node, ast.AnnAssign)
            name = ast.unparse(node.target if is_typed else node.targets[0])
            has_docstring = isinstance(next_node, ast.Expr) and isinstance(next_node.value, ast.Constant)
            text = inspect.cleandoc(next_node.value.value) if has_docstring else ""
            if name.startswith(prefix):
                by_name[name.removeprefix(prefix)] = Definition(ast.unparse(node.annotation) if is_typed else "", text)
    return by_name
