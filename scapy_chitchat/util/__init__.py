# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers that know nothing of chitchat, networks or Scapy.

Read text.py first: it makes text from messages safe to print. signals.py handles the signals of all commands,
output_files.py writes files completely or not at all, privacy.py decides who may read them, and workers.py spreads work
over processes. closed_output.py and reader_watch.py deal with a pipe whose reader has gone.
"""
