# SPDX-License-Identifier: GPL-2.0-or-later
"""Draws conclusions about one cluster from its traffic and the models of its nodes, and reports them as events.

Most of what an operator wants to know never appears in a message. Nodes don't announce that they have lost a packet, or
that they consider a peer dead. Each module here infers one such fact. A capture rarely has every message, so a missing
message proves nothing on its own. We look for positive evidence, which is usually a heartbeat.

For example, suppose that alice's heartbeat goes from 100 to 104 over one round, so she has read three messages:

1. The capture shows five being sent to her. Once the other two can no longer be on their way, loss_accounting.py
   reports them as ``not-read``.
2. One of the three contained version 7 of bob's keys, and she was the last node without it. propagation.py reports
   that the version has ``propagated``.
3. None of them had a new heartbeat for carol, whose phi has now crossed the threshold. verdicts.py reports that alice
   considers carol ``dead``.
4. If carol's heartbeat keeps increasing in other digests but never reaches alice, partitions.py reports a ``split``.

Read tracker.py first. It creates the other parts, and calls them for each message. Besides those above, they are:

- hearing.py, which works out who hears whom, for partitions.py.
- successors.py, which follows the sides of a split (split.py) through restarts, also for partitions.py.
- arrivals.py, which remembers who had a version when, for propagation.py.
- key_values.py, which reports changes to keys.
- anomalies.py, which finds stuck key-values, large digests and wrong addresses.
- ignored_nodes.py, which finds nodes that keep sending while their peers ignore them.
- timing.py, which estimates the gossip interval and the nodes' other settings.
"""
