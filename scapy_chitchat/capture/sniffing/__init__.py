# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures frames on network interfaces.

Read live.py first: every live command gets its frames there. backends.py chooses between packet_socket.py and
dumpcap_tcpdump.py, and then privileges.py drops root's privileges. A frame passes the kernel's filter (bpf.py) and
userspace_filter.py, and recording.py saves it to the files of file_series.py, beginning where resuming.py says.
decompression_budget.py skips messages that take too long to decode.
"""
