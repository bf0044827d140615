# SPDX-License-Identifier: GPL-2.0-or-later
"""The dissector in Lua: its generator, and the hand-written modules that it embeds.

Read dissector.lua first, and generator.py for the generated part.
"""
