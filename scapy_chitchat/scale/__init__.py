# SPDX-License-Identifier: GPL-2.0-or-later
"""Divides an export among many processes or machines. The tables are the same as with one process."""
