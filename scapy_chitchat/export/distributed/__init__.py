# SPDX-License-Identifier: GPL-2.0-or-later
"""Spreads an export over many processes or machines. The tables are the same as with one process.

Read plan.py first: it decides which step (tasks.py) can run next. capture_parts.py splits the captures, store.py is the
folder that all workers share, and dask.py connects to the workers.
"""
