# SPDX-License-Identifier: GPL-2.0-or-later
"""Enforces one rule: an edit to a chitchat layer either reaches the wire or raises UnbuildableError.

Start with guards.py, which deals with our own layers. frame_updates.py is why an edited message gets new IP and UDP
lengths and checksums.
"""

# Stored pickles look for these classes here.
lazy from scapy_chitchat.wire.edits.guards import Guard, KeptBlocks, PartialItems  # noqa: F401
