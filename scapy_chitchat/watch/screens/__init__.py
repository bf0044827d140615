# SPDX-License-Identifier: GPL-2.0-or-later
"""The screens: the overview of a cluster, its problems, a node's keys, peers and messages, and the help.

Read base.py first. The app (host.py) calls ``refresh_rows`` on the top screen to show a new snapshot. A screen only
decides what goes where: header.py and status.py word the text above and below its tables.

Textual finds some methods by name: a key binding such as "sort" calls ``action_sort``, and a message such as
``RowView.Moved`` calls ``on_row_view_moved``.
"""
