# SPDX-License-Identifier: GPL-2.0-or-later
"""Asks a running node what it knows about its cluster, or simulates a node that answers.

Read probe.py first for asking, and answering_machine.py for answering. Both use the classes in members.py, and
versions.py numbers the edits to a simulated member, with the help of numbering.py and removals.py.
"""
