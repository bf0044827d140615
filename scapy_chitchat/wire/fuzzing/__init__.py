# SPDX-License-Identifier: GPL-2.0-or-later
"""Random values, and fields with several values. Start with random_messages.py, which is behind Scapy's ``fuzz()``.

In that file, ``RandItems`` chooses how many items a list has, and ``fuzzed_clone`` occasionally sets a wrong count.
"""

# Stored pickles look for these classes here.
lazy from scapy_chitchat.wire.fuzzing.random_messages import RandItems, Unset  # noqa: F401
