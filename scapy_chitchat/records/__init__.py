# SPDX-License-Identifier: GPL-2.0-or-later
"""Decodes messages into plain records without Scapy, encodes them, and checks whether a node accepts them.

Read classes.py first, and then codec.py. checks.py has the findings.

Every message of a capture passes through here, so there are two paths. The fast one is generated.py, which is generated
from the Scapy layers and gives up on an invalid message without saying why. Only then does errors.py read the message
again, to find the offending byte. columns.py and outlines.py save more time by exploiting how repetitive gossip is.
"""
