# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates the Wireshark dissectors from the layers, and installs them.

Read dissector.py first. model/ describes the layers as typed records, from which lua/ and c/ write their code.
translator/ is a separate generator for layers of other protocols.
"""
