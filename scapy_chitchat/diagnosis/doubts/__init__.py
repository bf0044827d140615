# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps the diagnosis from claiming more than the capture shows.

Read vetoes.py first: plain counts can overrule an all-clear. caveats.py says how much an all-clear proves, and
unread.py withholds the faults that a truncated capture can't show.
"""
