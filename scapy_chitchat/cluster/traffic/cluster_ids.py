# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the cluster_id of each message without running the engine, for filters and exports."""

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster.traffic.decoding import Roster
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.wire.headers import type_of
from scapy_chitchat.wire.protocol import MessageType

MAX_ADDRESSES = 100_000
"""Limits memory use: at this many addresses, ``Exchanges`` forgets them all and starts over."""


class Exchanges:
    """Finds the cluster of each message. Only a Syn names it, so pass all messages in the order of the capture."""

    def __init__(self) -> None:
        self._peers = Peers(Roster())

    def cluster_of(self, captured: CapturedMessage) -> str | None:
        """Return the cluster_id of a message; None if no Syn has named the cluster yet."""
        datagram = captured.datagram
        data = datagram.data
        if len(self._peers) >= MAX_ADDRESSES:
            self._peers = Peers(Roster())
        sender = self._peers.at(datagram.source, datagram.source_port, datagram.network)
        receiver = self._peers.at(datagram.destination, datagram.destination_port, datagram.network)
        pair = self._peers.pair(sender, receiver)
        kind = type_of(data)
        if kind is MessageType.Syn:
            # A node sends the same Syn to several peers, so we only need to parse it once.
            cluster_id = sender.cluster_id if data == sender.last_syn_data else _cluster_id_in(captured)
            if cluster_id is not None:
                pair.syn_named(cluster_id)
                sender.sent_syn(data)
                return cluster_id
        return pair.cluster_of(kind.name if kind else None)


def _cluster_id_in(syn: CapturedMessage) -> str | None:
    """Return the cluster_id in a Syn, even if the rest of the Syn is invalid."""
    try:
        return (syn.outline or outline(syn.datagram.data, syn.limit)).cluster_id
    except ValueError:
        return syn.values().get("cluster_id")
