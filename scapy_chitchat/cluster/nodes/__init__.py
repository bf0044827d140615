# SPDX-License-Identifier: GPL-2.0-or-later
"""Models each node of a cluster: what it knows about the others, and whether it is running.

A capture doesn't show what is in a node's memory, so we run a model of the node on the messages that it reads. Every
digest that the node sends reveals part of its real state, which we use to check the model and to correct it.

For example, suppose that alice's last digest listed bob at heartbeat 40 and max_version 5:

1. She reads a SynAck with bob's heartbeat 44 and his versions 6 and 7. We predict that her *replica* of bob is now at
   heartbeat 44 and version 7, and record the new heartbeat in the model of her failure detector.
2. Her next digest lists bob at heartbeat 47 and version 8, so she must also have read a message that wasn't captured.
   We correct the replica, and note that the contents of version 8 are unknown.
3. That digest is also the first to show heartbeat 47 anywhere, which is a sign of life from bob.

Read observer.py first. The modules answer three questions:

- What does a node know? An ``Observer`` has replicas (replica_model.py), which apply deltas the way its chitchat
  version does (delta_rules.py). It also has rounds (rounds.py) and a failure detector (failure_detector.py and
  phi_window.py).
- What has a node written? key_history.py keeps the versions of its keys.
- Is a node running? life.py follows its heartbeat, with the help of restarts.py and stated_versions.py. owners.py
  decides which generation owns a node_id or address. idle_periods.py tells a silent cluster from a gap in the capture,
  and liveness_rules.py defines "dead".
"""
