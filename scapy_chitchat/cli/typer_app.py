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
from functools import partial
from importlib import import_module
from typing import Annotated, Any, NamedTuple, TextIO, cast, get_args

import typer
from typer.core import TyperCommand, TyperGroup

from scapy_chitchat import __version__
from scapy_chitchat.cli import COMMANDS, COMMANDS_PACKAGE, PROGRAM, SECTIONS
from scapy_chitchat.cli.common import WrongUsage, complain, convert_errors
from scapy_chitchat.cli.declarations import Argument, Group, Option, Parameter, arguments_of, parameters_of
from scapy_chitchat.cli.given_options import check_given
from scapy_chitchat.cli.typer_speedup import skip_conversion
from scapy_chitchat.util import shell

_EXAMPLE_WIDTH = 76
"""The room for an example in an 80-column terminal, after its indentation and the margins."""

_MAX_SHORT_EXAMPLES = 3

_PROGRAM_SUMMARY = (
    "Decode, capture, replay and fuzz chitchat, Quickwit's gossip protocol, and diagnose cluster problems."
)
_PROGRAM_EXAMPLES = (f"{PROGRAM} read capture.pcap", f"sudo {PROGRAM} sniff -i eth0")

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


class _ShortHelp(NamedTuple):
    """What ``-h`` shows of a command. Typer creates the command objects, so this reaches them as ``ctx.obj``."""

    summary: str
    more: str
    examples: tuple[str, ...]
    everyday: tuple[str, ...] | None = None

    def apply_to(self, command: Any, ctx: Any) -> None:
        """Shorten the help of a typer command. This is never undone, because the program exits after printing it."""
        first_paragraph = self.more.strip().partition("\n\n")[0]
        command.help = _help(self.summary, first_paragraph, self.examples[:_MAX_SHORT_EXAMPLES])
        command.epilog = f"Run '{ctx.command_path} --help' for the full help."

        options = [parameter for parameter in command.params if parameter.param_type_name == "option"]
        if self.everyday is not None:
            for option in options:
                option.hidden = set(option.opts).isdisjoint(self.everyday)
        command.get_help_option(ctx).hidden = True

        subcommands = getattr(command, "commands", {}).values()
        for entry in [*options, *subcommands]:
            entry.rich_help_panel = None  # each heading's box would take two more lines


class _TidyHelp:
    """A mixin for typer's command classes that tidies up their help, and makes them start faster."""

    _wants_full_help = True

    def parse_args(self, ctx: Any, args: list[str]) -> Any:
        """Note which help to print. To typer, ``-h`` and ``--help`` are the same option."""
        self._wants_full_help = "--help" in args
        return super().parse_args(ctx, args)  # type: ignore[misc]

    def get_params(self, ctx: Any) -> list[Any]:
        """Return the command's parameters, changed so that the help shows no types for flags and arguments."""
        parameters = super().get_params(ctx)  # type: ignore[misc]
        for parameter in parameters:
            skip_conversion(parameter)
            if getattr(parameter, "is_flag", False) or getattr(parameter, "count", False):
                parameter.metavar = ""
            elif parameter.param_type_name == "argument":
                parameter.display_type_rich = lambda ctx: None
        return list(parameters)

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Print the full or the short help, with examples that can be pasted into a shell."""
        if self._wants_full_help:
            ctx.command.get_help_option(ctx).help = "Show this help, or a summary with -h."
        else:
            ctx.obj.apply_to(self, ctx)
        with redirect_stdout(cast(TextIO, _Unpadded(sys.stdout))):
            super().format_help(ctx, formatter)  # type: ignore[misc]


class _SingleCommand(_TidyHelp, TyperCommand):
    def make_parser(self, ctx: Any) -> Any:
        """Return typer's parser, extended to check which options were typed. Only the parser knows that."""
        parser: Any = super().make_parser(ctx)
        parse = parser.parse_args

        def parse_and_check(args: list[str]) -> Any:
            values, rest, given = parse(args)
            if not ctx.resilient_parsing:  # which is set for shell completion
                with convert_errors(WrongUsage, to=partial(typer.BadParameter, ctx=ctx)):
                    options = [option for option in given if option.param_type_name == "option"]
                    check_given(ctx.info_name, options, values)
            return values, rest, given

        parser.parse_args = parse_and_check
        return parser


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
        help=_help(_PROGRAM_SUMMARY, _group_hint(PROGRAM), _PROGRAM_EXAMPLES),
        no_args_is_help=True,
        context_settings={
            "help_option_names": ["-h", "--help"],
            "obj": _ShortHelp(_PROGRAM_SUMMARY, _group_hint(PROGRAM), _PROGRAM_EXAMPLES, everyday=("--version",)),
        },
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
    for name, summary in commands.items():
        if words is not None and name not in words:
            # This command won't be run, so a placeholder is enough to list it in the help.
            app.command(name, cls=_SingleCommand, help=summary, rich_help_panel=heading)(lambda: None)
            continue
        module = import_module(f"{package}.{name.replace('-', '_')}")
        declared = getattr(module, "COMMAND", None) or module.GROUP
        if isinstance(declared, Group):
            hint = _group_hint(f"{PROGRAM} {name}")
            group = typer.Typer(
                cls=CommandGroup,
                help=_help(summary, hint, declared.examples),
                context_settings={"obj": _ShortHelp(summary, hint, declared.examples)},
                no_args_is_help=True,
                rich_markup_mode="rich",
            )
            _add_commands(group, module.__name__, declared.commands, words)
            app.add_typer(group, name=name, rich_help_panel=heading)
        else:
            _, parameters = parameters_of(declared.run)
            register = app.command(
                name,
                cls=_SingleCommand,
                help=_help(summary, declared.more + _without_effect(parameters), declared.examples),
                context_settings={"obj": _ShortHelp(summary, declared.more, declared.examples, declared.everyday)},
                no_args_is_help=not declared.bare,
                rich_help_panel=heading,
            )
            register(flattened(declared.run))


def _group_hint(group: str) -> str:
    return f"Run '{group} COMMAND -h' for common options, or use --help for all."


def _without_effect(parameters: list[Parameter]) -> str:
    """Return the paragraph that lists the options which the help's tables leave out, if there are any."""
    options = (parameter.declared for parameter in parameters if isinstance(parameter.declared, Option))
    usages = ", ".join(option.usage for option in options if not option.has_effect)
    return usages and f"\n\nAccepted, but ignored: {usages}."


def _help(summary: str, more: str, examples: tuple[str, ...]) -> str:
    """Return a command's help text. Each paragraph is joined into a single line, which Rich then wraps."""
    paragraphs = [summary, *more.strip().split("\n\n")]
    paragraphs = [" ".join(paragraph.split()) for paragraph in paragraphs if paragraph]
    example_lines = []
    for example in examples:
        example_lines += [f"  {line}" for line in shell.fold(shell.example(example), _EXAMPLE_WIDTH)]
    heading = "Examples:" if len(examples) > 1 else "Example:"
    return "\n\n".join([*paragraphs, heading, "\n".join(example_lines)])


LAST_PANELS = ("Reading", "Node settings", "As in tcpdump", "As in tcpreplay")
"""The headings at the end of the help, with options that few people need."""


def flattened(run: Callable[..., int | None]) -> Callable[..., None]:
    """Wrap a command's function in one that has a separate parameter for every option, as typer expects."""
    groups, parameters = parameters_of(run)

    # An option's former name is registered as a second, hidden option, so that the help doesn't show it.
    former_options: dict[Parameter, Parameter] = {}
    for parameter in parameters:
        if former := _former_option(parameter):
            former_options[parameter] = former

    def command(**given: Any) -> None:
        values = {parameter: given[parameter.name] for parameter in parameters}
        for parameter, former in former_options.items():
            if values[parameter] == parameter.default:  # if both names are used, the current one wins
                values[parameter] = given[former.name]
            elif given[former.name] != parameter.default:
                option = cast(Option, parameter.declared)
                complain(f"{option.former} has no effect with {option.names[0]}")
        with convert_errors(WrongUsage, to=typer.BadParameter):
            code = run(**arguments_of(groups, values))
        raise typer.Exit(code or 0)

    hidden = [_typer_parameter(former, hidden=True) for former in former_options.values()]
    visible = sorted(map(_typer_parameter, parameters), key=_help_order)
    signature = inspect.Signature(visible + hidden)
    # Typer reads both the signature and the annotations.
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
    _, typer_info = get_args(parameter.annotation)
    panel = typer_info.rich_help_panel
    return LAST_PANELS.index(panel) + 1 if panel in LAST_PANELS else 0


def _typer_parameter(parameter: Parameter, *, hidden: bool = False) -> inspect.Parameter:
    """Convert an option or argument to a parameter of the function that typer calls."""
    declared = parameter.declared
    typer_info: Any
    if isinstance(declared, Argument):
        typer_info = typer.Argument(metavar=declared.metavar, help=declared.help)
    else:
        is_flag = parameter.kind is bool or declared.is_counted
        has_real_default = parameter.default not in (0, "", None)  # these just mean "not given"
        typer_info = typer.Option(
            *declared.names,
            help=declared.help,
            metavar=declared.metavar,
            rich_help_panel=declared.panel or parameter.panel,
            parser=None if is_flag else _unparsed,
            callback=_converter(declared, parameter.kind),
            autocompletion=declared.autocompletion,
            show_default=declared.show_default and has_real_default,
            hidden=hidden or not declared.has_effect,
            count=declared.is_counted,
        )
    # Typer knows that a list is a repeatable option, but it doesn't support Sequence.
    kind = list[str] if parameter.kind == Sequence[str] else parameter.kind
    default = inspect.Parameter.empty if parameter.default is MISSING else parameter.default
    return inspect.Parameter(
        parameter.name, inspect.Parameter.KEYWORD_ONLY, default=default, annotation=Annotated[kind, typer_info]
    )


def _unparsed(word: Any) -> Any:
    """Replace typer's own parsing, so that ``Option.value_of`` gets the value exactly as it was typed."""
    return word


def _converter(option: Option, kind: Any) -> Callable[[Any], Any]:
    """Return the callback that converts and checks the value of an option. Typer adds the option's name to errors."""

    def convert(value: Any) -> Any:
        with convert_errors(ValueError, WrongUsage, to=typer.BadParameter):
            return option.value_of(value, kind)

    return convert
