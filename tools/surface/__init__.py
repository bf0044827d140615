# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects the names that are promised to users, for tests/surface/released.json. Read declared.py first."""
