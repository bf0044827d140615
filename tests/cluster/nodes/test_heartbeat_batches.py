# SPDX-License-Identifier: GPL-2.0-or-later
"""How the failure detector's queued heartbeats reach its windows."""

from __future__ import annotations

from scapy_chitchat.cluster.base.settings import Settings
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.failure_detector import FailureDetector
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings
from scapy_chitchat.cluster.traffic.digests import Replicas

OWN, OTHER = range(2)


def test_window_of_includes_heartbeats_that_are_still_queued() -> None:
    replicas = Replicas()
    replicas[OTHER] = (1, 0, 0)
    detector = FailureDetector(OWN, replicas)
    for second in (1, 2, 4):
        detector.heartbeats_rose([replicas.places[OTHER]], second * SECOND, DetectorSettings.of(Settings()))
    window = detector.window_of(OTHER)
    assert (window.count, window.total) == (2, 3 * SECOND)
