# SPDX-License-Identifier: GPL-2.0-or-later
"""Asks a running node what it knows about its cluster (probing/), or simulates a node that answers.

For the simulation, read answering_machine.py first. Both use the classes in members.py, whose edits are numbered by
versioning/. requests.py sends single requests, and cluster_guard.py asks whether a node belongs to a cluster.
"""
