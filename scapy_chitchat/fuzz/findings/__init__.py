# SPDX-License-Identifier: GPL-2.0-or-later
"""Findings: failures together with the cases that cause them.

Read finding.py first: it has the record and its folder. trial.py tries a case on fresh targets, and gets smaller cases
from reducer.py and amplifiers.py. known.py reads the user's list of accepted findings.
"""
