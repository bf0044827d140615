# SPDX-License-Identifier: GPL-2.0-or-later
"""The side of ``watch`` that runs the engine. It doesn't need Textual.

Read watcher.py first: it is the engine's thread. It takes frames from a source (sources.py) when playback.py says that
they are due, and passes their messages to model.py, which logs the events (recent_events.py) and judges each cluster
(verdict.py). The result is published as a snapshot (snapshot.py).
"""
