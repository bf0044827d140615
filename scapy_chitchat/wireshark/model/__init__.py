# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes Scapy layers as typed records, from which the Lua and C dissectors are generated.

Read specs.py first, which defines the records. ``Tables`` in layers.py creates them with the help of the other modules.
"""
