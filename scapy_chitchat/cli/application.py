# SPDX-License-Identifier: GPL-2.0-or-later
"""Run the command that a command line names, or print one line that says what is wrong with the command line.

Ordinary command lines are read here. All others are left to typer, which prints help and errors: see framework.py.
"""

from __future__ import annotations

import gc
import os
from collections.abc import Callable, Collection, Sequence
from dataclasses import MISSING
from importlib import import_module
from typing import Any, NamedTuple

from scapy_chitchat.cli import COMMANDS, PROGRAM
from scapy_chitchat.cli.common import INTERRUPTED, WRONG_USAGE, WrongUsage, complain, hush_scapy
from scapy_chitchat.cli.declaring import Command, Option, Parameter, arguments_of, parameters_of

_COLLECT_AFTER = 50_000
"""How many new objects Python waits for before it looks for garbage again. With its own 700, the cluster engine, which
keeps most of its objects, spends a tenth of its time on that."""

COMPLETED = ("COMP_WORDS", "_TYPER_COMPLETE_ARGS")
"""The environment variables with the command line that a shell wants completed: of bash, and of other shells."""


def run(arguments: list[str]) -> int:
    """Run the command that the arguments name, and return its exit code."""
    hush_scapy()
    gc.set_threshold(_COLLECT_AFTER, *gc.get_threshold()[1:])
    call = read_call("scapy_chitchat.cli", COMMANDS, arguments)
    if call is None:
        return _run_with_typer(arguments)
    try:
        return call.run(**call.arguments) or 0
    except WrongUsage as error:
        return _wrong_usage(str(error), " ".join((PROGRAM, *call.words)))


def _wrong_usage(text: str, command: str) -> int:
    """Print the error ``text``, and how to see the help of ``command``. Return the exit code."""
    complain(f"{text.rstrip('.')}; see {command} -h")
    return WRONG_USAGE


def _run_with_typer(arguments: list[str]) -> int:
    """Run a command line with typer, which prints help and errors, and completes words. Return the exit code."""
    import typer

    from scapy_chitchat.cli.framework import application

    words = {*arguments, *(word for name in COMPLETED for word in os.environ.get(name, "").split())}
    try:
        return application(words)(arguments, prog_name=PROGRAM, standalone_mode=False) or 0
    except typer.Abort:
        return INTERRUPTED
    except SystemExit as ended:
        if isinstance(ended.__context__, BrokenPipeError):  # typer makes an error of a reader that has seen enough
            raise ended.__context__ from None
        raise
    except Exception as error:
        if not hasattr(error, "format_message"):
            raise
        # wrong usage: one line instead of the framework's box; none where the help was printed
        context = getattr(error, "ctx", None)
        if text := error.format_message().removeprefix("Invalid value: "):
            return _wrong_usage(text, context.command_path if context else PROGRAM)
        return WRONG_USAGE


class Call(NamedTuple):
    """A command to run: its function, and the arguments from the command line."""

    words: tuple[str, ...]
    """Those that name the command: ``("fuzz", "run")``."""
    run: Callable[..., int | None]
    arguments: dict[str, Any]


def read_call(package: str, commands: Collection[str], words: Sequence[str]) -> Call | None:
    """Read a command line without typer: find the command that ``words`` name, and the arguments for its function.

    ``package`` has a module for each of the ``commands``. Return None if only typer can read the words: without
    arguments, for ``--help``, after a mistake, and for forms such as ``--count=5``.
    """
    name, *rest = words or [""]
    if name not in commands:
        return None
    module = import_module(f"{package}.{name.replace('-', '_')}")
    if group := getattr(module, "GROUP", None):
        call = read_call(module.__name__, group.commands, rest)
        return call and call._replace(words=(name, *call.words))
    command: Command = module.COMMAND
    arguments = _read_arguments(command.run, rest) if rest else None
    return None if arguments is None else Call((name,), command.run, arguments)


_VALUES: dict[Any, Callable[[str], Any]] = {
    **{kind: make for make in (str, int, float) for kind in (make, make | None)},
    list[str]: str,
    list[int]: int,
}
"""The functions that turn a word into the value of an option, by the option's type. Typer reads all other types."""


def _read_arguments(run: Callable[..., int | None], words: Sequence[str]) -> dict[str, Any] | None:
    """Convert ``words`` of the command line to arguments for a command's function ``run``; None if only typer can."""
    groups, parameters = parameters_of(run)
    options: dict[str, Parameter] = {}
    for parameter in parameters:
        if isinstance(parameter.declared, Option):
            options.update(dict.fromkeys(parameter.declared.names, parameter))
    values: dict[Parameter, Any] = {}
    plain: list[str] = []
    rest = iter(words)
    try:
        for word in rest:
            if not word.startswith("-") or word == "-":
                plain.append(word)
            elif (option := options[word]).kind is bool:
                values[option] = True
            else:
                _add_value(values, option, next(rest))
        for parameter in parameters:
            if isinstance(parameter.declared, Option):
                if parameter in values:
                    values[parameter] = parameter.declared.checked(values[parameter])
            elif plain:
                values[parameter], plain = (plain, []) if parameter.kind == list[str] else (plain[0], plain[1:])
        if plain or any(parameter.default is MISSING and parameter not in values for parameter in parameters):
            return None
        return arguments_of(groups, {each: values.get(each, each.default) for each in parameters})
    except (LookupError, StopIteration, ValueError, WrongUsage):
        return None


def _add_value(values: dict[Parameter, Any], option: Parameter, word: str) -> None:
    """Convert ``word`` to the type of ``option``, and add the result to ``values``.

    Raises LookupError, ValueError or WrongUsage if ``word`` is wrong, or if only typer can convert it.
    """
    assert isinstance(option.declared, Option)
    if word.startswith("-") and word != "-":
        raise ValueError(word)
    value = (option.declared.parser or _VALUES[option.kind])(word)
    if option.kind in (list[str], list[int]):
        values.setdefault(option, []).append(value)
    else:
        values[option] = value
