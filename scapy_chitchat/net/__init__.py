# SPDX-License-Identifier: GPL-2.0-or-later
"""Addresses, IP packets, UDP sockets and network interfaces, without Scapy.

Read addresses.py first. targets.py resolves the node that a user names, and udp.py opens a socket to it. hosts.py
finds the hosts in keys and values, which a node's application might connect to.
"""
