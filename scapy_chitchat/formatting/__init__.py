# SPDX-License-Identifier: GPL-2.0-or-later
"""Formats times, events and nodes as text, for all commands."""
