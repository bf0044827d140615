# SPDX-License-Identifier: GPL-2.0-or-later
"""The engine discards old versions of keys, so that a key that keeps changing doesn't use more and more memory."""

from scapy_chitchat.cluster.inference.key_values import KeyValues
from tests.support.scripted_messages import A, B, Entry, Section, engine_after_handshake, kv


def test_history_is_first_tidied_when_it_exceeds_128_versions(monkeypatch):
    """Tidying is expensive, so it waits until a history has doubled in size, counting from at least 64."""
    sizes_when_tidied = []
    real_tidy = KeyValues.tidy

    def recording_tidy(self, subject, history):
        sizes_when_tidied.append(len(history.order))
        real_tidy(self, subject, history)

    monkeypatch.setattr(KeyValues, "tidy", recording_tidy)
    engine = engine_after_handshake()
    for version in range(2, 140):
        engine.ack(A, B, Section(A, [kv("k", version=version)], from_version=version - 1))
    assert sizes_when_tidied == [129]


def test_history_stays_small_when_a_key_is_overwritten_500_times():
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    for version in range(2, 501):
        # Each handshake adds two to both heartbeats, and brings B the new version.
        a_heartbeat = b_heartbeat = 2 * version + 1
        engine.syn(A, B, {A: Entry(heartbeat=a_heartbeat, max_version=version), B: Entry(heartbeat=b_heartbeat)})
        b_digest = {A: Entry(heartbeat=a_heartbeat, max_version=version - 1), B: Entry(heartbeat=b_heartbeat + 1)}
        engine.syn_ack(B, A, b_digest)
        engine.ack(A, B, Section(A, [kv("k", version=version)], from_version=version - 1))

    (tracker,) = engine.cluster._trackers.values()
    (history,) = tracker.key_values.histories.values()
    assert len(history.versions) < 200
    latest = engine.keys(B, A)["k"]
    assert (latest.value, latest.version) == ("v", 500)
