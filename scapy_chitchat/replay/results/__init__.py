# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds out what a replay has done to a node, and tells the user.

Read summary.py first, which builds the text. node_status.py checks that the node is running, and verify.py that it has
what expectations.py lists. For ``--each``, outcomes.py and changes.py judge every message.
"""
