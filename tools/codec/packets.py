# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes wire/generated.py, which reads and writes the items of digests and deltas as Scapy packets."""

from __future__ import annotations

from functools import partial
from typing import Any

from scapy_chitchat.wire import layers
from scapy_chitchat.wireshark.model.names import snake_case
from tools.codec.statements import HEAD, Lines, block, by_protocol, constants, list_reader, reading, variable, writing
from tools.codec.values import DELTA, DIGEST, Value, variants

MODULE = '''\
{head}
"""Reads and writes the items of digests and deltas as packets, quickly, if they are as a node sends them."""

from __future__ import annotations

from collections.abc import Callable
from itertools import repeat
from struct import Struct
from typing import Any

from scapy_chitchat.wire import protocol as enums
from scapy_chitchat.wire.fields import utf8_text
from scapy_chitchat.wire.items import IPS_AND_PORTS, PARSE_ERRORS, SOCKET_SIZES, StuckError, socket_bytes, unpackers
from scapy_chitchat.wire.packet import blank

CHECKSUM = {checksum:#010x}
"""The checksum of the layers from which this module was generated."""

{constants}


{functions}


READERS: dict[str, Callable[..., tuple[list[Any], int]]] = {{"digest": read_digest, "delta": read_delta}}
"""The reader of each list. It also gets the layers of the items, and whether to accept values that nodes refuse."""

WRITERS: dict[str, Callable[..., bytes]] = {{{writers}}}
"""The writer of each item. It gets the packet and the values that it has if no length, tag or IP version is set."""
'''


def reading_item(items: Any, layer: Any, values: list[Value]) -> Lines:
    """Return the lines that read an item.

    ...
    items.append(blank(layers[1], {"key": text(key), "value": text(value), "version": version, ...}))
    """
    lines = reading(values)
    fields = {}
    for value in values:
        name = variable(value.name)
        if value.kind == "address":
            ip, port = (field.name for field in value.fields[1:])
            lines.append(f"{ip}, {port} = IPS_AND_PORTS[{name}]")
            fields |= {ip: ip, port: port}
        elif value.kind == "choice":
            fields[value.name] = f"{name} if leniently else _{value.fields[0].enum.__name__}_known[{name}]"
        elif value.kind == "text":
            fields[value.name] = f"text({name})"
        elif value.kind != "tag":
            fields[value.name] = name
    pairs = ", ".join(f'"{name}": {expression}' for name, expression in fields.items())
    return [*lines, f"items.append(blank(layers[{items.layers.index(layer)}], {{{pairs}}}))"]


def reader(items: Any) -> str:
    """Return ``read_digest`` or ``read_delta``."""
    parameters = "most: int, layers: Any, leniently: bool"
    setup = ["text = utf8_text if leniently else bytes.decode"]
    return list_reader(items, parameters, setup, lambda layer: by_protocol(layer, partial(reading_item, items, layer)))


def source(value: Value) -> str:
    """Return the expression that ``writing`` needs for a value, which is in the writer's parameters."""
    if value.kind == "address":
        return f"socket_bytes({value.fields[1].name}, {value.fields[2].name})"
    if value.kind == "text":
        return f'{variable(value.name)}.encode("utf-8", "surrogateescape")'
    return variable(value.name)


def writer_parameters(layer: Any) -> list[str]:
    """Return a writer's keyword parameters: the layer's fields, apart from its tag and the computed ones."""
    defaults = {}
    for _protocols, values in variants(layer):
        for value in values:
            if value.kind == "tag":
                continue
            # If a value has several fields, the first is its length or IP version.
            for field in value.fields[1:] or value.fields:
                defaults[variable(field.name)] = f" = {field.default!r}" if value.is_conditional else ""
    return [f"{name}: Any{default}" for name, default in defaults.items()]


def writer(layer: Any) -> str:
    """Return the function that writes an item.

    def write_set_max_version_op(item: Any, *, max_version: Any) -> bytes:
        return _write_BQ(2, max_version)
    """
    signature = "item: Any"
    parameters = writer_parameters(layer)
    if parameters:
        signature += ", *, " + ", ".join(parameters)
    lines = [f'"""Return the bytes of a {layer.__name__}."""']
    if len(variants(layer)) > 1:
        lines += [block("for guard in item.guards:", ["guard.check(item)"]), "protocol = item.protocol_version()"]
    lines += by_protocol(layer, lambda values: writing(values, source))
    return block(f"def write_{snake_case(layer.__name__)}({signature}) -> bytes:", lines)


def module() -> str:
    """Return the text of wire/generated.py."""
    functions = "\n\n\n".join([reader(DIGEST), reader(DELTA), *map(writer, layers.ITEMS)])
    writers = ", ".join(f'"{layer.__name__}": write_{snake_case(layer.__name__)}' for layer in layers.ITEMS)
    return MODULE.format(
        head=HEAD, checksum=layers.CHECKSUM, constants=constants(functions), functions=functions, writers=writers
    )
