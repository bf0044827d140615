# SPDX-License-Identifier: GPL-2.0-or-later
"""A passive Prometheus exporter, which derives cluster metrics from the messages that pass an interface.

Read exporter.py first. tally.py counts messages and events, families.py turns the counts into the metrics that
definitions.py lists, and server.py serves them.

A single thread feeds the engine and the counters. The same thread calculates the metrics for each scrape, between two
messages, so nothing is read while it is changing and no message waits for a lock.
"""
