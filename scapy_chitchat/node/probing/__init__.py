# SPDX-License-Identifier: GPL-2.0-or-later
"""Asks a running node what it knows about its cluster.

Read probe.py first. answers.py pieces the answers together, heartbeat_wait.py decides how long to wait for a member,
and view.py keeps the result up to date.
"""
