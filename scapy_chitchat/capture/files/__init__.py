# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the frames of capture files.

Read frame.py first, and then reader.py, which opens a capture and merges several by time. sources.py finds the files
and reads their bytes, through compression.py and remote.py. pcap.py and pcapng.py parse the two formats.
"""
