# SPDX-License-Identifier: GPL-2.0-or-later
"""The dissector in C: its generator, the hand-written parts that it embeds, and the plugin built from both.

Read dissector.c first, and generator.py for the generated part.
"""
