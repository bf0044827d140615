# SPDX-License-Identifier: GPL-2.0-or-later
"""The result of a campaign for other programs.

Read report.py first: it has the fields of the JSON report, which junit.py and sarif.py convert.
"""
