# SPDX-License-Identifier: GPL-2.0-or-later
"""Replaces the strings and addresses in messages with aliases, padded so that the messages keep about their size."""

import random
import string
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import cache, lru_cache, partial
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import chain, product
from operator import attrgetter
from typing import Any, get_origin

import zstandard
from msgspec import structs

from scapy_chitchat.capture.anonymize.kept_words import QUICKWIT_KEYS, WordKind, is_quickwit_value, words_of
from scapy_chitchat.capture.datagrams import Datagram
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.addresses import sort_key
from scapy_chitchat.records.classes import Message, Syn
from scapy_chitchat.records.codec import ENUM_FIELDS, decode, encode
from scapy_chitchat.util.pod_names import RANDOM_CHARACTERS
from scapy_chitchat.wire.encoding.headers import version_of
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, STREAM_LIMIT

PREFIXES = {"value": "v", "key": "k", "cluster_id": "cluster", "word": "id"}
"""How the aliases begin. A *word* is a part of a node ID, whose alias must not look like Kubernetes' random letters."""

NAME_NOISE = string.ascii_letters + string.digits
VALUE_NOISE = NAME_NOISE + string.punctuation
NOISE_LEVELS = [step / 256 for step in range(3 * 256 + 1)]
"""Noise is random padding that keeps an alias from compressing too well. A higher level makes messages larger."""

_MIN_NOISY_LENGTH = 4
"""There are so few shorter codes that we can't afford to give each word two of them."""
_MAX_CACHED_RECORDS = 8192
"""Enough for the nodes of a large cluster and the changes that are spreading through it at one time."""
_COMPRESSOR = zstandard.ZstdCompressor()
"""All aliases share it, because setting one up takes longer than compressing a short string."""


@lru_cache(maxsize=256)  # aliases of the same length have the same shared noise
def noise(seed: str, alphabet: str, length: int) -> str:
    """Return random text. The seed must never depend on anything private, which could be guessed from the result."""
    return "".join(random.Random(seed).choices(alphabet, k=length))


class TextAlias:
    """Replaces a string with a numbered name, padded to the same length with noise and underscores."""

    def __init__(self, field: str, number: int, original: bytes) -> None:
        self.number = number
        self.name = f"{PREFIXES.get(field, 'text')}{number}"
        self.length = len(original)
        # This much noise compresses to about the size that the original does, since a character has 6.5 random bits.
        self.noise_length = min(len(_COMPRESSOR.compress(original)) * 8 / 6.5, self.length)
        alphabet = NAME_NOISE if field == "word" else VALUE_NOISE
        self.shared_noise = noise(field, alphabet, self.length)
        self.own_noise = noise(self.name, alphabet, self.length)
        self.set_level(0)

    def set_level(self, level: float) -> None:
        """Choose the padding.

        Up to level 1, it gains noise that other aliases share. That imitates similar values, which are large on their
        own but compress well together. By level 2, all of its noise is unique, and level 3 has twice as much.
        """
        self.level = level
        rounding = self.number % 16 / 16  # otherwise, all the aliases of one length would grow in a single large step
        shared = int(self.noise_length * min(level, 1) + rounding)
        own = int(self.noise_length * max(level - 1, 0) + rounding)
        padded = f"{self.name}_{self.own_noise[:own]}{self.shared_noise[own:shared]}"
        # The final underscore keeps `diagnose` from mistaking the noise for the random end of a pod's name.
        self.text = padded[: max(self.length - 1, len(self.name))].ljust(self.length, "_")

    def shorten(self) -> None:
        """Switch to a less readable name if the usual one is longer than the original string."""
        if len(self.name) > self.length:
            self.name = f"{self.number:X}"
            self.set_level(self.level)


class IpAlias:
    """Replaces an address with one of the same kind, such as loopback, since `diagnose` checks the kind."""

    def __init__(self, number: int, original: IPv4Address | IPv6Address) -> None:
        if isinstance(original, IPv4Address):
            base = "127.198.0.0" if original.is_loopback else "239.198.0.0" if original.is_multicast else "198.18.0.0"
        else:
            base = "ff0e::db8:0:0" if original.is_multicast else "2001:db8::"
        self.address = ip_address(base) + number
        self.set_level(0)

    def set_level(self, level: float) -> None:
        """Put up to 64 random bits in the middle of an IPv6 address. Like a string, it has them all at level 2."""
        self.level = level
        has_room = self.address.version == 6 and not self.address.is_multicast
        bits = int(64 * min(level - 1, 1)) if has_room and level > 1 else 0
        self.text = str(self.address + (random.Random(int(self.address)).getrandbits(bits) << 32))

    def shorten(self) -> None:
        """Do nothing, because an address has a fixed length."""


class CodeAlias:
    """Replaces a word that has no room for a numbered name, or that has to look like Kubernetes' random letters."""

    def __init__(self, plain: str, noisy: str, threshold: float) -> None:
        """``noisy`` takes the place of ``plain`` at the ``threshold`` level."""
        self._plain, self._noisy, self._threshold = plain, noisy, threshold
        self.set_level(0)

    def set_level(self, level: float) -> None:
        """Choose one of the two codes."""
        self.level = level
        self.text = self._noisy if level >= self._threshold else self._plain

    def shorten(self) -> None:
        """Do nothing, because it is as short as it can be."""


class Codes:
    """Hands out distinct strings of the letters of an alphabet."""

    def __init__(self, alphabet: str) -> None:
        self._alphabet = alphabet
        self._taken: set[str] = set()
        self._sequences: dict[int, Iterator[str]] = {}
        self._random = random.Random(0)

    def alias(self, length: int, *, is_always_noisy: bool = False) -> CodeAlias:
        """Return a new alias. It is only longer than ``length`` if all the codes of that length are taken."""
        plain = self._at_random(length) if is_always_noisy else self._next(length)
        has_spare_codes = length >= _MIN_NOISY_LENGTH and not is_always_noisy
        noisy = self._at_random(length) if has_spare_codes else plain
        return CodeAlias(plain, noisy, threshold=self._random.uniform(1, 2))  # so that they don't all switch at once

    def _next(self, length: int) -> str:
        codes = self._sequences.setdefault(length, map("".join, product(self._alphabet, repeat=length)))
        return self._take_first(codes) or self._next(length + 1)

    def _at_random(self, length: int) -> str:
        draws = ("".join(self._random.choices(self._alphabet, k=length)) for _ in range(10))
        return self._take_first(draws) or self._next(length)

    def _take_first(self, codes: Iterable[str]) -> str:
        """Take the first code that is still free, and return it. Return an empty string if there is none."""
        code = next((code for code in codes if code not in self._taken), "")
        self._taken.add(code)
        return code


Alias = TextAlias | IpAlias | CodeAlias
type _Template = Sequence[Alias | str]
"""The parts of a string's replacement. It refers to aliases instead of copying their text, so it's safe to cache."""


def _text_of(template: _Template) -> str:
    """Return a replacement at the current noise levels of its aliases."""
    if len(template) == 1 and not isinstance(template[0], str):  # a shortcut for keys and values
        return template[0].text
    return "".join([part if isinstance(part, str) else part.text for part in template])


@cache
def _key_getter(kind: type) -> Callable[[Any], Any]:
    """Return a function that gives a record's cache key. It leaves out numbers and lists, which have no aliases."""
    fields = [field for field in structs.fields(kind) if get_origin(field.type) is not tuple]
    return attrgetter("__class__", *(field.name for field in fields if field.type not in (int, int | None)))


def _lists(message: Message) -> dict[str, tuple[Any, ...]]:
    return {name: value for name, value in structs.asdict(message).items() if isinstance(value, tuple)}


class Aliases:
    """Assigns each string or address a stable alias. Aliases are numbered in order, so they can't be reversed."""

    def __init__(self, kept_keys: Collection[str], stream_limit: int = STREAM_LIMIT) -> None:
        self.decode = partial(decode, limit=stream_limit)
        self.kept_keys = kept_keys
        self.unused_keys = set(kept_keys)
        self.given: dict[str, dict[str, Alias]] = {field: {} for field in ("ip", *PREFIXES)}
        self.kept: set[str] = set()
        """The keys and the words in node IDs that have stayed, without the user having asked for it."""
        self._node_ids: dict[str, _Template] = {}
        self._recent_templates: dict[Any, dict[str, _Template]] = {}
        """The results of ``_templates``. Gossip repeats the same strings in message after message."""
        self._capitals = Codes(string.ascii_uppercase)
        self._pod_letters = Codes(RANDOM_CHARACTERS.rstrip(string.digits))  # digits could pass for a pod's number

    def listed(self) -> Iterator[tuple[str, str]]:
        """Yield each alias, without any padding at its end, and what it stands for."""
        for field, given in self.given.items():
            if field != "word":
                yield from ((alias.text.partition("_")[0], text) for text, alias in given.items())
        yield from ((_text_of(template), text) for text, template in self._node_ids.items())

    def record(self, message: Message) -> Message:
        """Return an anonymized message."""
        lists = {}
        for name, old_items in _lists(message).items():
            items = map(self._with_aliases, old_items)
            lists[name] = tuple(sorted(items, key=sort_key) if name == "digest" else items)
        anonymized: Message = structs.replace(self._with_aliases(message), **lists)
        return anonymized

    def rebuilt(self, message: Message) -> bytes:
        """Return the bytes of an anonymized message."""
        return encode(self.record(message))

    def used_in(self, message: Message) -> set[Alias]:
        """Return the aliases that a message needs, assigning any that are new."""
        records = chain([message], *_lists(message).values())
        parts = {*template for record in records for template in self._templates(record).values()}
        return {part for part in parts if not isinstance(part, str)}

    def ip(self, text: str) -> str:
        """Return an IP address's alias."""
        return _text_of(self._ip(text))

    def endpoints(self, old: Datagram) -> Endpoints:
        """Return a datagram's anonymized source and destination."""
        return Endpoints(self.ip(old.source), old.source_port, self.ip(old.destination), old.destination_port)

    def _with_aliases(self, record: Any) -> Any:
        texts = {name: _text_of(template) for name, template in self._templates(record).items()}
        return structs.replace(record, **texts)

    def _templates(self, record: Any) -> dict[str, _Template]:
        """Return the template for each private string in a message or list item, keyed by field name."""
        key = _key_getter(record.__class__)(record)
        templates = self._recent_templates.get(key)
        if templates is None:
            if len(self._recent_templates) >= _MAX_CACHED_RECORDS:
                self._recent_templates.clear()
            templates = {name: self._template(name, text) for name, text in self._private_strings(record).items()}
            self._recent_templates[key] = templates
        return templates

    def _private_strings(self, record: Any) -> dict[str, str]:
        """Return the fields that need an alias. Even unknown strings get one, but an empty string stays empty."""
        fields = structs.asdict(record)
        self.unused_keys.discard(fields.get("key", ""))
        kept = {name for name in fields if (type(record).__name__, name) in ENUM_FIELDS}
        if isinstance(record, Message):
            kept.add("type")
        key = fields.get("key")
        if key in self.kept_keys:
            kept.update(("key", "value"))
        elif key in QUICKWIT_KEYS:
            self.kept.add(key)
            kept.update(("key", "value") if is_quickwit_value(key, fields["value"]) else ("key",))
        return {name: value for name, value in fields.items() if isinstance(value, str) and value and name not in kept}

    def _template(self, field: str, text: str) -> _Template:
        if field == "gossip_advertise_addr":
            return self._socket_address(text)
        if field == "node_id":
            return self._node_id(text)
        given = self.given.setdefault(field, {})
        if text not in given:
            given[text] = TextAlias(field, len(given) + 1, text.encode())
        return (given[text],)

    def _node_id(self, text: str) -> _Template:
        """Replace a node ID word by word, because pod names show which nodes do the same job."""
        if text not in self._node_ids:
            self._node_ids[text] = [self._word(word, kind) for word, kind in words_of(text)]
        return self._node_ids[text]

    def _word(self, word: str, kind: WordKind) -> Alias | str:
        if kind == "kept":
            self.kept.add(word)
            return word
        given = self.given["word"]
        if word not in given:
            data = word.encode()
            numbered = TextAlias("word", len(given) + 1, data)
            if kind == "random":
                given[word] = self._pod_letters.alias(len(data), is_always_noisy=len(data) > _MIN_NOISY_LENGTH)
            elif len(numbered.name) > len(data):
                given[word] = self._capitals.alias(len(data))
            else:
                given[word] = numbered
        return given[word]

    def _socket_address(self, text: str) -> _Template:
        host, _, port = text.rpartition(":")
        ip = self._ip(host.strip("[]"))
        return ("[", *ip, f"]:{port}") if host.startswith("[") else (*ip, f":{port}")

    def _ip(self, text: str) -> _Template:
        given = self.given["ip"]
        if text not in given:
            ip = ip_address(text)
            if isinstance(ip, IPv6Address) and ip.ipv4_mapped:
                return "::ffff:", *self._ip(str(ip.ipv4_mapped))
            if ip.is_unspecified or text == "::1":
                return (text,)
            given[text] = IpAlias(len(given) + 1, ip)
        return (given[text],)


def match_sizes(payloads: Iterable[bytes], aliases: Aliases, fields: Collection[str]) -> None:
    """Add noise to the aliases of some fields, so that the messages compress to about their original sizes.

    An alias must be the same in every message, so the largest message that uses it decides its noise level.
    """

    def size_at(level: float, message: Message, adjustable: Iterable[Alias]) -> int:
        for alias in adjustable:
            alias.set_level(level)
        return len(aliases.rebuilt(message))

    undecided = {*aliases.given[field].values() for field in fields}
    for payload in sorted(payloads, key=len, reverse=True):
        if not undecided:
            break
        message = aliases.decode(payload)
        if adjustable := aliases.used_in(message) & undecided:
            size = partial(size_at, message=message, adjustable=adjustable)
            too_high = bisect_left(NOISE_LEVELS, len(payload) + 1, lo=1, key=size)
            for alias in adjustable:
                alias.set_level(NOISE_LEVELS[too_high - 1])
            undecided -= adjustable


def shrink_to_fit(payload: bytes, aliases: Aliases) -> bool:
    """Shrink a message's aliases until it fits in a datagram, if that is possible. Return whether any changed."""
    message = aliases.decode(payload)
    before = {alias: alias.text for alias in aliases.used_in(message)}
    for alias in before:
        alias.shorten()
    while len(aliases.rebuilt(message)) > MAX_DATAGRAM and any(alias.level for alias in before):
        for alias in before:
            alias.set_level(max(alias.level - 0.02, 0))
    return any(alias.text != text for alias, text in before.items())


def rebuild_all(payloads: Sequence[bytes], aliases: Aliases) -> list[bytes]:
    """Return the anonymized bytes of each message, as close to its original size as the aliases allow."""
    distinct = dict.fromkeys(payloads)  # a node sends the same Syn to several peers, and most Acks are empty
    # V0 doesn't compress its digests. They are measured on their own, so that names don't make up for a delta's size.
    compressed = (aliases.decode(payload) for payload in distinct if version_of(payload) > 0)
    digests = (encode(Syn(message.version, digest=getattr(message, "digest", ()))) for message in compressed)
    match_sizes(digests, aliases, ("word", "ip"))
    match_sizes(distinct, aliases, ("key", "value"))
    while True:  # shrinking one message changes all the others that use its aliases
        rebuilt = {payload: aliases.rebuilt(aliases.decode(payload)) for payload in distinct}
        too_large = [payload for payload in payloads if len(rebuilt[payload]) > MAX_DATAGRAM]
        changed = [shrink_to_fit(payload, aliases) for payload in too_large]
        if not any(changed):
            return [rebuilt[payload] for payload in payloads]
