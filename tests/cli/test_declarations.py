# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how commands declare their options, and for turning those declarations into a typer application."""

import ast
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, ClassVar

import pytest
import typer
from typer.testing import CliRunner

from scapy_chitchat.cli.declarations import Argument, Option
from scapy_chitchat.cli.typer_app import flattened
from tests.support import ROOT
from tests.support.options import ALL_OPTIONS

# --- option groups ---


@dataclass(frozen=True)
class PaintOptions:
    """A group of options that two commands share."""

    PANEL: ClassVar[str] = "Paint"
    colour: Annotated[str, Option("--colour", help="Which colour.")] = "red"
    coats: Annotated[int, Option("--coats", panel="Advanced", help="How many coats.")] = 1


@pytest.fixture
def calls():
    return []


@pytest.fixture
def invoke(calls):
    """A function that runs a command line in a small application. Its commands add their arguments to ``calls``."""

    def paint(room: Annotated[str, Argument("ROOM", "What to paint.")], options: PaintOptions):
        calls.append((room, options))
        return 3

    def order(options: PaintOptions):
        calls.append(options)

    app = typer.Typer()
    app.command("paint")(flattened(paint))
    app.command("order")(flattened(order))
    return lambda command_line: CliRunner().invoke(app, command_line.split())


def test_flattened_turns_dataclass_fields_into_options(invoke, calls):
    invoke("paint --colour blue kitchen")
    invoke("order --coats 4")
    assert calls == [("kitchen", PaintOptions(colour="blue")), PaintOptions(coats=4)]


def test_flattened_uses_the_return_value_as_the_exit_code(invoke):
    assert invoke("paint kitchen").exit_code == 3
    assert invoke("order").exit_code == 0


def test_flattened_lists_options_under_the_groups_panel_or_their_own(invoke):
    paint_panel, _, advanced_panel = invoke("order --help").output.partition("Paint")[2].partition("Advanced")
    assert "--colour" in paint_panel
    assert "--coats" in advanced_panel


def test_flattened_rejects_two_groups_with_the_same_field_name():
    @dataclass(frozen=True)
    class LightOptions:
        colour: Annotated[str, Option("--hue")] = ""

    def command(paint: PaintOptions, light: LightOptions): ...

    with pytest.raises(ValueError, match="colour"):
        flattened(command)


# --- rules for the real commands ---

OPTIONS_WITH_SEVERAL_MEANINGS = {
    "-c --count": "the number of messages, or of fuzz cases",
    "--cluster --cluster-id": "a filter, or the cluster ID to send",
    "--findings": "a filter for invalid messages, or the fuzzer's folder",
    "--allow-remote": "send to other machines, or keep their addresses in generated cases",
    "--force": "overwrite a file that we didn't write, or an earlier export",
    "-i --interface": "where to capture, or where to send",
    "--json": "one line per item, or a single report from fuzz run",
    "-l -p -q -t -x": "as in tcpdump, or as in tcpreplay",
    "--limit": "items in a tree, or rows in a table",
    "--spawn": "the node to fuzz, or the one that replay --each restarts",
    "-o --output": "optional for the dissector and for findings, but required for a report or an export",
    "--port": "a filter, or the port that the dissector registers",
    "--rate": "an exact rate, or a maximum",
    "--seconds": "the length of a capture, a fuzz run or a minimization",
    "--summary": "tables of messages, or of events",
    "--timeout": "the wait for a probe's answer, or for a fuzzed node",
    "--to": "a filter, or the node to send to",
    "--tries": "the attempts of a probe, or of a fuzz case",
    "-v --verbose": "a tree per message, or a line per answer",
}


def declared_option_names(path):
    """Yield the option names in each declaration in a source file."""
    for node in ast.walk(ast.parse(path.read_text("utf-8"))):
        if isinstance(node, ast.Call) and ast.unparse(node.func) in ("Option", "typer.Option", "filter_option"):
            constants = [argument.value for argument in node.args if isinstance(argument, ast.Constant)]
            usage = next((constant for constant in constants if isinstance(constant, str)), "")
            yield from (word.rstrip(",") for word in usage.split() if word.startswith("-"))


def test_only_options_with_several_meanings_are_declared_more_than_once():
    """Commands should share a declaration, so that an option has the same help and limits everywhere."""
    paths = (ROOT / "scapy_chitchat" / "cli").rglob("*.py")
    declarations = Counter(name for path in paths for name in declared_option_names(path))
    expected = {name for names in OPTIONS_WITH_SEVERAL_MEANINGS for name in names.split()}
    assert declarations["--node"] == 1
    assert {name for name, count in declarations.items() if count > 1} == expected


@pytest.mark.parametrize("command", ["read", "sniff"])
def test_read_and_sniff_both_have_the_message_options(command):
    options = [option for option in ALL_OPTIONS if option.command == command and option.option]
    names = {name for option in options for name in option.parameter.declared.names}
    assert names >= {"--port", "--node", "--key", "--cluster", "--type", "--dedup", "--json", "--fields", "--summary"}


def test_every_option_has_a_type_that_the_parser_supports():
    argument_types = {str, list[str]}
    option_types = {bool, str, int, float, Path, list[str], list[int], Sequence[str]}
    option_types |= {str | None, int | None, float | None, Path | None}
    for option in ALL_OPTIONS:
        assert option.parameter.kind in (option_types if option.option else argument_types), str(option)
