# SPDX-License-Identifier: GPL-2.0-or-later
"""Defines chitchat's wire format as Scapy layers. Read layers.py first."""
