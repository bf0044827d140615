# SPDX-License-Identifier: GPL-2.0-or-later
"""The widgets of the view, which know nothing about clusters.

table.py is a table with a cursor. columns.py decides which of its columns fit, and table_lines.py lays out its lines.
lines.py shows plain lines of text, and prompt.py asks the user for some.
"""
