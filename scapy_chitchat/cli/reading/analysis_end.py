# SPDX-License-Identifier: GPL-2.0-or-later
"""The closing messages of the commands that run the cluster engine on capture files."""

from collections.abc import Sequence

from scapy_chitchat.analysis.reader import EngineReader
from scapy_chitchat.cli.common import complain, counted
from scapy_chitchat.cli.reading.file_input import FileInput
from scapy_chitchat.util.text import either, matches, names

_MAX_NAMES = 20
"""How many node_ids an error lists."""


def finish(source: FileInput, reader: EngineReader, message: str = "", node_ids: Sequence[str] = ()) -> int:
    """Report anything that couldn't be read or had to be corrected, and return the exit code.

    If the command found nothing to show, pass a ``message`` such as "no events match the filters". A more basic reason,
    such as an empty capture, is printed instead if there is one. ``node_ids`` are the node patterns that the user asked
    for, so that we can point out those that don't match any node.
    """
    code = source.exit_code()
    if code == 0 and not reader.messages:
        explain_no_messages(reader)
    elif code == 0 and message:
        nothing = f"{message} in {counted(reader.messages, 'message')}{_unknown_nodes(reader, node_ids)}"
        complain(reader.why_no_digests() or nothing)
    complain(*reader.warnings(), *reader.corrections)
    return code


def explain_no_messages(reader: EngineReader) -> None:
    """Print why no message was counted, unless the warning about the period will say the same."""
    if not reader.origin or reader.period.end < reader.origin or not reader.period.note():
        complain(reader.why_no_messages())


def _unknown_nodes(reader: EngineReader, asked: Sequence[str]) -> str:
    """Return a clause that lists the ``asked`` nodes that don't exist and the nodes that do, or "" if all exist."""
    if not asked:
        return ""
    known = sorted({node.node_id for state in reader.states(()) for node in state.nodes})
    unknown = [name for name in asked if not any(matches(name, node_id) for node_id in known)]
    if not (known and unknown):
        return ""
    return f"; there is no node {either(unknown)}: the nodes seen are {names(known, _MAX_NAMES)}"
