# SPDX-License-Identifier: GPL-2.0-or-later
"""The captures that the tests of ``watch`` play. pcaps/README.md describes them."""

from scapy_chitchat import read_messages
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.watching import app_of

HEALTHY_PCAP = PCAPS / "quickwit-healthy.pcap.gz"
"""777 messages from seven Quickwit nodes, over 44 seconds."""
METASTORE_KILLED_PCAP = PCAPS / "quickwit-metastore-killed.pcap.gz"
"""The metastore dies at 8 s, and the other six nodes become NOT_READY between 41 and 44 s."""
ROLLOUT_PCAP = PCAPS / "quickwit-rolling-restart.pcap.gz"
SPLIT_PCAP = DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz"
TWO_CLUSTERS_PCAP = PCAPS / "v0-bad-cluster.pcap"
"""node-0 and node-1 are in one cluster, and node-2 is in another."""


def messages_played(pilot, capture):
    """Return the messages of a capture up to the time that is on the screen."""
    now = app_of(pilot).snapshot.now
    return [message for message in read_messages(capture) if message.nanoseconds <= now]
