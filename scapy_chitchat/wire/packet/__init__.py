# SPDX-License-Identifier: GPL-2.0-or-later
"""WirePacket, the base class of every chitchat layer. Start with wire_packet.py.

WirePacket overrides the Scapy methods that would otherwise lose an edit or a malformed byte, and hands the work to the
other modules here. Members with a leading underscore are hidden from users, but not from the rest of wire/.
"""

# Stored pickles look for these classes here.
lazy from scapy_chitchat.wire.packet.wire_packet import Malformed, NotDissected  # noqa: F401
