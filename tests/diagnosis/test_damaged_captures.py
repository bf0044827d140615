# SPDX-License-Identifier: GPL-2.0-or-later
"""Damaged captures: the way from frames to problems bears whatever they hold."""

from __future__ import annotations

import gzip
import io
import random
from contextlib import suppress

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.capture import CaptureError
from scapy_chitchat.diagnosis import Diagnosis
from tests.support.captures import DIAGNOSIS_CAPTURES


@pytest.mark.parametrize("seed", range(15))
def test_capture_with_random_bytes_overwritten_is_still_diagnosed(seed):
    chance = random.Random(seed)
    data = bytearray(gzip.decompress((DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz").read_bytes()))
    for _ in range(chance.choice((20, 60, 200))):
        data[chance.randrange(24, len(data))] = chance.randrange(256)
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    with suppress(CaptureError):  # of a broken frame header, after what comes before it
        for event in cluster.events(read_messages(io.BytesIO(bytes(data)))):
            diagnosis.see(event)
    diagnosis.problems()
    assert cluster.at()
