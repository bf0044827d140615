# SPDX-License-Identifier: GPL-2.0-or-later
"""The fields for digests and deltas, and for the blocks that compress them. Start with items_field.py."""
