# SPDX-License-Identifier: GPL-2.0-or-later
"""One HTML page about the clusters of a capture: the problems of a diagnosis, and charts of what the engine knows.

Read collector.py first. It gets each message before the engine and keeps bounded figures (bins.py, liveness.py,
traffic.py, propagation.py). At the end charts.py and texts.py turn these, the problems and the engine's last state into
what the page shows, and page.py writes it. The page is one file that includes the plotting library and fetches nothing.
"""
