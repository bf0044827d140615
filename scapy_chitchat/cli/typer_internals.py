# SPDX-License-Identifier: GPL-2.0-or-later
"""Holds everything that relies on typer's undocumented names. Those may change, so nothing here is essential.

    What we use                                     What happens without it
    ----------------------------------------------  ----------------------------------------------------------------
    get_runtime_param, coerce, multiple, nargs      Commands start more slowly.
    get_params, is_flag, display_type_rich          The same, or the help shows types for flags and arguments.
    parse_args, format_help, get_help_option, opts  The help is plainer, and -h may print all of it.
    list_commands                                   The help lists the commands in another order.
    make_parser, and what its parser returns        There are no warnings about options that have no effect.
    The classes and attributes of usage errors      Usage errors give less advice.
    standalone_mode                                 Typer prints usage errors itself, in a box.

We do need the public classes of ``typer.core``, whose methods we override. If one of those methods is renamed, ours is
simply never called. Put any other use under ``_if_possible``, and add the name to tests/cli/test_renamed_internals.py.
"""

import inspect
import re
import sys
from collections.abc import Callable
from contextlib import redirect_stdout, suppress
from functools import partial
from typing import Any, NamedTuple, TextIO, cast

import typer
from typer.core import TyperCommand, TyperGroup, TyperOption

from scapy_chitchat.cli import COMMANDS, PROGRAM
from scapy_chitchat.cli.given_options import GivenOption, check_given

_if_possible = suppress(AttributeError, LookupError, TypeError, ValueError)

_PLAIN_TYPES = (str, int, float, list, tuple, type(None))
"""What users can type, and our defaults. Anything else could be one of typer's own markers, such as "not set"."""


class _Unconverted:
    """Stands in for typer's ``RuntimeParam``, and only creates the real one if it is needed."""

    def __init__(self, create: Callable[..., Any], takes_list: bool, /, *arguments: Any, **options: Any) -> None:
        self._create_real = partial(create, *arguments, **options)
        self._takes_list = takes_list

    def coerce(self, *arguments: Any, **options: Any) -> Any:
        is_known_call = len(arguments) == 1 and options.keys() == {"param", "ctx"}
        if not is_known_call or not isinstance(arguments[0], _PLAIN_TYPES):
            return self._create_real().coerce(*arguments, **options)
        value: Any = arguments[0]
        return list(value or ()) if self._takes_list else value

    def __getattr__(self, name: str) -> Any:
        return getattr(self._create_real(), name)


def skip_conversion(parameter: Any) -> None:
    """Make one of typer's options or arguments pass on its value as it was typed.

    Since 0.29, typer converts every value with pydantic, and importing that would slow down every start. We
    convert our options ourselves (``Option.value_of``), but there is no public way to turn it off.
    """
    with _if_possible:
        original = partial(type(parameter).get_runtime_param, parameter)
        takes_list = parameter.multiple or parameter.nargs == -1
        parameter.get_runtime_param = partial(_Unconverted, original, takes_list)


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


class ShortHelp(NamedTuple):
    """What ``-h`` shows of a command. Typer creates the command objects, so this reaches them as ``ctx.obj``."""

    text: Callable[[], str]
    everyday: tuple[str, ...] | None

    def apply_to(self, command: Any, ctx: Any) -> None:
        """Shorten the help of a typer command. This is never undone, because the program exits after printing it."""
        command.help = self.text()
        command.epilog = f"Run '{ctx.command_path} --help' for the full help."

        options = [parameter for parameter in command.params if isinstance(parameter, TyperOption)]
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
            with _if_possible:
                if not isinstance(parameter, TyperOption):
                    parameter.display_type_rich = lambda *_, **__: None
                elif parameter.is_flag or parameter.count:
                    parameter.metavar = ""
        return list(parameters)

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Print the full or the short help, with examples that can be pasted into a shell."""
        with _if_possible:
            if self._wants_full_help:
                ctx.command.get_help_option(ctx).help = "Show this help, or a summary with -h."
            else:
                ctx.obj.apply_to(self, ctx)
        with redirect_stdout(cast(TextIO, _Unpadded(sys.stdout))):
            super().format_help(ctx, formatter)  # type: ignore[misc]


class SingleCommand(_TidyHelp, TyperCommand):
    """A typer command without subcommands."""

    def make_parser(self, ctx: Any) -> Any:
        """Return typer's parser, extended to check which options were typed. Only the parser knows that."""
        parser: Any = super().make_parser(ctx)
        with _if_possible:
            if not ctx.resilient_parsing:  # which is set for shell completion
                parser.parse_args = partial(_parse_and_check, ctx.info_name, parser.parse_args)
        return parser


def _parse_and_check(command: str, parse: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Any:
    parsed = parse(*arguments, **keywords)
    with _if_possible:
        values, _, typed = parsed
        given = [
            GivenOption(option.opts, values[option.name], option.multiple or option.is_flag or option.count)
            for option in typed
            if isinstance(option, TyperOption)
        ]
        check_given(command, given)
    return parsed


class CommandGroup(_TidyHelp, TyperGroup):
    """A typer command that has subcommands, such as ``fuzz``."""


class Program(CommandGroup):
    """The top-level command."""

    def list_commands(self, ctx: Any) -> list[str]:
        """Return the commands in the order of SECTIONS. Typer would list those with subcommands last."""
        return list(COMMANDS)


class UsageError(Exception):
    """What we can find out about one of typer's usage errors."""

    def __init__(self, error: Any) -> None:
        kind, context = type(error).__name__, getattr(error, "ctx", None)
        self.text: str = getattr(error, "format_message", error.__str__)()
        self.is_help = kind == "NoArgsIsHelpError"
        self.command: str = getattr(context, "command_path", PROGRAM)
        self.unknown_option: str = getattr(error, "option_name", "") if kind == "NoSuchOption" else ""
        self.before_missing: dict[str, Any] = getattr(context, "params", {}) if kind == "MissingParameter" else {}
        """If an argument is missing, the values that were parsed before it."""


def invoke(app: typer.Typer, arguments: list[str]) -> int:
    """Run a command line, and return its exit code. Raises UsageError."""
    wanted = {"prog_name": PROGRAM, "standalone_mode": False}
    accepted = inspect.signature(getattr(Program, "main", app)).parameters
    try:
        return app(arguments, **{name: value for name, value in wanted.items() if name in accepted}) or 0
    except Exception as error:
        # Typer doesn't export the base class of its usage errors, so we have two ways to recognize one.
        if hasattr(error, "format_message") or isinstance(error, typer.BadParameter.__bases__):
            raise UsageError(error) from None
        raise
