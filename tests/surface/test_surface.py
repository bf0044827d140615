# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that nothing in released.json has been removed or changed incompatibly, and tests the tools that check it.

The *surface* is a dict with an entry for everything that users can rely on, such as an option or a parameter. The
entry's value describes what must stay the same about it.
"""

import pkgutil

import pytest

import scapy_chitchat
from tools.freeze import freeze
from tools.surface.collect import current_surface, promised
from tools.surface.declared import NAMES
from tools.surface.python_names import imported_by_pages, python_names
from tools.surface.released import add, broken, can_check, load


@pytest.fixture(scope="module")
def released():
    return {entry: value for entry, value in load().items() if can_check(entry)}


@pytest.fixture(scope="module")
def current():
    return current_surface()


def test_every_released_name_still_exists_unchanged(released, current):
    assert list(broken(released, current)) == []


def test_every_name_in_all_or_imported_by_the_manual_is_declared():
    declared_objects = [name.thing for name in NAMES if can_check(name.entry)]
    public_names = {f"scapy_chitchat.{name}" for name in scapy_chitchat.__all__} | imported_by_pages()
    public_names = {name for name in public_names if can_check(f"python {name}")}
    advice = "add these to tools/surface/declared.py, and run python -m tools.regenerate"
    assert {name for name in public_names if pkgutil.resolve_name(name) not in declared_objects} == set(), advice
    declared_entries = {name.entry for name in NAMES}
    assert {name for name in public_names if f"python {name}" not in declared_entries | load().keys()} == set(), advice


# --- freezing ---


@pytest.fixture
def frozen_after(tmp_path, monkeypatch):
    """A function that runs tools.freeze with these released and current entries. It returns the exit code and file."""
    monkeypatch.setattr("tools.surface.released.FILE", tmp_path / "released.json")

    def run(released, current):
        add({}, released)
        monkeypatch.setattr("tools.freeze.surface", lambda _released: current)
        return freeze(), load()

    return run


@pytest.mark.long
def test_freeze_adds_a_new_option_and_keeps_the_released_ones(frozen_after):
    current = {"command read -a": "flag", "command read -b": "flag"}
    assert frozen_after({"command read -a": "flag"}, current) == (0, current)


def test_freeze_exits_1_and_writes_nothing_if_a_released_option_is_gone(frozen_after):
    released = {"command read -a": "flag"}
    assert frozen_after(released, {"command read -b": "flag"}) == (1, released)


# --- what the surface contains ---


def test_released_surface_records_constructor_parameters(released):
    """That is how we notice a renamed argument, or fields in a different order."""
    assert released["python scapy_chitchat.fuzz.Strategy different"] == "by name, default None"
    assert released["python read_messages() datagram"] == "argument 1, required"
    assert released["python scapy_chitchat.cluster.ReplicaState presumed"] == "argument 12, required"


def test_surface_lists_our_methods_of_a_layer_but_not_scapys(current):
    assert current["python scapy_chitchat.KeyValueOp.pack"] == "method"
    assert current["python scapy_chitchat.KeyValueOp.pack key"] == "by name, required"
    assert "python scapy_chitchat.KeyValueOp.show" not in current


def test_surface_lists_the_types_of_results(current):
    assert current["python Cluster.reach().living ->"] == "Sequence[ChitchatId]"
    assert current["python scapy_chitchat.capture.Datagram.cut ->"] == "int"
    assert current["python scapy_chitchat.probe ->"] == "Answer"


@pytest.mark.long
def test_undeclared_new_method_is_not_promised(monkeypatch):
    monkeypatch.setattr(scapy_chitchat.Cluster, "new_helper", lambda self: None, raising=False)
    names = dict(python_names(["scapy_chitchat.Cluster"]))
    assert "python scapy_chitchat.Cluster.new_helper" in names

    promised_names = promised(names)
    assert "python scapy_chitchat.Cluster.new_helper" not in promised_names
    assert "python scapy_chitchat.Cluster.at time" in promised_names


# --- comparing two surfaces ---


@pytest.mark.parametrize(
    ("before", "after", "complaint"),
    [
        pytest.param({"read -a": "flag"}, {"read -b": "flag"}, "read -a: removed or renamed", id="renamed"),
        pytest.param({"size": "uint64"}, {"size": "string"}, "size: was 'uint64', is 'string'", id="different type"),
        pytest.param(
            {"f x": "argument 1, required"},
            {"f x": "argument 2, required"},
            "f x: was 'argument 1, required', is",
            id="moved parameter",
        ),
        pytest.param(
            {"f x": "argument 1, default 5"},
            {"f x": "argument 1, required"},
            "f x: was 'argument 1, default 5', is",
            id="removed default",
        ),
        pytest.param(
            {"f": "function"},
            {"f": "function", "f x": "by name, required"},
            "f x: new, but required",
            id="new required parameter",
        ),
        pytest.param(
            {"Point.x": "item 0"},
            {"Point.x": "item 0", "Point.y": "item 1"},
            "Point.y: new, but programs unpack the tuple",
            id="longer tuple",
        ),
    ],
)
def test_broken_reports_an_incompatible_change(before, after, complaint):
    (line,) = broken(before, after)
    assert line.startswith(complaint)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        pytest.param(
            {"f": "function"}, {"f": "function", "f x": "by name, default 'a, b'"}, id="new optional parameter"
        ),
        pytest.param({}, {"f": "function", "f x": "required"}, id="new function"),
        pytest.param({"f x": "argument 1, required"}, {"f x": "argument 1, default 'a, b'"}, id="new default"),
        pytest.param({"read <1>": "required, one"}, {"read <1>": "default None, one"}, id="argument becomes optional"),
        pytest.param({"json read key": ""}, {"json read key": "text"}, id="type was unknown"),
        pytest.param(
            {"Point.x": "item 0"}, {"Point.x": "item 0", "Point.y": "attribute"}, id="new attribute of a tuple"
        ),
        pytest.param({"Point.x": "item 0"}, {"Point.x": "item 0", "Size.x": "item 0"}, id="new tuple"),
    ],
)
def test_broken_accepts_a_compatible_change(before, after):
    assert list(broken(before, after)) == []
