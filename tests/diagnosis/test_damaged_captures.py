# SPDX-License-Identifier: GPL-2.0-or-later
"""Random damage to a capture file mustn't crash any stage between the reader and the diagnosis."""

import gzip
import io
import random
from contextlib import suppress

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.capture import CaptureError
from scapy_chitchat.diagnosis import Diagnosis
from tests.support.captures import DIAGNOSIS_CAPTURES

PCAP_HEADER_SIZE = 24


@pytest.mark.parametrize("seed", range(15))
def test_capture_with_random_bytes_overwritten_is_still_diagnosed(seed):
    rng = random.Random(seed)
    damaged_bytes = rng.choice((20, 60, 200))
    data = bytearray(gzip.decompress((DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz").read_bytes()))
    for _ in range(damaged_bytes):
        data[rng.randrange(PCAP_HEADER_SIZE, len(data))] = rng.randrange(256)

    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    # A damaged frame header ends the capture early, but the frames before it still count.
    with suppress(CaptureError):
        for event in cluster.events(read_messages(io.BytesIO(data))):
            diagnosis.see(event)
    diagnosis.problems()  # mustn't raise
    assert cluster.at() != []
