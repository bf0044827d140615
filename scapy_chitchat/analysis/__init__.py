# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the cluster engine and the diagnosis on messages, for the commands and for ``analyze_captures``.

Read api.py first. reader.py takes messages from a ``MessageSource``, asks window.py which ones to count, and passes
them to feed.py, which every command uses to feed the engine. verdict.py then judges the requested period.

start_probe.py tells the engine what a node knew before a live capture started, and event_log.py merges similar events.
formatting/ turns results into text, and conditions/ tells ``report``, ``watch`` and ``state`` what condition each
member was in.
"""
