# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers for the items in digests and deltas, which work on any packet. Start with nesting.py."""
