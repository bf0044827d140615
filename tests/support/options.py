# SPDX-License-Identifier: GPL-2.0-or-later
"""Lists the options of all commands, for tests of rules that apply to every option."""

from collections.abc import Collection, Iterator
from importlib import import_module
from typing import NamedTuple

from scapy_chitchat import cli
from scapy_chitchat.cli.declarations import Option, Parameter, parameters_of


class CommandOption(NamedTuple):
    """An option or argument of a command."""

    command: str
    parameter: Parameter

    @property
    def option(self) -> list[str]:
        """The words that go before the value: the option's first name, or nothing for a positional argument."""
        declared = self.parameter.declared
        return declared.names[:1] if isinstance(declared, Option) else []

    @property
    def role(self) -> str | None:
        return self.parameter.declared.role

    def __str__(self) -> str:
        return " ".join([self.command, *(self.option or [str(self.parameter.declared.metavar)])])


def all_options(
    package: str = cli.COMMANDS_PACKAGE, commands: Collection[str] = cli.COMMANDS, before: str = ""
) -> Iterator[CommandOption]:
    """Yield every option and argument. ``before`` is the name of the enclosing group of commands, such as "fuzz "."""
    for name in commands:
        module = import_module(f"{package}.{name}")
        if hasattr(module, "GROUP"):
            yield from all_options(module.__name__, module.GROUP.commands, f"{name} ")
        else:
            _, parameters = parameters_of(module.COMMAND.run)
            yield from (CommandOption(before + name, parameter) for parameter in parameters)


ALL_OPTIONS = list(all_options())
