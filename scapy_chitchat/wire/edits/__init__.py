# SPDX-License-Identifier: GPL-2.0-or-later
"""Enforces one rule: an edit to a chitchat layer either reaches the wire or raises UnbuildableError.

Start with guards.py, which deals with our own layers. frame_updates.py has Scapy recompute the IP and UDP lengths
and checksums after an edit. For the checksum in a first IP fragment, see ``with_updated_checksum`` in messages/.
"""

# Stored pickles look for these classes here.
lazy from scapy_chitchat.wire.edits.guards import Guard, KeptBlocks, PartialItems  # noqa: F401
