# SPDX-License-Identifier: GPL-2.0-or-later
"""Prints messages, problems and tables.

Read message_output.py first: it is the output of ``read`` and ``sniff``, in one of the formats of message_formats.py.
parallel.py prints the same with worker processes. tables.py builds tables, and terminal_width.py makes them fit.
"""
