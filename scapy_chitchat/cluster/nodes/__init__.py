# SPDX-License-Identifier: GPL-2.0-or-later
"""Model each node of a cluster: what it knows about the others, and whether it lives.

Read observer.py first.

- What a node knows: an observer has replicas (replica_model.py), which take deltas as its version of the crate does
  (delta_rules.py). It also has rounds (rounds.py) and a failure detector (failure_detector.py, phi_window.py).
- What a node has written: key_history.py keeps the versions of its keys.
- Whether a node lives: life.py follows its heartbeat, and owners.py decides which generation has a node_id or address.
  idle_periods.py tells a silent cluster from a gap in the capture. liveness_rules.py says when a node counts as dead.
"""
