# SPDX-License-Identifier: GPL-2.0-or-later
"""Tracks the *public surface*: the options, keys and names that users rely on. Start with released.py."""
