# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates the Wireshark dissector from the layers, and installs it."""
