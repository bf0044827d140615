"""Gossip made by hand, with heartbeats as nodes have them, and the captures that somebody makes of it."""

from __future__ import annotations

from dataclasses import dataclass, field

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.records.classes import Ack, BadCluster, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.sightings import Sightings
from tests.support.scripted_messages import MS, START, Entry, ScriptedNode, digest_records

A, B, C = ScriptedNode(1), ScriptedNode(2), ScriptedNode(3)


@dataclass
class ScriptedGossip:
    """Nodes that gossip. Each message is sent 0.1 ms after the one before."""

    nodes: tuple = (A, B, C)
    cluster_id: str = "c"
    now: int = START
    sent: list = field(default_factory=list)

    def __post_init__(self):
        self.heartbeats = dict.fromkeys(self.nodes, 100)
        self.known = {who: dict(self.heartbeats) for who in self.nodes}

    def _says(self, who):
        self.known[who][who] = self.heartbeats[who]
        return digest_records(
            {each: Entry(heartbeat=heartbeat, max_version=1) for each, heartbeat in self.known[who].items()}
        )

    def _send(self, sender, receiver, record):
        self.now += MS // 10
        datagram = Datagram(
            len(self.sent) + 1,
            self.now,
            9,
            *split_address(sender.address),
            *split_address(receiver.address),
            encode(record),
            False,
        )
        self.sent.append(CapturedMessage(datagram))

    def syn(self, sender, *receivers):
        """A gossip round begins: one Syn to each of these."""
        self.heartbeats[sender] += 1
        says = self._says(sender)
        for each in receivers:
            self._send(sender, each, Syn(cluster_id=self.cluster_id, digest=says))

    def syn_ack(self, sender, receiver):
        """A node reads a Syn and answers."""
        self.heartbeats[sender] += 1
        self.known[sender][receiver] = self.known[receiver][receiver]
        self._send(sender, receiver, SynAck(digest=self._says(sender), delta=()))

    def ack(self, sender, receiver):
        """A node reads a SynAck and answers, and the other one reads that."""
        self.heartbeats[sender] += 1
        self.heartbeats[receiver] += 1
        self._send(sender, receiver, Ack(delta=()))

    def bad_cluster(self, sender, receiver):
        """A node reads a Syn of another cluster."""
        self.heartbeats[sender] += 1
        self._send(sender, receiver, BadCluster())

    def round(self, sender, *receivers):
        """A gossip round: a handshake with each of these."""
        self.syn(sender, *receivers)
        for each in receivers:
            self.syn_ack(each, sender)
            self.ack(sender, each)

    def rounds(self, count, interval=1000):
        """Rounds of each node with all others, so many milliseconds apart."""
        for _ in range(count):
            start = self.now
            for who in self.nodes:
                self.round(who, *(each for each in self.nodes if each != who))
                self.now += 30 * MS
            self.now = start + interval * MS
        return self.sent


def split_address(address):
    """The IP address and the port of an endpoint."""
    ip, _, port = address.rpartition(":")
    return ip, int(port)


def sighting_of(message, **changes):
    """A sighting of a message: ``delay_ms`` by so many milliseconds, and with other fields of its datagram."""
    later = round(changes.pop("delay_ms", 0) * MS)
    datagram = message.datagram
    return CapturedMessage(datagram._replace(**{"time": datagram.time + later, **changes}), message.limit)


def sorted_by_time(sightings):
    """Sightings as a capture has them."""
    return sorted(sightings, key=lambda each: each.datagram.time)


def correct_sightings(sightings, captures=("a.pcap",), **options):
    """What the stage makes of sightings, and what it has corrected."""
    stage = Sightings(captures, **options)
    out = [message for each in sightings for message in stage.take(each)]
    return out + stage.finish(), stage.corrections()


def endpoints_and_data(messages):
    """Who sent what to whom."""
    return [(each.source, each.destination, each.data) for each in messages]


TROUBLE_EVENTS = {
    "unanswered",
    "not-read",
    "contradiction",
    "silent",
    "dead",
    "not-captured",
    "restarted",
    "odd-address",
}


def swap_with_next(messages, first):
    """The message at this place has the time of the one behind it, and the other way round."""
    one, other = messages[first : first + 2]
    times = one.datagram.time, other.datagram.time
    messages = list(messages)
    messages[first : first + 2] = [
        sighting_of(other, time=times[0]),
        sighting_of(one, time=times[1]),
    ]
    return messages


def captures_at_two_hosts(sent, here, ahead):
    """The captures of two hosts, one of which is ``here``. What arrives is seen 0.05 ms after it was sent."""
    one, other = [], []
    for each in sent:
        for capture, (seen_there, is_here) in enumerate(((one, True), (other, False))):
            sends, receives = ((end in here) == is_here for end in (each.source, each.destination))
            if sends or receives:
                late = (0 if sends else 0.05) + (ahead(each) if capture else 0)
                seen_there.append(sighting_of(each, delay_ms=late, capture=capture))
    return one, other
