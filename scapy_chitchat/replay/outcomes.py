# SPDX-License-Identifier: GPL-2.0-or-later
"""A migration of stored data: results that 4.0.0 has pickled look for their classes in this module."""

from scapy_chitchat.replay.results.outcomes import MessageOutcome  # noqa: F401
