# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes an HTML report on the clusters in a capture, with the diagnosed problems and charts of what the engine saw.

Read collector.py first. It sees each message before the engine does, and keeps statistics in bounded memory (bins.py,
liveness.py, traffic.py, propagation.py). At the end, charts.py and texts.py combine them with the problems and the
engine's final state, and page.py writes the page: a single file that includes the plotting library and fetches nothing.
"""
