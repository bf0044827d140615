# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes a Wireshark dissector for any layer of Scapy, as far as its functions can be translated to Lua.

Read dissector.py first. The dissector of chitchat does not use this package.
"""
