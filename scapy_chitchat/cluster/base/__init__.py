# SPDX-License-Identifier: GPL-2.0-or-later
"""The basics that the whole engine uses: settings, each cluster's clock, events, and grouping.

Read events.py first, which defines what the engine reports. emitter.py stamps each event with the time from clock.py.
"""
