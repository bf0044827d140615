# SPDX-License-Identifier: GPL-2.0-or-later
"""Damages a stream of captured messages at random.

``drop_messages`` only removes messages, so whatever an engine is certain of must still be true. ``mutate_messages``
also duplicates, shuffles, truncates and alters them. The result is meaningless, and an engine only has to survive it.
"""

import random
from collections.abc import Callable
from typing import Any

import msgspec

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.records.codec import encode
from tests.support.judging.traffic import Messages

NUMBERS = (0, 1, 2, 255, 1 << 32, (1 << 63) - 1, 1 << 63, (1 << 64) - 2, (1 << 64) - 1)
"""Replacements for a number: boundary values, and ones so large that counting up to them would never finish."""


def drop_messages(messages: Messages, rng: random.Random) -> list[CapturedMessage]:
    """Remove messages at random, in bursts, from one sender, to one receiver, or before some point."""
    kind = rng.randrange(5)
    if kind == 0:
        share = rng.random() * 0.8
        return [message for message in messages if rng.random() >= share]
    if kind == 1:
        return _without_bursts(messages, rng)
    if kind == 2:
        sender, share = rng.choice(messages).source, rng.random()
        return [message for message in messages if message.source != sender or rng.random() >= share]
    if kind == 3:
        receiver, share = rng.choice(messages).destination, rng.random()
        return [message for message in messages if message.destination != receiver or rng.random() >= share]
    return list(messages[rng.randrange(len(messages)) :])


def _without_bursts(messages: Messages, rng: random.Random) -> list[CapturedMessage]:
    kept: list[CapturedMessage] = []
    index = 0
    while index < len(messages):
        length = 1 + rng.randrange(200)
        if rng.random() < 0.6:
            kept += messages[index : index + length]
        index += length
    return kept


def mutate_messages(messages: Messages, rng: random.Random) -> list[CapturedMessage]:
    """Apply one to four of the MUTATIONS."""
    changed = [message.datagram for message in messages]
    for _ in range(rng.randint(1, 4)):
        changed = rng.choice(MUTATIONS)(changed, rng)
    return [CapturedMessage(datagram) for datagram in changed]


Datagrams = list[Datagram]


def _on_some(
    share: float, change: Callable[[Datagram, random.Random], Datagram]
) -> Callable[[Datagrams, random.Random], Datagrams]:
    """Return a mutation that applies ``change`` to this fraction of the datagrams."""

    def mutation(datagrams: Datagrams, rng: random.Random) -> Datagrams:
        return [change(datagram, rng) if rng.random() < share else datagram for datagram in datagrams]

    mutation.__name__ = change.__name__
    return mutation


def _overwrite_bytes(datagram: Datagram, rng: random.Random) -> Datagram:
    data = bytearray(datagram.data)
    for _ in range(rng.randint(1, 3)):
        data[rng.randrange(len(data))] = rng.randrange(256)
    return datagram._replace(data=bytes(data))


def _truncate(datagram: Datagram, rng: random.Random) -> Datagram:
    return datagram._replace(data=datagram.data[: rng.randrange(4, len(datagram.data) + 1)])


def _shift_time(datagram: Datagram, rng: random.Random) -> Datagram:
    shift = rng.choice((-1, 1)) * rng.randrange(1 << rng.randrange(1, 40))
    return datagram._replace(time=max(0, datagram.time + shift))


def _corrupt_records(datagram: Datagram, rng: random.Random) -> Datagram:
    """Decode the message, put extreme numbers into its digest and delta, sometimes repeat an item, and encode it."""
    message: Any = CapturedMessage(datagram).message
    if message is None:
        return datagram
    for name in ("digest", "delta"):
        items = list(getattr(message, name, ()))
        if not items:
            continue
        place = rng.randrange(len(items))
        items[place] = _with_extreme_number(items[place], rng)
        if rng.random() < 0.3:
            items.insert(rng.randrange(len(items)), rng.choice(items))
        message = msgspec.structs.replace(message, **{name: tuple(items)})
    try:
        return datagram._replace(data=encode(message))
    except ValueError:
        return datagram


def _with_extreme_number(item: Any, rng: random.Random) -> Any:
    numbers = [name for name in item.__struct_fields__ if isinstance(getattr(item, name), int)]
    name = rng.choice(numbers)
    near = max(0, getattr(item, name) + rng.choice((-2, -1, 1, 2)))
    return msgspec.structs.replace(item, **{name: rng.choice((*NUMBERS, near))})


def _doubled(datagrams: Datagrams, rng: random.Random) -> Datagrams:
    return [datagram for datagram in datagrams for _ in range(2 if rng.random() < 0.2 else 1)]


def _shuffled(datagrams: Datagrams, rng: random.Random) -> Datagrams:
    max_distance = rng.choice((2, 10, 100, len(datagrams)))
    order = sorted(range(len(datagrams)), key=lambda index: index + rng.random() * max_distance)
    times = [datagram.time for datagram in datagrams]
    return [datagrams[index]._replace(time=time) for index, time in zip(order, times, strict=True)]


def _dropped(datagrams: Datagrams, rng: random.Random) -> Datagrams:
    return [datagram for datagram in datagrams if rng.random() < 0.8] or datagrams


def _readdressed(datagrams: Datagrams, rng: random.Random) -> Datagrams:
    def with_another_source(datagram: Datagram) -> Datagram:
        other = rng.choice(datagrams)
        return datagram._replace(source=other.source, source_port=other.source_port)

    return [with_another_source(datagram) if rng.random() < 0.1 else datagram for datagram in datagrams]


def _repeated(datagrams: Datagrams, rng: random.Random) -> Datagrams:
    """Append a second copy of the stream, so that every heartbeat and version goes backwards."""
    length = datagrams[-1].time - datagrams[0].time
    return datagrams + [datagram._replace(time=datagram.time + length) for datagram in datagrams]


MUTATIONS: tuple[Callable[[Datagrams, random.Random], Datagrams], ...] = (
    _on_some(0.1, _overwrite_bytes),
    _on_some(0.1, _truncate),
    _on_some(0.05, _shift_time),
    _on_some(0.3, _corrupt_records),
    _doubled,
    _shuffled,
    _dropped,
    _readdressed,
    _repeated,
)
