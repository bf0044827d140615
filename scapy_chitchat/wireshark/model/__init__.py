# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes Scapy layers as plain data, from which the dissectors in Lua and in C are generated.

The generators use ``Tables`` in layers.py, which builds on structure.py and shown.py. Read structure.py first.
"""
