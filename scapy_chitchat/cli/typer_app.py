# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns our command declarations into a typer application, which parses arguments, prints help and does completion.

Typer finds a command's options by inspecting its function, and expects one parameter per option. Our commands take
dataclasses of options instead (see declarations.py), so ``flattened`` wraps each one in a function with a generated
signature. In effect, typer sees ``follow(key, files, options: FollowOptions)`` as::

    command(*, key, files, ports, dedup, ..., last, json)

The wrapper puts the values back into the dataclasses, and calls the real function.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import MISSING, replace
from importlib import import_module
from typing import Annotated, Any, TextIO, cast

import typer
from typer.core import TyperCommand, TyperGroup

from scapy_chitchat import __version__
from scapy_chitchat.cli import COMMANDS, COMMANDS_PACKAGE, PROGRAM, SECTIONS
from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.cli.declarations import Argument, Group, Option, Parameter, arguments_of, parameters_of
from scapy_chitchat.util import shell

_EXAMPLE_WIDTH = 76
"""The room for an example in an 80-column terminal, after its indentation and the margins."""

_PADDED_BACKSLASH = re.compile(r"(?<=\\)(?: |\x1b\[[\d;]*m)+$", re.MULTILINE)


class _Unpadded:
    """A stream that removes the spaces Rich adds after a trailing backslash, which would break a pasted example."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        self._stream.write(_PADDED_BACKSLASH.sub(lambda padding: padding[0].replace(" ", ""), text))
        return len(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


class _TidyHelp:
    """A mixin for typer's command classes that tidies up their help."""

    def get_params(self, ctx: Any) -> list[Any]:
        """Return the command's parameters, changed so that the help shows no types for flags and arguments."""
        parameters = super().get_params(ctx)  # type: ignore[misc]
        for parameter in parameters:
            if getattr(parameter, "is_flag", False):
                parameter.metavar = ""
            elif parameter.param_type_name == "argument":
                parameter.display_type_rich = lambda ctx: None
        return list(parameters)

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Print the help, with examples that can be pasted into a shell."""
        with redirect_stdout(cast(TextIO, _Unpadded(sys.stdout))):
            super().format_help(ctx, formatter)  # type: ignore[misc]


class _SingleCommand(_TidyHelp, TyperCommand):
    pass


class CommandGroup(_TidyHelp, TyperGroup):
    """A typer command that has subcommands, such as ``fuzz``."""


class _Program(CommandGroup):
    def list_commands(self, ctx: Any) -> list[str]:
        """Return the commands in the order of SECTIONS. Typer would list those with subcommands last."""
        return list(COMMANDS)


def application(words: Collection[str] | None = None) -> typer.Typer:
    """Return the typer application.

    To start quickly, it only imports the commands whose names appear in ``words``, the words of the command line. Pass
    None to import them all.
    """
    app = typer.Typer(
        cls=_Program,
        help="Decode, capture, replay and fuzz chitchat, Quickwit's gossip protocol, and diagnose cluster problems.",
        epilog=f"Example: {PROGRAM} read capture.pcap\n\nRun '{PROGRAM} COMMAND -h' to see the options.",
        no_args_is_help=True,
        context_settings={"help_option_names": ["-h", "--help"]},
        rich_markup_mode="rich",
        pretty_exceptions_enable=False,
    )

    @app.callback()
    def options(
        version: bool = typer.Option(False, "--version", help="Print the version and exit.", is_eager=True),
    ) -> None:
        if version:
            print(f"{PROGRAM} {__version__}")
            raise typer.Exit

    for heading, commands in SECTIONS.items():
        _add_commands(app, COMMANDS_PACKAGE, commands, words, heading)
    return app


def _add_commands(
    app: typer.Typer,
    package: str,
    commands: Mapping[str, str],
    words: Collection[str] | None,
    heading: str | None = None,
) -> None:
    """Add the ``commands`` from ``package`` to ``app``, under ``heading``. See ``application`` for ``words``."""
    for name, first in commands.items():
        if words is not None and name not in words:
            # This command won't be run, so a placeholder is enough to list it in the help.
            app.command(name, cls=_SingleCommand, help=first, rich_help_panel=heading)(lambda: None)
            continue
        module = import_module(f"{package}.{name.replace('-', '_')}")
        declared = getattr(module, "COMMAND", None) or module.GROUP
        if isinstance(declared, Group):
            group = typer.Typer(
                cls=CommandGroup,
                help=_help(first, f"Run '{PROGRAM} {name} COMMAND -h' to see the options.", declared.examples),
                no_args_is_help=True,
                rich_markup_mode="rich",
            )
            _add_commands(group, module.__name__, declared.commands, words)
            app.add_typer(group, name=name, rich_help_panel=heading)
        else:
            text, needs_arguments = _help(first, declared.more, declared.examples), not declared.bare
            add = app.command(
                name, cls=_SingleCommand, help=text, no_args_is_help=needs_arguments, rich_help_panel=heading
            )
            add(flattened(declared.run))


def _help(first: str, more: str, examples: tuple[str, ...]) -> str:
    """Return the text of ``-h``: the first sentence, more paragraphs, and examples. Rich wraps the lines."""
    paragraphs = [" ".join(paragraph.split()) for paragraph in (first, *more.strip().split("\n\n")) if paragraph]
    shown = "\n".join(
        f"  {line}" for example in examples for line in shell.fold(shell.example(example), _EXAMPLE_WIDTH)
    )
    return "\n\n".join([*paragraphs, "Examples:" if len(examples) > 1 else "Example:", shown])


LAST_PANELS = ("Reading", "Node settings", "As in tcpdump")
"""The headings at the end of the help, with options that few people need."""


def flattened(run: Callable[..., int | None]) -> Callable[..., None]:
    """Wrap a command's function for typer, which wants a parameter for each option instead of groups of options."""
    groups, parameters = parameters_of(run)
    formers = {each: _former_option(each) for each in parameters}

    def command(**given: Any) -> None:
        values = {each: given[each.name] for each in parameters}
        for each, former in formers.items():
            if former and values[each] == each.default:
                values[each] = given[former.name]
        try:
            raise typer.Exit(run(**arguments_of(groups, values)) or 0)
        except WrongUsage as error:
            raise typer.BadParameter(str(error)) from None

    hidden = [_typer_parameter(former, hidden=True) for former in formers.values() if former]
    signature = inspect.Signature(sorted(map(_typer_parameter, parameters), key=_help_order) + hidden)
    command.__signature__ = signature  # type: ignore[attr-defined]
    command.__annotations__ = {name: parameter.annotation for name, parameter in signature.parameters.items()}
    return command


def _former_option(parameter: Parameter) -> Parameter | None:
    """Return a copy of an option under its former name, or None if it has never been renamed."""
    declared = parameter.declared
    if not isinstance(declared, Option) or not declared.former:
        return None
    usage = f"{declared.former} {declared.metavar or ''}"
    return replace(parameter, name=f"former_{parameter.name}", declared=replace(declared, usage=usage))


def _help_order(parameter: inspect.Parameter) -> int:
    """Return the sort key of an option in the help: options below a heading in LAST_PANELS come last."""
    panel = parameter.annotation.__metadata__[0].rich_help_panel
    return LAST_PANELS.index(panel) + 1 if panel in LAST_PANELS else 0


def _typer_parameter(parameter: Parameter, *, hidden: bool = False) -> inspect.Parameter:
    """Convert an option or argument to a parameter of the function that typer calls."""
    declared, default = parameter.declared, parameter.default
    shown: Any
    if isinstance(declared, Argument):
        shown = typer.Argument(metavar=declared.metavar, help=declared.help)
    else:
        shown = typer.Option(
            *declared.names,
            help=declared.help,
            metavar=declared.metavar,
            rich_help_panel=declared.panel or parameter.panel,
            parser=None if parameter.kind is bool else lambda word: word,
            callback=_converter(declared, parameter.kind),
            autocompletion=declared.autocompletion,
            show_default=declared.show_default and default not in (0, "", None),  # which mean "not given"
            hidden=hidden,
        )
    return inspect.Parameter(
        parameter.name,
        inspect.Parameter.KEYWORD_ONLY,
        default=inspect.Parameter.empty if default is MISSING else default,
        annotation=Annotated[list[str] if parameter.kind == Sequence[str] else parameter.kind, shown],
    )


def _converter(option: Option, kind: Any) -> Callable[[Any], Any]:
    """Return the callback that converts and checks the value of an option. Typer adds the option's name to errors."""

    def convert(value: Any) -> Any:
        try:
            return option.value_of(value, kind)
        except (ValueError, WrongUsage) as error:
            raise typer.BadParameter(str(error)) from None

    return convert
