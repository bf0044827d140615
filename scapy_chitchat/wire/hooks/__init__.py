# SPDX-License-Identifier: GPL-2.0-or-later
"""Plugs the layers into Scapy: by UDP port, and as an extension. Start with binding.py."""
