# SPDX-License-Identifier: GPL-2.0-or-later
"""What was released keeps working: the present surface has every released entry."""

from __future__ import annotations

import pkgutil

import pytest

import scapy_chitchat
from tools.surface.collect import promised, surface
from tools.surface.declared import NAMES
from tools.surface.python_names import imported_by_pages, python_names
from tools.surface.released import broken, load


def test_every_released_name_still_exists_unchanged() -> None:
    released = load()
    lines = list(broken(released, surface(released)))
    assert not lines, "\n".join(lines)


@pytest.mark.parametrize(
    ("before", "now", "line"),
    [
        ({"a x": "flag"}, {"a y": "flag"}, "a x: removed or renamed"),
        ({"a x": "uint64"}, {"a x": "string"}, "a x: was 'uint64', is 'string'"),
        ({"a x": "argument 1, required"}, {"a x": "argument 2, required"}, "a x: was 'argument 1, required', is"),
        ({"a x": "argument 1, default 5"}, {"a x": "argument 1, required"}, "a x: was 'argument 1, default 5', is"),
        ({"a": "function"}, {"a": "function", "a x": "by name, required"}, "a x: new, but required"),
        ({"a.x": "item 0"}, {"a.x": "item 0", "a.y": "item 1"}, "a.y: new, but programs unpack the tuple"),
    ],
)
def test_broken_reports_an_incompatible_change(before: dict[str, str], now: dict[str, str], line: str) -> None:
    (found,) = broken(before, now)
    assert found.startswith(line)


@pytest.mark.parametrize(
    ("before", "now"),
    [
        (
            {"a": "function"},
            {"a": "function", "a x": "by name, default 'one, two'", "b": "function", "b x": "required"},
        ),
        ({"a x": "argument 1, required"}, {"a x": "argument 1, default 'one, two'"}),
        ({"a <1>": "required, one"}, {"a <1>": "default None, one"}),
        ({"json a x": ""}, {"json a x": "text"}),
        ({"a.x": "item 0"}, {"a.x": "item 0", "a.y": "attribute", "b.x": "item 0"}),
    ],
)
def test_broken_accepts_a_compatible_change(before: dict[str, str], now: dict[str, str]) -> None:
    assert list(broken(before, now)) == []


def test_released_surface_records_constructor_parameters() -> None:
    """So the first test sees a renamed argument, a signature that cannot be read, and fields in another order."""
    released = load()
    assert released["python scapy_chitchat.fuzz.Strategy different"] == "by name, default None"
    assert released["python read_messages() datagram"] == "argument 1, required"
    assert released["python scapy_chitchat.cluster.ReplicaState presumed"] == "argument 12, required"


def test_python_names_lists_our_methods_of_a_layer_but_not_scapys() -> None:
    names = dict(python_names(["scapy_chitchat.KeyValueOp"]))
    assert names["python scapy_chitchat.KeyValueOp.pack"] == "method"
    assert names["python scapy_chitchat.KeyValueOp.pack key"] == "by name, required"
    assert "python scapy_chitchat.KeyValueOp.show" not in names, "that is Scapy's promise"


def test_every_name_in_all_or_imported_by_the_manual_is_declared() -> None:
    declared = [each.thing for each in NAMES]
    for name in (*(f"scapy_chitchat.{name}" for name in scapy_chitchat.__all__), *imported_by_pages()):
        assert pkgutil.resolve_name(name) in declared, name
        assert f"python {name}" in load(), "add it to surface/declared.py, and regenerate"


def test_undeclared_new_method_is_not_promised(monkeypatch) -> None:
    monkeypatch.setattr(scapy_chitchat.Cluster, "helper", lambda self: None, raising=False)
    now = dict(python_names(["scapy_chitchat.Cluster"]))
    assert "python scapy_chitchat.Cluster.helper" in now.keys() - promised(now).keys()
    assert "python scapy_chitchat.Cluster.at time" in promised(now)


def test_python_names_lists_the_types_of_results() -> None:
    now = dict(python_names([]))
    assert now["python Cluster.reach().living ->"] == "Sequence[ChitchatId]"
    assert now["python scapy_chitchat.capture.Datagram.cut ->"] == "int"
    assert now["python scapy_chitchat.probe ->"] == "Answer"
