# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges the delays that ``follow`` shows, going only by the digests in the capture.

If a version was first announced during the capture, each member that was then seen without it, and later with it, must
have a delay.
"""

import json
from collections import defaultdict

from scapy_chitchat import read_messages
from tests.support.commands import run

_SLACK = 3
"""Seconds by which a time may be off. A version that is announced this early in the capture may be older."""


def mistakes(_simulation, _view, capture):
    statements = _statements(capture)
    start = min(stated[0][0] for by_sender in statements.values() for stated in by_sender.values())
    for step in map(json.loads, run("follow", "--json", "*", capture).stdout.splitlines()):
        owner, version = (step["node_id"], step["generation_id"]), step["version"]
        arrivals = {}
        for sender, stated in statements[owner].items():
            if arrived := next((time for time, highest in stated if highest >= version), None):
                arrivals[sender] = arrived
        announced = min(arrivals.values(), default=start)
        if announced < start + _SLACK:
            continue
        shown = {(row["node_id"], row["generation_id"]): row["time"] for row in step["observers"]}
        for sender, arrived in arrivals.items():
            was_member = statements[sender][sender][0][0] < announced
            lacked_at = [time for time, _ in statements[owner][sender] if announced < time < arrived]
            if sender == owner or not was_member or not lacked_at:
                continue
            subject = f"{owner[0]} {step['key']} version {version} on {sender[0]}"
            if shown.get(sender) is None:
                yield "delay withheld", subject
            elif not lacked_at[-1] - _SLACK <= shown[sender] <= arrived + _SLACK:
                yield "wrong delay", subject


def _statements(capture):
    """Return the time and max_version of each digest entry, by the generation that it is about and its sender."""
    statements = defaultdict(lambda: defaultdict(list))
    for captured in read_messages(capture):
        digest, source, time = getattr(captured.message, "digest", ()), captured.source, float(captured.time)
        if own := [entry for entry in digest if entry.gossip_advertise_addr == source]:
            sender = max(own, key=lambda entry: entry.generation_id)
            for entry in digest:
                by_sender = statements[entry.node_id, entry.generation_id]
                by_sender[sender.node_id, sender.generation_id].append((time, entry.max_version))
    return statements
