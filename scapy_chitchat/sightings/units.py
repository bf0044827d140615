# SPDX-License-Identifier: GPL-2.0-or-later
"""Units of time. We can't import them from cluster/base/units.py, because ``cluster`` imports this package."""

MILLISECOND = 10**6
"""The nanoseconds in a millisecond."""
SECOND = 1000 * MILLISECOND
"""The nanoseconds in a second."""
