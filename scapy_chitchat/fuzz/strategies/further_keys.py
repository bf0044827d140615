# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes up *further keys*, such as ``job:export2`` for ``job:export``, which no other member has.

If several members have the same key, an application often reads only one of their values, such as the newest. Nothing
can outrank the value of a further key.
"""

import re
from collections.abc import Container, Iterator

from scapy_chitchat.net.host_patterns import DOMAIN, HOST_WORDS
from scapy_chitchat.net.hosts import has_host

_HOST_HINT = re.compile(
    "|".join((*HOST_WORDS, "proxy", "upstream", "listen", "url", r"(?<![a-z])(uri|ip)s?(?![a-z])")), re.I
)


def own_name(key: str) -> str:
    """Return ``export`` for ``job:export``. Return "" if a key doesn't end in such a part, or may contain a host."""
    found = re.search(r"(?<=[:/])[\w-]+\Z", key)
    if found is None or may_contain_host(key):
        return ""
    return found[0]


def may_contain_host(text: str) -> bool:
    """Return True if a string has a word such as "peer" or "localhost", or anything in the shape of a host."""
    has_domain = any(match["host"] for match in DOMAIN.finditer(text))
    has_shape = has_domain or has_host(text) or has_host(text.partition(":")[2])  # as in via:db:7280
    return has_shape or bool(_HOST_HINT.search(text))


def further_keys(key: str, numbers: Iterator[int], real_keys: Container[str]) -> Iterator[str]:
    """Yield further keys for a key that has an ``own_name``. Each of them uses up one of the ``numbers``."""
    name = own_name(key)
    candidates = (key.removesuffix(name) + numbered(name, number) for number in numbers)
    return (candidate for candidate in candidates if candidate not in real_keys)


def numbered(real_id: str, number: int) -> str:
    """Return an ID that looks like a real one, but ends with the given number."""
    if len(real_id) >= 8:
        return f"{real_id[:-5]}{number:05}"  # keep the length, in case it has a fixed format like a UUID
    return f"{real_id.rstrip('0123456789')}{number}"
