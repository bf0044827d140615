# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes options.md from the command line parser."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import takewhile
from typing import Any

from typer.main import get_command

from scapy_chitchat.cli.typer_app import application
from tools.reference.markdown import code, paragraph, table

COMPLETION = {
    "--install-completion": "Install tab completion for your shell: bash, zsh, fish or PowerShell.",
    "--show-completion": "Print the tab completion script.",
}
"""The help of the options that typer adds. Its own texts depend on its version."""

SHARED = ("Capture", "Reading", "Node settings", "As in tcpdump")
"""The headings of ``--help`` whose options the page lists once, for all commands that have them."""

_MIN_REPEATED = 4
"""How many rows a command must have in common with ``read`` or ``fuzz run`` before the page refers to that instead."""

_HEAD = ("argument or option", "default", "meaning")

Row = tuple[str, str, str]
"""The cells of one argument or option."""


def commands(command: Any = None, name: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the program, its commands and their subcommands, each with its name, such as ``fuzz run``."""
    command = command or get_command(application())
    yield name, command
    for word, below in getattr(command, "commands", {}).items():
        if not below.hidden:
            yield from commands(below, f"{name} {word}".strip())


def page() -> Iterator[str]:
    everything = dict(commands())
    groups = {heading: _usual_rows(everything, heading) for heading in SHARED}
    yield "# Commands and options"
    yield paragraph(
        """This page lists every command with its arguments and options. `scapy-chitchat COMMAND --help` prints the
        same information, along with examples. Wherever an option takes `SECONDS`, you can also give a unit, as in
        `500ms`, `40s`, `10m` or `1h`. Options that several commands share are listed
        [once, at the end](#shared-options), and the [exit codes](exit-codes.md) have their own page."""
    )
    yield paragraph(" · ".join(f"[{name}](#{name})" for name in everything if name and " " not in name))
    for name, command in everything.items():
        yield f"{'###' if ' ' in name else '##'} {name or 'scapy-chitchat'}"
        description = takewhile(lambda text: not text.startswith("Example"), command.help.split("\n\n"))
        yield from (paragraph(text) for text in description if not text.startswith(("Exit codes:", "Run '")))
        yield from _options(name, everything, groups)
    yield "## Shared options"
    for heading, rows in groups.items():
        yield f"### {heading}"
        yield table(_HEAD, rows)
    yield from _former_names(everything)


def _rows_under(command: Any, heading: str) -> tuple[Row, ...]:
    return tuple(_row(each) for each in command.params if each.rich_help_panel == heading and not each.hidden)


def _usual_rows(everything: dict[str, Any], heading: str) -> tuple[Row, ...]:
    """Return the rows that most commands with this heading have under it."""
    variants = Counter(filter(None, (_rows_under(command, heading) for command in everything.values())))
    return variants.most_common(1)[0][0]


def _options(name: str, everything: dict[str, Any], groups: dict[str, tuple[Row, ...]]) -> Iterator[str]:
    """Yield the table of a command's own options, and the links to its shared groups.

    A shared option with another default or meaning is in the command's table, and the link names it as an exception.
    """
    command = everything[name]
    visible = _by_heading([each for each in command.params if not each.hidden])
    if own := [_row(each) for each in visible if _row(each) not in groups.get(each.rich_help_panel, ())]:
        model = "fuzz run" if name.startswith("fuzz ") else "read"
        yield table(_HEAD, own if name == model else _without_repeats(own, model, everything[model]))
    links = []
    for heading, usual in groups.items():
        if rows := _rows_under(command, heading):
            lacking = ", ".join(row[0] for row in usual if row not in rows)
            link = f"[{heading}](#{heading.lower().replace(' ', '-')})"
            links.append(f"{link} (except {lacking})" if lacking else link)
    if links:
        yield paragraph(f"Shared options: {', '.join(links)}.")


def _without_repeats(rows: list[Row], model_name: str, model: Any) -> list[Row]:
    """Return a command's rows, with the options that another command already describes in one last row."""
    described = [
        _row(parameter)
        for parameter in model.params
        if parameter.param_type_name == "option" and not parameter.required
    ]
    repeated = [row for row in rows if row in described]
    if len(repeated) < _MIN_REPEATED:
        return rows
    usages = ", ".join(usage for usage, _, _ in repeated)
    link = f"[`{model_name}`](#{model_name.replace(' ', '-')})"
    return [*(row for row in rows if row not in repeated), (usages, "", f"See {link}.")]


def _by_heading(parameters: list[Any]) -> list[Any]:
    """Return the parameters in the order of ``--help``, which puts those with the same heading together."""
    headings = [None, *(each.rich_help_panel for each in parameters)]
    return sorted(parameters, key=lambda each: headings.index(each.rich_help_panel))


def _row(parameter: Any) -> Row:
    if parameter.opts[0] in COMPLETION:
        return code(parameter.opts[0]), "", COMPLETION[parameter.opts[0]]
    if parameter.param_type_name == "argument":
        usage = (parameter.metavar or parameter.name.upper()).rstrip(".") + ("" if parameter.nargs == 1 else "...")
    else:
        usage = ", ".join([*parameter.opts, *parameter.secondary_opts])
        usage += "" if parameter.is_flag else f" {parameter.metavar or 'VALUE'}"
    return code(usage), _default(parameter), parameter.help or ""


def _default(parameter: Any) -> str:
    value = parameter.default
    if parameter.required:
        return "required"
    if isinstance(parameter.show_default, str):
        return parameter.show_default
    if not value or not parameter.show_default:
        return ""
    if isinstance(value, list | tuple):
        return code(*value)
    return code(f"{value:g}" if isinstance(value, float) else getattr(value, "value", value))


def _former_names(everything: dict[str, Any]) -> Iterator[str]:
    """Yield the table of hidden options. The parameter ``former_since`` is a former name of the parameter ``since``."""
    rows = []
    for name, command in everything.items():
        options = {each.name: each.opts for each in command.params}
        for each in command.params:
            if each.hidden:
                rows.append((code(name), code(*each.opts), code(*options[each.name.removeprefix("former_")])))
    yield "## Former names"
    yield "These names still work, but the help no longer shows them."
    yield table(("command", "former name", "current name"), rows)
