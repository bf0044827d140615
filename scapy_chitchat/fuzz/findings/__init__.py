# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns a failure into a *finding*: the smallest case that reliably triggers it, saved in a folder.

A campaign sends cases in batches, so when the node fails we only know that one of many messages was to blame, and the
failure may have been a coincidence. We therefore replay the messages on fresh nodes, remove whatever isn't needed, and
count how often the result still fails. Each try costs a restart, so all of this runs against a deadline. A finding that
runs out of time is saved as ``unfinished``, and ``fuzz minimize`` can continue from there.

Read finding.py first: it defines the record and its folder. trial.py replays a case on a fresh node, and leaves the
sending to delivery.py. idle_control.py checks that the node wouldn't have failed anyway, and timing.py slows a replay
down for applications with timers. narrowing.py uses replays to make the case smaller, with candidates from reducer.py
and amplifiers.py. script.py writes a case as Python, and known.py reads the user's ``--known`` list.
"""
