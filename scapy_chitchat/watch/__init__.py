# SPDX-License-Identifier: GPL-2.0-or-later
"""The live view of a cluster in a terminal. One thread runs the engine, and another draws.

Read watcher.py first: it is the engine's thread. It takes frames from a source (sources.py) when playback.py says that
they are due, passes their messages to model.py, and publishes snapshots (snapshot.py) with a verdict (verdict.py).

app.py shows the latest snapshot on one of the screens (screens/). A screen gets its rows from rows/, and the text above
and below its tables from header.py and status.py. The widgets in widgets/ draw them.
"""
