# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers that any command-line program might need. They know nothing of messages, captures or Scapy.

Read text.py first: it makes untrusted text safe to print. outputs/ writes files and pipes, signals.py handles the
signals of all commands, and workers.py spreads work over processes. programs.py finds Wireshark's programs and tcpdump.
"""
