# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks whether corrected messages still make the cluster engine report problems."""

from __future__ import annotations

from scapy_chitchat import Cluster
from tests.support.scripted_gossip import (
    TROUBLE_EVENTS,
)


def troubles(messages):
    """The troubles that the engine finds in messages."""
    cluster = Cluster()
    happened = [event for message in messages for event in cluster.feed(message)] + cluster.finish()
    return [event.event for event in happened if event.event in TROUBLE_EVENTS]
