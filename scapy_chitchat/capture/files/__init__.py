# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the frames of capture files.

Read frame.py first, and then reader.py, which opens a capture and merges several by time. listing.py finds the files,
and feed.py reads their bytes, through compression.py and remote.py. pcap.py and pcapng.py parse the two formats.
"""
