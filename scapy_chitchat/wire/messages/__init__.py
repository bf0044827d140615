# SPDX-License-Identifier: GPL-2.0-or-later
"""How a whole message behaves in Scapy, from ``summary()`` to ``sr()``. Start with base_layers.py."""
