# SPDX-License-Identifier: GPL-2.0-or-later
"""Draw conclusions about one cluster from its traffic and its nodes, and report them as events.

Read tracker.py first: it makes the other parts, and calls them for each message.

- loss_accounting.py decides which messages were lost, not read or not captured.
- verdicts.py reports who considers whom alive, and partitions.py which groups do not hear each other.
- key_values.py reports changes of keys, and propagation.py when they have reached all nodes.
- anomalies.py finds stuck key-values, large digests and wrong addresses.
- ignored_nodes.py finds nodes that keep sending while their peers ignore them.
- timing.py estimates the gossip interval and the other settings of the nodes.
"""
