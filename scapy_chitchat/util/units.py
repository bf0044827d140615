# SPDX-License-Identifier: GPL-2.0-or-later
"""Units of time, in nanoseconds."""

MICROSECOND = 10**3
"""The nanoseconds in a microsecond."""
MILLISECOND = 10**6
"""The nanoseconds in a millisecond."""
SECOND = 10**9
"""The nanoseconds in a second."""
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR
