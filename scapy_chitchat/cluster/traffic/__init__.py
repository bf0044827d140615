# SPDX-License-Identifier: GPL-2.0-or-later
"""Follow messages between addresses: who sent each one, whether it was read, and which message answers it.

Read inbox.py first: it infers from a node's heartbeat which messages the node has read.

decoding.py turns a message into numbers, with its digest as columns (digests.py). peers.py identifies the sender,
duplicates.py skips copies, and requests.py matches answers with requests. addresses.py recognizes unreachable
addresses. cluster_ids.py finds the cluster of a message for programs that do not run the engine.
"""
