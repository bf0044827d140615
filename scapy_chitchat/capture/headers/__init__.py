# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the IP packet behind link layers, VLAN tags and tunnels.

Read ethertypes.py first: it explains the functions that each skip one header. link_types.py has those for the first
header of a frame, and tunnels.py those for packets within IP or UDP. lookahead.py handles the headers that don't say
what follows them, and ip_udp.py has the formats of IP and UDP.
"""
