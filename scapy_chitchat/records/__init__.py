# SPDX-License-Identifier: GPL-2.0-or-later
"""Decodes messages into plain records without Scapy, encodes them, and checks whether a node accepts them.

Read classes.py first, and then codec.py. checks.py has the findings.
"""
