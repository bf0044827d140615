"""Scripts gossip with realistic heartbeats, and imitates the ways in which captures distort it.

A *sighting* is one appearance of a message in a capture. It may be delayed, duplicated or have translated addresses.
"""

from dataclasses import dataclass, field

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.records.classes import Ack, BadCluster, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.sightings import Sightings
from tests.support.engine_runs import run_engine
from tests.support.scripted_messages import MS, START, A, B, C, Entry, digest_records


@dataclass
class ScriptedGossip:
    """Nodes that already know each other. Their messages are 0.1 ms apart, and are collected in ``sent``."""

    nodes: tuple = (A, B, C)
    cluster_id: str = "c"
    now: int = START
    sent: list = field(default_factory=list)

    def __post_init__(self):
        self.heartbeats = dict.fromkeys(self.nodes, 100)
        self.known = {node: dict(self.heartbeats) for node in self.nodes}

    def _digest_of(self, sender):
        self.known[sender][sender] = self.heartbeats[sender]
        return digest_records(
            {node: Entry(heartbeat=heartbeat, max_version=1) for node, heartbeat in self.known[sender].items()}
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
        """Begin a round, by sending the same Syn to each receiver."""
        self.heartbeats[sender] += 1
        digest = self._digest_of(sender)
        for receiver in receivers:
            self._send(sender, receiver, Syn(cluster_id=self.cluster_id, digest=digest))

    def syn_ack(self, sender, receiver):
        """Let ``sender`` read a Syn from ``receiver``, and answer it."""
        self.heartbeats[sender] += 1
        self.known[sender][receiver] = self.known[receiver][receiver]
        self._send(sender, receiver, SynAck(digest=self._digest_of(sender), delta=()))

    def ack(self, sender, receiver):
        """Let ``sender`` read a SynAck and answer it, and let ``receiver`` read the answer."""
        self.heartbeats[sender] += 1
        self.heartbeats[receiver] += 1
        self._send(sender, receiver, Ack(delta=()))

    def bad_cluster(self, sender, receiver):
        """Let ``sender`` read a Syn from another cluster, and reject it."""
        self.heartbeats[sender] += 1
        self._send(sender, receiver, BadCluster())

    def round(self, sender, *receivers):
        """Run a whole round, with a handshake for each receiver."""
        self.syn(sender, *receivers)
        for receiver in receivers:
            self.syn_ack(receiver, sender)
            self.ack(sender, receiver)

    def rounds(self, count, interval=1000):
        """Let every node gossip with all the others, once per ``interval`` milliseconds. Return all messages so far."""
        for _ in range(count):
            start = self.now
            for node in self.nodes:
                self.round(node, *(peer for peer in self.nodes if peer != node))
                self.now += 30 * MS
            self.now = start + interval * MS
        return self.sent


def split_address(address):
    """Split "IP:port" into the IP address and the port."""
    ip, _, port = address.rpartition(":")
    return ip, int(port)


def sighting_of(message, *, delay_ms=0, **changes):
    """Return a copy of a message that is ``delay_ms`` later, with any other ``changes`` applied to its datagram."""
    changes.setdefault("time", message.datagram.time + round(delay_ms * MS))
    return CapturedMessage(message.datagram._replace(**changes), message.limit)


def sorted_by_time(sightings):
    """Return the sightings in the order in which a capture would have them."""
    return sorted(sightings, key=lambda sighting: sighting.datagram.time)


def correct_sightings(sightings, captures=("a.pcap",), **options):
    """Run sightings through ``Sightings``. Return the corrected messages, and its notes about the corrections."""
    buffer = Sightings(captures, **options)
    released = [message for sighting in sightings for message in buffer.take(sighting)]
    return released + buffer.finish(), buffer.corrections()


def endpoints_and_data(messages):
    """Return the source, destination and bytes of each message, for comparisons that ignore the times."""
    return [(message.source, message.destination, message.data) for message in messages]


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
"""The kinds of events that a healthy cluster should never cause."""


def trouble_events(messages):
    """Feed the messages to the cluster engine, and return the kinds of the TROUBLE_EVENTS that it reports."""
    return [event.event for event in run_engine(messages).events_of(*TROUBLE_EVENTS)]


def type_of(message):
    """Return the type of a message, such as "SynAck"."""
    return message.message.type


def swap_with_next(messages, first):
    """Return a copy of the list in which the message at this index and the next have swapped places and times."""
    one, other = messages[first : first + 2]
    times = one.datagram.time, other.datagram.time
    messages = list(messages)
    messages[first : first + 2] = [
        sighting_of(other, time=times[0]),
        sighting_of(one, time=times[1]),
    ]
    return messages


def captures_at_two_hosts(sent, here, ahead):
    """Return two captures: one of the nodes with the addresses in ``here``, and one of all the others.

    ``ahead`` takes a message, and returns how many milliseconds the second capture's clock is ahead at that point.
    Messages take 0.05 ms to get from one host to the other.
    """
    first, second = [], []
    for message in sent:
        from_here, to_here = message.source in here, message.destination in here
        if from_here or to_here:
            travel_time = 0 if from_here else 0.05
            first.append(sighting_of(message, delay_ms=travel_time, capture=0))
        if not from_here or not to_here:
            travel_time = 0.05 if from_here else 0
            second.append(sighting_of(message, delay_ms=travel_time + ahead(message), capture=1))
    return first, second
