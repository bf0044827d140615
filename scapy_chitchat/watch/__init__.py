# SPDX-License-Identifier: GPL-2.0-or-later
"""The live view of a cluster in a terminal. One thread runs the engine, and another draws.

Read backend/watcher.py first: it is the engine's thread, which publishes snapshots. app.py shows the latest snapshot on
one of the screens in screens/. A screen gets its rows from rows/, and draws them with the widgets in widgets/. They all
take their colours and node names from style/.
"""
