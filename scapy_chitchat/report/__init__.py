# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes an HTML report on the clusters in a capture, with the diagnosed problems and charts of what the engine saw.

Read collector.py first. It sees each message before the engine does, and keeps statistics in bounded memory (bins.py,
phi.py, traffic.py, propagation.py). At the end, summary.py and timeline.py present the diagnosis, and charts.py and
texts.py present those statistics and the engine's final state. page.py writes the page: a single file that includes
the plotting library and fetches nothing.
"""
