# SPDX-License-Identifier: GPL-2.0-or-later
"""The screens: the overview of a cluster, its problems, a node's keys, peers and messages, and the help.

The app calls ``refresh_rows`` on the top screen to show a new snapshot. A screen only decides what goes where.

Textual finds some methods by name: a key binding such as "sort" calls ``action_sort``, and a message such as
``RowView.Moved`` calls ``on_row_view_moved``.
"""

from scapy_chitchat.watch.screens.base import TableScreen
from scapy_chitchat.watch.screens.help import Help
from scapy_chitchat.watch.screens.node import OneNode, PeerMessages, PeerScreen
from scapy_chitchat.watch.screens.overview import Overview
from scapy_chitchat.watch.screens.problems import Problems

__all__ = ["Help", "OneNode", "Overview", "PeerMessages", "PeerScreen", "Problems", "TableScreen"]
