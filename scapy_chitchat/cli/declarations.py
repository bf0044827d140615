# SPDX-License-Identifier: GPL-2.0-or-later
"""Classes that declare a command: its function, its options in groups, and its help with examples.

If a parameter of a command's function has a dataclass as its type, it is a *group* of options: each field of the
dataclass, declared with ``Annotated``, is an option of the command, and the function gets the whole object. Commands
share options by sharing such a class. The help shows a group under the heading that the class has as ``PANEL``.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, MISSING, dataclass, fields, is_dataclass
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple, get_args, get_origin, get_type_hints

from scapy_chitchat.cli.common import CommandFailed, WrongUsage, complain
from scapy_chitchat.util.text import parse_duration

if TYPE_CHECKING:
    from scapy_chitchat.capture.files.overwrite_check import Role


@dataclass(frozen=True, eq=False)
class Option:
    """An option of a command: ``Option("-c, --count N", "Stop after N messages.", min=0)``."""

    usage: str
    """Its names, and the word that stands for its value in the help; a flag has no such word."""
    help: str = ""
    _: KW_ONLY
    panel: str | None = None
    """The heading above the option in the help, if it is not that of its group."""
    min: float | None = None
    max: float | None = None
    parser: Callable[[str], Any] | None = None
    """Converts the word on the command line. May raise ValueError or WrongUsage. By default, the type does."""
    callback: Callable[[Any], Any] | None = None
    """Checks the value, and returns it as the command gets it. May raise ValueError or WrongUsage."""
    autocompletion: Callable[[], list[str]] | None = None
    show_default: bool = True
    former: str = ""
    """An earlier name of the option. It still works, but help and completion do not show it."""
    role: Role | None = None
    """What the command does with the file or folder that the option names. Every such option must say it."""

    @property
    def names(self) -> list[str]:
        """Return the names of the option: ``["-c", "--count"]``."""
        return [word.rstrip(",") for word in self.usage.split() if word.startswith("-")]

    @property
    def metavar(self) -> str | None:
        """Return the word that stands for the value in the help, such as "N"; None for a flag."""
        last = self.usage.split()[-1]
        return None if last.startswith("-") else last

    def value_of(self, given: Any, kind: Any) -> Any:
        """Convert what the command line or the default gives to the type ``kind``. Raises ValueError or WrongUsage."""
        value = [self._item(each, kind) for each in given or ()] if is_repeatable(kind) else self._item(given, kind)
        return self.callback(value) if self.callback else value

    def _item(self, value: Any, kind: Any) -> Any:
        if not isinstance(value, str):  # a default, or a flag
            return value
        if parser := parse_duration if self.metavar == "SECONDS" else self.parser:
            value = parser(value)
        else:
            make = (*get_args(kind), kind)[0]  # int for ``int``, ``int | None`` and ``list[int]``
            try:
                value = make(value)
            except ValueError:
                raise WrongUsage(f"{value!r} is not a {'whole ' if make is int else ''}number") from None
        if self.min is not None and not value >= self.min:
            raise WrongUsage(f"must be at least {self.min:,}, not {value}")
        if self.max is not None and not value <= self.max:
            raise WrongUsage(f"must be at most {self.max:,}, not {value}")
        return value


def is_repeatable(kind: Any) -> bool:
    """Return True if an option of this type collects its values. Of any other option, the last value wins."""
    return get_origin(kind) in (list, Sequence)


class Argument(NamedTuple):
    """A positional argument, such as the files to read."""

    metavar: str
    help: str
    role: Role | None = None


@dataclass(frozen=True)
class Command:
    """A command: its function and the text of its help. The module of each command defines one as ``COMMAND``."""

    run: Callable[..., int | None]
    """The function that does the work and returns the exit code; None is 0. Its parameters are the options."""
    examples: tuple[str, ...]
    """Whole command lines for the end of the help."""
    more: str = ""
    """The paragraphs of the help after its first sentence."""
    bare: bool = False
    """True if the command works without arguments. The others then print their help."""


@dataclass(frozen=True)
class Group:
    """A command with commands of its own, such as ``fuzz``. The package of each group defines one as ``GROUP``."""

    commands: Mapping[str, str]
    """The names of the commands, each also a module of the package, with the first sentence of its help."""
    examples: tuple[str, ...]


@dataclass(frozen=True, eq=False)
class Parameter:
    """An option or argument of a command, and the parameter of the command's function that gets its value."""

    group: str
    """The parameter of the function whose group has this option; empty if the option is a parameter itself."""
    name: str
    kind: Any
    """The type of its value."""
    declared: Option | Argument
    default: Any
    """MISSING if a value is required."""
    panel: str | None


def parameters_of(run: Callable[..., int | None]) -> tuple[dict[str, type], list[Parameter]]:
    """Return the groups of options that a command's function takes, and a list of all its options and arguments.

    The groups are dataclasses, by the name of the function's parameter. The list includes the options in the groups.
    """
    hints = get_type_hints(run, include_extras=True)
    groups: dict[str, type] = {}
    parameters: list[Parameter] = []
    for name, parameter in inspect.signature(run).parameters.items():
        hint = hints[name]
        if is_dataclass(hint) and isinstance(hint, type):
            groups[name] = hint
            parameters += options_of(hint, name)
        else:
            default = MISSING if parameter.default is inspect.Parameter.empty else parameter.default
            parameters.append(Parameter("", name, *_kind_and_option(hint), default, None))
    return groups, parameters


def arguments_of(groups: dict[str, type], values: dict[Parameter, Any]) -> dict[str, Any]:
    """Return the arguments for a command's function, by the names of its parameters.

    ``values``: the value of each option or argument. ``groups``: the first result of ``parameters_of``. The function
    gets one object for each group, with the values of the group's options. Raises an error for a wrong output file.
    """
    arguments = {parameter.name: value for parameter, value in values.items() if not parameter.group}
    for name, group in groups.items():
        arguments[name] = group(**{option.name: value for option, value in values.items() if option.group == name})
    if any(value and parameter.declared.role for parameter, value in values.items()):  # saves an import
        _check_files(values)
    return arguments


_COMPRESSED = (".gz", ".gzip", ".tgz", ".zst", ".zstd", ".xz", ".lzma", ".lz4", ".bz2", ".zip", ".7z")


def _check_files(values: dict[Parameter, Any]) -> None:
    """Raise WrongUsage or CommandFailed if an output among the ``values`` cannot be written, or would do damage.

    Print a note if the name of a capture to write promises a compression.
    """
    from scapy_chitchat.capture.files.overwrite_check import NamedFile, OutputError, OutputIsArgument, check_outputs

    files: list[NamedFile] = []
    for parameter, value in values.items():
        if value and (role := parameter.declared.role):
            option = parameter.declared.names[0] if isinstance(parameter.declared, Option) else ""
            files += [NamedFile(option, role, str(path)) for path in (value if isinstance(value, list) else [value])]
    try:
        check_outputs(files)
    except OutputError as error:
        raise (CommandFailed if isinstance(error, OutputIsArgument) else WrongUsage)(str(error)) from None
    for file in files:
        if file.option == "-w" and file.path.lower().endswith(_COMPRESSED):
            complain(f"{file.path} will not be compressed, despite its name: -w writes plain pcapng")


def options_of(group: type, parameter: str = "") -> list[Parameter]:
    """Return the options in the dataclass ``group``, which the command's function takes as ``parameter``."""
    hints = get_type_hints(group, include_extras=True)
    options = []
    for field in fields(group):
        default = field.default_factory() if field.default_factory is not MISSING else field.default
        declaring = next(base for base in group.__mro__ if field.name in inspect.get_annotations(base))
        panel = declaring.__dict__.get("PANEL")
        options.append(Parameter(parameter, field.name, *_kind_and_option(hints[field.name]), default, panel))
    return options


def words_of(group: Any, names: Iterable[str]) -> list[str]:
    """Return the words of a command line that give the fields ``names`` of the dataclass ``group`` their values."""
    options = {option.name: option for option in options_of(type(group))}
    words: list[str] = []
    for name in names:
        option, value = options.get(name), getattr(group, name, None)
        if option and value not in (option.default, []) and isinstance(option.declared, Option):
            usage = option.declared.names[-1]
            for item in value if isinstance(value, list) else [value]:
                words += [usage] if item is True else [usage, str(item)]
    return words


def _kind_and_option(hint: Any) -> tuple[Any, Option | Argument]:
    """Split a type hint with ``Annotated`` into the type of the value, and the declared option or argument.

    If the default is None, Python 3.10 puts ``Optional`` around the hint, which is ignored here.
    """
    kind, declared = get_args(next((part for part in get_args(hint) if get_origin(part) is Annotated), hint))
    return kind, declared
