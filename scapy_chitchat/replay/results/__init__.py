# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds out what a replay has done to a node, and tells the user.

Read summary.py first, which builds the text. node_status.py checks that the node is running, and verify.py that it has
what expectations.py lists. For ``--each``, outcomes.py and changes.py judge every message.

The other modules are for a node that we have started (spawned_node.py). restarts.py restarts it between cases
(case_tracker.py), and collects why it stopped (stops.py), which keys reached it (key_evidence.py), and which members it
stored (live_test.py). spawned_results.py turns those into failures and warnings.
"""
