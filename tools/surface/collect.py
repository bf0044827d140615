# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects the public surface: one entry for each thing that a user can write down, with what is to stay the same."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from functools import cache
from itertools import chain
from typing import Any, get_args

from typer.main import get_command

from scapy_chitchat.cli.options.fields import columns
from scapy_chitchat.cli.typer_app import application
from scapy_chitchat.cluster.base.events import Kind
from scapy_chitchat.export.arrays import SCHEMAS
from scapy_chitchat.metrics.definitions import TABLE
from scapy_chitchat.records.checks import CODES
from tests.support import ROOT
from tools.surface.commands import exit_codes, json_keys
from tools.surface.python_names import declared_names, default, python_names
from tools.surface.released import load


def surface(released: Collection[str] = ()) -> dict[str, str]:
    """The surface as it is now. ``released``: entries that count although no page names them any more."""
    imported = {entry.split()[1] for entry in released if entry.startswith("python scapy_chitchat")}
    found: dict[str, str] = {}
    everything = chain(
        python_names(imported),
        _options(get_command(application()), "command"),
        exit_codes(),
        json_keys(),
        _wireshark((ROOT / "lua" / "chitchat.lua").read_text("utf-8")),
        *([(f"metric {each.name}", each.kind), *_labels(each)] for each in TABLE.values()),
        ((f"table {table}.{each.name}", str(each.type)) for table, schema in SCHEMAS.items() for each in schema),
        ((f"event {kind}", "") for kind in get_args(Kind)),
        ((f"finding {code}", known.severity) for code, known in CODES.items()),
    )
    for entry, value in everything:
        found[entry] = found.get(entry) or value  # of a JSON key that is null at times, the type that it has otherwise
    read = {entry.removeprefix("json read ").replace("[]", "") for entry in found if entry.startswith("json read ")}
    read |= {entry.removeprefix("column ") for entry in released if entry.startswith("column ")}
    found.update((f"column {name}", "") for name in read if _is_column(name))
    return found


@cache
def current_surface() -> dict[str, str]:
    """Return the surface of the working tree. Collecting it takes several seconds, so the tests share the result."""
    return surface(load())


def promised(now: Mapping[str, str]) -> dict[str, str]:
    """The surface without the Python names and members that declared.py does not list."""
    declared = dict(declared_names())
    return {entry: value for entry, value in now.items() if entry in declared or not entry.startswith("python ")}


def _options(command: Any, entry: str) -> Iterator[tuple[str, str]]:
    """The options and arguments of a command and of those below it; hidden ones too."""
    yield entry, "command"
    arguments = 0
    for each in command.params:
        value = "required" if each.required else default("" if each.default == () else each.default)  # both: not given
        if each.param_type_name == "argument":
            arguments += 1
            yield f"{entry} <{arguments}>", f"{value}, {'one' if each.nargs == 1 else 'several'}"
            continue
        for name in (*each.opts, *each.secondary_opts):
            yield f"{entry} {name}", "flag" if each.is_flag else f"takes a value, {value}"
    for name, below in getattr(command, "commands", {}).items():
        yield from _options(below, f"{entry} {name}")


def _wireshark(dissector: str) -> Iterator[tuple[str, str]]:
    """The fields, findings, preferences and statistics (``tshark -z``) of the dissector."""
    for form, name in re.findall(r'ProtoField\.(\w+)\("([\w.]+)"', dissector):
        yield f"wireshark {name}", form
    for code in re.findall(r'^ +{ code = "([\w-]+)"', dissector, re.MULTILINE):
        yield f"wireshark chitchat.{code.replace('-', '_')}", "finding"
    for name, form in re.findall(r"PREFS\.(\w+) = Pref\.(\w+)", dissector):
        yield f"wireshark preference {name}", form
    for name in re.findall(r'name = "(\w+)", title = ', dissector):
        yield f"wireshark -z chitchat,{name}", "statistic"


def _labels(metric: Any) -> Iterator[tuple[str, str]]:
    yield from ((f"metric {metric.name}{{{label}}}", "label") for label in metric.labels)


def _is_column(name: str) -> bool:
    """Whether ``read --fields`` takes this name."""
    try:
        return bool(columns(name))
    except ValueError:
        return False
