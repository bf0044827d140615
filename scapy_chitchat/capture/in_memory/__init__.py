# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets a program pass packets, messages and generators wherever a capture file is expected.

Read inputs.py first. packet_frames.py builds the frames for a packet, and generators.py reads a generator lazily.
"""
