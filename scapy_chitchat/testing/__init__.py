# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests nodes in test suites. node.py works without pytest; the plugin is the module pytest_scapy_chitchat."""
