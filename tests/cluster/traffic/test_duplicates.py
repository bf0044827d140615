# SPDX-License-Identifier: GPL-2.0-or-later
"""The filter for captures that have every message twice."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.traffic.duplicates import CopyFilter
from scapy_chitchat.cluster.traffic.requests import Pair


@pytest.mark.parametrize("start", [0, 1000 * SECOND])
def test_copy_filter_treats_a_third_identical_syn_as_a_new_message(start):
    pair = Pair(None, None, repeated_syn_acks=1)
    pair.back = Pair(None, None)
    copies = CopyFilter()
    verdicts = [copies.detect(pair, b"syn", "Syn", time) for time in (start, start, start + 2 * SECOND)]
    assert verdicts == [False, True, False]
