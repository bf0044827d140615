# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes Scapy layers as plain data, from which the dissectors in Lua and in C are generated.

Read layers.py first.
"""
