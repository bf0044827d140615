# SPDX-License-Identifier: GPL-2.0-or-later
"""The widgets of the view, which know nothing about clusters.

Read table.py first: it is a table with a cursor. columns.py decides which of its columns fit, and table_lines.py lays
out its lines. lines.py shows a fixed number of lines, text_pane.py scrolls through longer text, and prompt.py asks the
user for some.
"""
