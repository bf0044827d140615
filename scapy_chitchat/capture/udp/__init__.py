# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the UDP packet in a frame, for datagrams.py.

Read finder.py first: it follows link layers and tunnels (headers/), and gives up on TCP and other protocols.
reassembly.py joins IP fragments, gro.py splits datagrams that Linux has coalesced, and duplicates.py recognizes copies.
"""
