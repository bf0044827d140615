# SPDX-License-Identifier: GPL-2.0-or-later
"""Works on the bytes of headers and compressed streams, without Scapy. Start with headers.py or stream.py."""
