# SPDX-License-Identifier: GPL-2.0-or-later
"""A passive exporter: metrics of clusters for Prometheus, from the messages that pass an interface.

Read exporter.py first. tally.py counts messages and events, families.py turns the counts into the metrics that
definitions.py lists, and server.py serves them.

One thread passes messages to the engine and the counters. It also answers the HTTP requests, between two messages, so
that no data is read while it changes, and no message waits for a lock.
"""
