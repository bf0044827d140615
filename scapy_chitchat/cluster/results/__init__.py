# SPDX-License-Identifier: GPL-2.0-or-later
"""Answer the queries of ``Cluster`` with plain data, which each module builds from a tracker.

Read state.py first: it has the full state, for ``Cluster.at``.

- summaries.py has the faster ``figures`` and ``glance``, for metrics and live views.
- reachability.py and member_history.py have ``reach``, the facts for a diagnosis. deprecated.py adds its former fields.
- coverage.py, estimates.py and followed_versions.py have ``coverage``, ``estimates`` and ``followed``.
"""
