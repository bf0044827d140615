# SPDX-License-Identifier: GPL-2.0-or-later
"""Shortens the lists in a value, so that values can be compared regardless of how many items they have.

A node's list of partitions or peers changes whenever our members come and go. That must not look like a new kind of
value, which would be tested all over again.
"""

from __future__ import annotations

import re

_REPEATED_ITEM = re.compile(r"(?<![^,;| =\[])([^,;| =\[\]]+)(?:[,;| ] ?\1)+(?![^,;| \]])")


def with_short_lists(masked: str) -> str:
    """Keep only one of each run of equal items. The numbers and IDs in the text must already have been masked."""
    return _REPEATED_ITEM.sub(r"\1", masked)
