# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns the user's edits to a simulated member into versions that real nodes accept.

Read versions.py first. numbering.py chooses the numbers, and removals.py decides how nodes learn that a key is gone.
"""
