# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes output without losing or leaking it.

Read files.py first: it writes a file completely or not at all. privacy.py decides who may read it, and locks.py keeps
other runs out. closed_output.py and reader_watch.py deal with a pipe whose reader has gone, and held_text.py with
one whose reader is slow.
"""
