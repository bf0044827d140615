# SPDX-License-Identifier: GPL-2.0-or-later
"""Formats signatures for python.py. They omit most annotations, and show the values of constants used as defaults."""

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
from tools.reference.public_names import Name
from tools.reference.python_types import display_type, has_entry

_MEBIBYTE = 2**20
_LINE_WIDTH = 100
_CONSTANT_NAME = re.compile(r"\b[A-Z_]{2,}\b")


def code_block(*signatures: str) -> str:
    """Return signatures as a Markdown code block. To wrap only after commas, other spaces are temporarily hidden."""
    unbreakable = (re.sub("(?<!,) ", "\0", signature).replace("'", '"') for signature in signatures)
    lines = "\n".join(fill(text, _LINE_WIDTH, subsequent_indent="    ", break_on_hyphens=False) for text in unbreakable)
    return f"```python\n{lines}\n```".replace("\0", " ")


def has_own_init(cls: type) -> bool:
    """Return True if a class defines its own ``__init__``. Exceptions don't count, since users don't create them."""
    return "def __init__" in inspect.getsource(cls) and not issubclass(cls, Exception)


def constructor(name: Name) -> str:
    """Return the signature of a class, or an empty string if users don't create it."""
    cls = name.thing
    if issubclass(cls, Packet):
        parameters = [f"{field.name}={format_default(field.default)}" for field in cls.fields_desc]
        if issubclass(cls, AboutNode):
            parameters.append("gossip_advertise_addr=None")
    elif has_own_init(cls):
        return function_signature(name.name, cls.__init__)
    elif issubclass(cls, AnsweringMachine):  # Scapy passes the constructor's keywords on to parse_options
        _, *options = inspect.signature(cls.parse_options).parameters.values()
        parameters = ["*", *(f"{option.name}={format_default(option.default)}" for option in options), "**kwargs"]
    elif name.is_input:
        parameters = list(_data_class_parameters(cls, name.member_names()))
    else:
        return ""
    return f"{name.name}({', '.join(parameters)})"


def function_signature(title: str, function: Any) -> str:
    """Return a function's signature. A parameter's type is only shown if it's required and the type is documented."""
    (definition,) = ast.parse(dedent(inspect.getsource(function))).body
    arguments = definition.args
    arguments.args = [argument for argument in arguments.args if argument.arg not in ("self", "cls")]
    for index in reversed(range(len(arguments.kwonlyargs))):
        if arguments.kwonlyargs[index].arg.startswith("_"):  # only the package itself passes these
            del arguments.kwonlyargs[index], arguments.kw_defaults[index]
    required = arguments.args[: len(arguments.args) - len(arguments.defaults)]
    for argument in filter(None, (*arguments.args, *arguments.kwonlyargs, arguments.vararg, arguments.kwarg)):
        annotation = ast.unparse(argument.annotation)
        is_shown = argument in required and has_entry(annotation)
        argument.annotation = ast.Name(display_type(annotation, function)) if is_shown else None
    for defaults in (arguments.defaults, arguments.kw_defaults):
        for index, default in enumerate(defaults):
            if default and _CONSTANT_NAME.search(ast.unparse(default)):  # readers can't look up a private constant
                value = eval(ast.unparse(default), inspect.unwrap(function).__globals__)
                defaults[index] = ast.Name(format_default(value))
    parameters = ast.unparse(arguments)
    parameters = parameters.replace("'", '"')
    result = display_type(ast.unparse(definition.returns), function)
    return f"{title}({parameters}) -> {result}".removesuffix(" -> None")


def _data_class_parameters(cls: type, public_names: list[str]) -> Iterator[str]:
    """Yield the parameters of a data class, with their defaults."""
    fields: Iterable[Any] = ()
    if issubclass(cls, msgspec.Struct):
        fields = msgspec.structs.fields(cls)
    elif dataclasses.is_dataclass(cls):
        fields = dataclasses.fields(cls)
    factory_defaults = {field.name: field.default_factory() for field in fields if callable(field.default_factory)}
    parameters = [param for param in inspect.signature(cls).parameters.values() if param.name in public_names]
    for kind, group in groupby(parameters, lambda param: param.kind):
        if kind is inspect.Parameter.KEYWORD_ONLY:
            yield "*"
        for param in group:
            default = factory_defaults.get(param.name, param.default)
            yield param.name if default is param.empty else f"{param.name}={format_default(default)}"


def format_default(default: object) -> str:
    """Return a default value as Python code. An options object such as ``Pace()`` is shown without arguments."""
    if default is msgspec.UNSET:
        return "UNSET"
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
