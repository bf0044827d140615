# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out where each message comes from: its node, its cluster and its file.

Read address_owners.py first, which finds the nodes at both ends from the clues in owner_clues.py. address_filter.py
matches them against what the user has typed. cluster_ids.py finds the cluster, and frame_names.py names the file.
frame_numbers.py parses the frames that the user has selected.
"""
