# SPDX-License-Identifier: GPL-2.0-or-later
"""Divides an export among many processes or machines. The tables are the same as with one process.

Read plan.py first: it decides which step (tasks.py) can be done next. capture_parts.py divides the captures, store.py
is the folder that all workers share, and dask.py connects to the workers.
"""
