# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns a command's positional arguments into a filter expression, or tells the user what to type instead."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Sequence
from glob import glob

from scapy_chitchat.cli.common import WrongUsage, complain
from scapy_chitchat.net.filter_expression import Expression, UnsupportedFilter, starts_like_filter


def parse_filter(words: Sequence[str], *, if_unsupported: str, if_no_filter: str) -> Expression | None:
    """Return the filter in ``words``, if any. Raises WrongUsage, with the given advice where that applies."""
    text = " ".join(" ".join(words).split())
    if not text:
        return None
    if display_filter := re.match(r"udp\.(src|dst|)port ?(?:==|eq) ?(\d+)", text):
        equivalent = " ".join(filter(None, ["udp", display_filter[1], "port", display_filter[2]]))
        raise WrongUsage(f"{display_filter[0]!r} is a Wireshark display filter: write {equivalent!r} instead")
    if not starts_like_filter(text.lower()):
        raise WrongUsage(f"{text.split()[0]!r} doesn't start a filter such as 'udp port 7280': {if_no_filter}")
    try:
        return Expression(text)
    except UnsupportedFilter as error:
        raise WrongUsage(f"{error} in a filter; {if_unsupported}") from None
    except ValueError as error:
        raise WrongUsage(f"cannot use this filter: {error}") from None


def warn_of_filter_among(files: Sequence[str], advice: str) -> None:
    """Print ``advice`` if one of the arguments starts a filter. Existing files are exempt, even one called udp."""
    for word in files:
        if not os.path.lexists(word) and starts_like_filter(word) and not glob(word):
            complain(f"{word!r} is being read as a file name; {advice}")
            return


def explain_limits(expression: Expression, say: Callable[[str], None] = complain) -> None:
    """Say which parts of a filter won't select what they do in tcpdump."""
    from scapy_chitchat.capture.headers.tunnels import PORTS

    if expression.other_protocols:
        say(f"only UDP is captured, so nothing matches {' or '.join(expression.other_protocols)}")
    if any(str(port) in expression.words for port in PORTS):
        say("a filter tests the packet inside a tunnel, so give the gossip port (a live capture needs --tunnels too)")
