# SPDX-License-Identifier: GPL-2.0-or-later
"""What all parts of the engine use: settings, units of time, the clock of a cluster, and events.

Read events.py first: it defines what the engine reports. emitter.py gives each event its time from clock.py.
"""
