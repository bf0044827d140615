# SPDX-License-Identifier: GPL-2.0-or-later
"""Scores a cluster engine against what real nodes reported, without relying on any of the engine's own logic."""
