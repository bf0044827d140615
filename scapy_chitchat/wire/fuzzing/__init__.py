# SPDX-License-Identifier: GPL-2.0-or-later
"""Random values, and fields with several values. Start with random_messages.py, which is behind Scapy's ``fuzz()``.

There, ``RandItems`` chooses the length of a digest or a delta, and ``fuzzed_clone`` occasionally sends a wrong one.
"""

# Stored pickles look for these classes here.
lazy from scapy_chitchat.wire.fuzzing.random_messages import RandItems, Unset  # noqa: F401
