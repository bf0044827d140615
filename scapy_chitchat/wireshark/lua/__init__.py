# SPDX-License-Identifier: GPL-2.0-or-later
"""The Lua dissector: its hand-written modules, and the generator for the part that follows from the Scapy layers.

Read dissector.lua first: it traces one message through the modules. For the generated part, start with generator.py.
"""
