# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates wire/lists/generated.py, which reads and writes digest entries and delta operations as Scapy packets.

Start at ``module_source``, which fills in the template below with one reader per list and one writer per type of item.
The examples in the docstrings show the generated code.
"""

from functools import partial
from itertools import filterfalse
from typing import Any

from scapy_chitchat.wire import layers
from scapy_chitchat.wire.conditions import presence_bytes
from scapy_chitchat.wire.fields import measured_by
from scapy_chitchat.wireshark.model.names import snake_case
from tools.codec import statements
from tools.codec.statements import FILE_HEADER, Lines, block, branch_on_protocol, define_constants, variable_name
from tools.codec.values import LISTS, Value, layouts

MODULE_TEMPLATE = '''\
{head}
"""Reads and writes the items of digests and deltas as packets, quickly, if they are as a node sends them."""

from collections.abc import Callable
from itertools import repeat
from struct import Struct
from typing import Any

from scapy_chitchat.wire import protocol as enums
from scapy_chitchat.wire.encoding.codec_helpers import (
    IPS_AND_PORTS, PARSE_ERRORS, SOCKET_SIZES, StuckError, socket_bytes, unpackers
)
from scapy_chitchat.wire.fields import utf8_text
from scapy_chitchat.wire.items.shortcuts import blank

CHECKSUM = {checksum:#010x}
"""The checksum of the layers from which this module was generated."""

{constants}


{functions}


READERS: dict[str, Callable[..., tuple[list[Any], int]]] = {{{readers}}}
"""The reader of each list. It also gets the layers of the items, and whether to accept values that nodes refuse."""

WRITERS: dict[str, Callable[..., bytes]] = {{{writers}}}
"""The writer of each item. It gets the packet and the values that it has if no length, tag or IP version is set."""
'''


def read_item_statements(list_field: Any, layer: Any, values: list[Value]) -> Lines:
    """Return the lines that read one item and append it to ``items`` as a packet.

    ...
    items.append(blank(layers[1], {"key": text(key), "value": text(value), "version": version, ...}))
    """
    lines = statements.read(values)
    pairs = []
    for value in values:
        name = variable_name(value.name)
        if value.kind == "address":
            ip, port = (field.name for field in value.fields[1:])
            lines.append(f"{ip}, {port} = IPS_AND_PORTS[{name}]")
            pairs += [f'"{ip}": {ip}', f'"{port}": {port}']
        elif value.kind == "choice":
            known = f"_{value.fields[0].enum.__name__}_known[{statements.choice_key(value)}]"
            pairs.append(f'"{value.name}": {name} if leniently else {known}')
        elif value.kind == "text":
            pairs.append(f'"{value.name}": text({name})')
        elif value.kind == "optional":
            byte = variable_name(value.fields[0].name)
            pairs += [f'"{value.fields[0].name}": {byte}', f'**({{"{value.name}": {name}}} if {byte} else {{}})']
        elif value.kind != "tag":
            pairs.append(f'"{value.name}": {name}')
    return [*lines, f"items.append(blank(layers[{list_field.layers.index(layer)}], {{{', '.join(pairs)}}}))"]


def reader_function(list_field: Any) -> str:
    """Return the source of the function that reads a list, such as ``read_digest``."""
    parameters = "most: int, layers: Any, leniently: bool"
    setup = ["text = utf8_text if leniently else bytes.decode"]

    def lines_for(layer: Any) -> Lines:
        return branch_on_protocol(layer, partial(read_item_statements, list_field, layer))

    return statements.list_reader(list_field, parameters, setup, lines_for)


def encode_expression(value: Value) -> str:
    """Return the code that converts a writer's parameters to the number or bytes to write for a value."""
    if value.kind == "address":
        return f"socket_bytes({value.fields[1].name}, {value.fields[2].name})"
    if value.kind == "optional":
        byte, number = (variable_name(field.name) for field in value.fields)
        return f"(_write_B{value.number_format}({byte}, {number}) if {byte} else _write_B({byte}))"
    if value.kind == "text":
        return f'{variable_name(value.name)}.encode("utf-8", "surrogateescape")'
    return variable_name(value.name)


def writer_parameters(layer: Any) -> list[str]:
    """Return a writer's keyword parameters: the layer's fields, apart from its tag and the computed ones."""
    defaults = {}
    for _protocols, values in layouts(layer):
        for value in values:
            if value.kind == "tag":
                continue
            for field in filterfalse(measured_by, value.fields):
                defaults[variable_name(field.name)] = f" = {field.default!r}" if value.is_conditional else ""
    return [f"{name}: Any{default}" for name, default in defaults.items()]


def writer_function(layer: Any) -> str:
    """Return the source of the function that serializes one type of item.

    def write_set_max_version_op(item: Any, *, max_version: Any) -> bytes:
        return _write_BQ(2, max_version)
    """
    signature = "item: Any"
    parameters = writer_parameters(layer)
    if parameters:
        signature += ", *, " + ", ".join(parameters)
    lines = [f'"""Return the bytes of a {layer.__name__}."""']
    if len(layouts(layer)) > 1 or presence_bytes(layer):
        lines += [block("for guard in item.guards:", ["guard.check(item)"]), "protocol = item.protocol_version()"]
    lines += branch_on_protocol(layer, lambda values: statements.write(values, encode_expression))
    return block(f"def write_{snake_case(layer.__name__)}({signature}) -> bytes:", lines)


def module_source() -> str:
    """Return the source of wire/lists/generated.py."""
    functions = "\n\n\n".join([*map(reader_function, LISTS.values()), *map(writer_function, layers.ITEMS)])
    writers = ", ".join(f'"{layer.__name__}": write_{snake_case(layer.__name__)}' for layer in layers.ITEMS)
    constants = define_constants(functions)
    return MODULE_TEMPLATE.format(
        head=FILE_HEADER,
        checksum=layers.CHECKSUM,
        constants=constants,
        functions=functions,
        readers=statements.readers_table(),
        writers=writers,
    )
