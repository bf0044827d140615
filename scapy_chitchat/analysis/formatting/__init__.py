# SPDX-License-Identifier: GPL-2.0-or-later
"""Formats events and nodes as text, for all commands.

Read events.py first: it has a sentence for each kind of event.
"""
