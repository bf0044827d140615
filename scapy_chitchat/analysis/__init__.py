# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the cluster engine and the diagnosis on captures, for the commands and for ``analyze_captures``.

Read api.py first. reader.py passes the messages to the engine, and part.py judges the period that was asked for.
"""
