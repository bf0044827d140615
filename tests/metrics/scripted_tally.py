# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets tests feed handwritten messages to a ``Tally``."""

from scapy_chitchat.metrics.tally import Tally
from tests.support.scripted_messages import ScriptedEngine


class ScriptedTally(ScriptedEngine):
    """Has the same methods as ``ScriptedEngine``. The nodes A, B and C are called n1, n2 and n3, in cluster "c"."""

    def __post_init__(self):
        self.tally = Tally()

    def feed_captured(self, message):
        self.tally.take(message)
