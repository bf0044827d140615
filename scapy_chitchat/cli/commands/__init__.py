# SPDX-License-Identifier: GPL-2.0-or-later
"""A module for each command, with its own options, its function and its help. Read follow.py first: it is short.

A module is imported only if the command line names its command, so that ``scapy-chitchat -h`` starts quickly.
export_distributed.py is not a separate command: it implements ``export --scheduler``.
"""
