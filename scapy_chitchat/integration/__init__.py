# SPDX-License-Identifier: GPL-2.0-or-later
"""Connects this package to Scapy's own functions, such as ``sniff()``, ``sr()`` and ``load_contrib()``.

Read session.py first. gossip_socket.py and captures.py have our two Scapy sockets.
"""
