# SPDX-License-Identifier: GPL-2.0-or-later
"""Spreads work over processes, and returns the results in order."""
