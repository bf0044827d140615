# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the messages and events of captures as tables, for queries with SQL or data frames.

tables.py says which tables there are, without needing anything; columns.py makes them of messages and events, and
writing.py puts them into a folder. Both want the extra ``export``.
"""
