# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the messages and events of captures as tables, for queries with SQL or data frames.

Read schema.py first, which lists the tables, and then exporting.py. columns.py builds the rows, and writer.py writes
them to a folder. Both need the ``export`` extra. parallel.py uses several processes, and distributed/ several machines.
"""
