# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares our reader with Wireshark's library on randomly damaged captures, using tools/capture_mutations.py.

Up to the damage, both must yield the same frames. The tool also limits how much memory our reader may use.
"""

import ctypes

import pytest

from tests.support.wiretap import LIBRARIES
from tools import capture_mutations


def has_reference_libraries():
    try:
        for name in (*LIBRARIES, "libpcap.so.0.8"):
            ctypes.CDLL(name)
    except OSError:
        return False
    return True


@pytest.mark.skipif(not has_reference_libraries(), reason="needs the libraries of Wireshark 4.0 and tcpdump")
@pytest.mark.parametrize("count", [1000, pytest.param(12_000, marks=pytest.mark.long)])
def test_randomly_damaged_captures_give_the_same_frames_as_in_wireshark(count, tmp_path):
    verdicts = capture_mutations.run(count, seed=7, tsharks=0, keep=tmp_path)
    our_mistakes = [verdict for verdict in verdicts if verdict.startswith("!")]
    assert our_mistakes == []
    # If most of the damage went unnoticed by both readers, the comparison would prove little.
    assert verdicts["the same frames, damage reported"] > count / 2
