# SPDX-License-Identifier: GPL-2.0-or-later
"""The rules that say what is wrong right now.

Read catalog.py first: it lists them, and defines the short ones. links.py, readiness.py, ignored_nodes.py and
renames.py have the others. They are polled every few seconds, and log.py works out when each episode began and ended.
"""
