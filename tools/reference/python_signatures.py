# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the signatures in the Python reference."""

from __future__ import annotations

import ast
import dataclasses
import inspect
import re
from collections.abc import Iterable, Iterator
from enum import Enum
from itertools import groupby
from textwrap import dedent, fill
from typing import Any

import msgspec
from scapy.ansmachine import AnsweringMachine
from scapy.packet import Packet

from scapy_chitchat.wire.layers import AboutNode
from scapy_chitchat.wire.protocol import MAGIC
from tools.reference.python_types import has_entry, shown_type
from tools.surface.declared import Name

_MEBIBYTE = 2**20


def block(*signatures: str) -> str:
    """Return signatures as a block of code, in which lines are only broken after commas."""
    unbreakable = (re.sub("(?<!,) ", "\0", signature).replace("'", '"') for signature in signatures)
    lines = "\n".join(fill(text, 100, subsequent_indent="    ", break_on_hyphens=False) for text in unbreakable)
    return f"```python\n{lines}\n```".replace("\0", " ")


def has_own_init(cls: type) -> bool:
    """Return True if users call an ``__init__`` that is written in this class."""
    return "def __init__" in inspect.getsource(cls) and not issubclass(cls, Exception)


def constructor(name: Name) -> str:
    """Return the signature of a class, or an empty string if users don't create it."""
    cls = name.thing
    if issubclass(cls, Packet):
        parameters = [f"{field.name}={_value(field.default)}" for field in cls.fields_desc]
        if issubclass(cls, AboutNode):
            parameters.append("gossip_advertise_addr=None")
    elif has_own_init(cls):
        return of_function(name.name, cls.__init__)
    elif issubclass(cls, AnsweringMachine):  # Scapy passes the constructor's keywords on to parse_options
        _, *options = inspect.signature(cls.parse_options).parameters.values()
        parameters = ["*", *(f"{option.name}={_value(option.default)}" for option in options), "**kwargs"]
    elif name.is_input:
        parameters = list(_fields(cls, name.member_names()))
    else:
        return ""
    return f"{name.name}({', '.join(parameters)})"


def of_function(title: str, function: Any) -> str:
    """Return the signature of a function. A required parameter shows its type if that has an entry."""
    (definition,) = ast.parse(dedent(inspect.getsource(function))).body
    arguments = definition.args
    arguments.args = [argument for argument in arguments.args if argument.arg not in ("self", "cls")]
    required = arguments.args[: len(arguments.args) - len(arguments.defaults)]
    for argument in filter(None, (*arguments.args, *arguments.kwonlyargs, arguments.vararg, arguments.kwarg)):
        annotation = ast.unparse(argument.annotation)
        is_shown = argument in required and has_entry(annotation)
        argument.annotation = ast.Name(shown_type(annotation, function)) if is_shown else None
    for defaults in (arguments.defaults, arguments.kw_defaults):
        for place, default in enumerate(defaults):
            if default and re.search(r"\b[A-Z_]{2,}\b", source := ast.unparse(default)):  # a private constant
                defaults[place] = ast.Name(_value(eval(source, inspect.unwrap(function).__globals__)))
    parameters = ast.unparse(arguments).replace("lambda :", "lambda:")  # Python 3.10 adds the space
    parameters = parameters.replace("'", '"')
    result = shown_type(ast.unparse(definition.returns), function)
    return f"{title}({parameters}) -> {result}".removesuffix(" -> None")


def _fields(of: type, promised: list[str]) -> Iterator[str]:
    """Yield the parameters of a data class, with their defaults."""
    fields: Iterable[Any] = ()
    if issubclass(of, msgspec.Struct):
        fields = msgspec.structs.fields(of)
    elif dataclasses.is_dataclass(of):
        fields = dataclasses.fields(of)
    made = {field.name: field.default_factory() for field in fields if callable(field.default_factory)}
    parameters = [parameter for parameter in inspect.signature(of).parameters.values() if parameter.name in promised]
    for kind, group in groupby(parameters, lambda parameter: parameter.kind):
        if kind is inspect.Parameter.KEYWORD_ONLY:
            yield "*"
        for parameter in group:
            default = made.get(parameter.name, parameter.default)
            yield parameter.name if default is parameter.empty else f"{parameter.name}={_value(default)}"


def _value(default: object) -> str:
    """Return a default as a program would write it. An object of options is taken to have its own defaults."""
    if isinstance(default, Enum):
        return repr(default.value)
    if isinstance(default, list):  # a layer's default is an instance of a subclass
        return repr(list(default))
    if default == MAGIC:
        return hex(MAGIC)
    if isinstance(default, int) and default > _MEBIBYTE and default % _MEBIBYTE == 0:
        return f"{default // _MEBIBYTE}*1024**2"
    is_plain = type(default).__module__ == "builtins" or isinstance(default, tuple)
    return repr(default) if is_plain else f"{type(default).__name__}()"
