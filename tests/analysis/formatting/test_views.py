# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the summary of how the nodes of a cluster see each other."""

import pytest
from msgspec.structs import replace

from scapy_chitchat.analysis.formatting.views import Views
from tests.support.scripted_messages import engine_after_handshake


@pytest.mark.parametrize(("alive", "expected"), [(True, 7.0), (False, None)])
def test_largest_phi_only_counts_peers_that_consider_the_node_alive(alive, expected):
    (state,) = engine_after_handshake().cluster.at()
    observer = state.observers[1]
    replicas = [replace(replica, alive=alive, phi=7.0) for replica in observer.replicas]
    views = Views(replace(state, observers=[replace(observer, replicas=replicas)]))
    assert views.largest_phi(state.nodes[0]) == expected
