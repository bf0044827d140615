# SPDX-License-Identifier: GPL-2.0-or-later
"""An ``if`` is written as an ``if``, not as a multiplication by a truth value.

The search reads the syntax only, so it does not see a truth value behind a name.
"""

from __future__ import annotations

import ast

import pytest

from tests.support import ROOT

PREDICATES = {"bool", "any", "all", "isinstance", "startswith", "endswith"}


def is_truth_value(node: ast.expr) -> bool:
    if isinstance(node, ast.UnaryOp):
        return isinstance(node.op, ast.Not)
    if isinstance(node, ast.BoolOp):
        return any(is_truth_value(value) for value in node.values)
    if isinstance(node, ast.Call):
        return ast.unparse(node.func).split(".")[-1] in PREDICATES
    return isinstance(node, ast.Compare)


def lines_with_the_pattern(source: str) -> list[int]:
    lines = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Mult):
            operands = [node.left, node.right]
        elif isinstance(node, ast.AugAssign) and isinstance(node.op, ast.Mult):
            operands = [node.value]
        else:
            continue
        if any(is_truth_value(operand) for operand in operands):
            lines.append(node.lineno)
    return lines


@pytest.mark.parametrize(
    "sample", ["[x] * bool(y)", "(n != 1) * 's'", "text *= not quiet", "3 * (a and b.endswith(c))"]
)
def test_the_search_sees_the_pattern(sample: str) -> None:
    assert lines_with_the_pattern(sample) == [1]


def test_the_search_accepts_other_multiplications() -> None:
    assert not lines_with_the_pattern("' ' * width; -2 * (interval or 1); [0] * len(types)")


@pytest.mark.parametrize("folder", ["scapy_chitchat", "tools/codec"])
def test_nothing_is_multiplied_by_a_truth_value(folder: str) -> None:
    paths = sorted((ROOT / folder).rglob("*.py"))
    assert paths
    places = [f"{path}:{line}" for path in paths for line in lines_with_the_pattern(path.read_text(encoding="utf-8"))]
    assert not places
