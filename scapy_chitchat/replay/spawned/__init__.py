# SPDX-License-Identifier: GPL-2.0-or-later
"""Replays to a node whose process we own (node.py), and decides whether that node has passed.

A run has these phases:

1. **Start.** The node is started, and its cluster and its peers are checked.
2. **Send.** With ``--each``, the node is restarted after a stop, and between cases (restarts.py).
3. **Verify.** The node is queried, as in any other replay (replay/runs.py).
4. **Closing check.** The last process has to survive a gossip round. If the cases have had fresh nodes, the live test
   takes the place of that round: their members become live, and then go silent (closing_check.py).

A *stop* is a panic, an exit or a hang. Every stop goes into one record (stops.py), whichever phase saw it.

The verdict is one list of lines. Each is a failure, a warning that something wasn't tested, or a note. **The replay
fails if there is a failure line.** Every stop is one, unless ``--known`` accepts its cause. verdict.py writes the lines
about the node, and ``NodeReplay.result`` puts them after those about sending and verifying. So to find out why a run
passed, read verdict.py, and then closing_check.py, which decides what to wait for.
"""
