# SPDX-License-Identifier: GPL-2.0-or-later
"""Corrects captures for duplicates, clock offsets and NAT, so that each sent message appears once and in order.

    for message in sent_messages(read_messages(["host-a.pcap", "host-b.pcap"])):
        cluster.feed(message)

Read reorder_buffer.py first: its class ``Sightings`` uses the other modules.

A frame in a capture is a *sighting* of a datagram. Captures show some datagrams several times, some out of order, some
under other addresses, and all of them by the clock of the host that captured. Code that draws conclusions from the
order of messages, as the cluster engine does, takes that for faults of healthy nodes. So the sightings are held for
some milliseconds (reorder_buffer.py), and released as messages: each once, in an order in which they can have been
sent, with their times on one clock and the addresses of the nodes themselves.

All of it rests on one fact. **A node raises its own heartbeat for each gossip round and for each message that it
reads, and states it in every Syn and SynAck.** It follows:

*Order.* The heartbeats of a sender rise. A SynAck repeats the heartbeat of the Syn that it answers, and follows it.
A BadCluster follows a Syn, an Ack follows a SynAck, and a node acknowledges no more than it has read by its next
statement. A sighting that can only have been before another one goes first. All others keep the order of their times: a
capture in a possible order is released as it is, the very same objects.

*Copies* (copies.py). A SynAck never repeats, since its sender has read a Syn before it. Equal ones within a moment
are copies of one datagram, and show how many copies the capture has of that direction: at a pod, a bridge and a
network card there are three. So many equal Syns or Acks are one message; more are several, as nodes do send equal
ones. Equal datagrams that are milliseconds apart were doubled by the network or sent again. The receiver reads them
twice, and they stay two messages. If nearly every SynAck of two nodes comes twice, the capture was made before and
behind a slow link; the cluster engine drops the second ones (cluster/traffic/duplicates.py).

*Clocks* (clocks.py). A message that is in two captures passed both within a moment, so the difference of its times is
that of the clocks. It arrives later than it is sent: the middle between both directions of two nodes takes that out.
Where no datagram is in two captures, an answer in one comes after its request in the other, in both directions.
Clocks are compared when a capture begins, and every few seconds. Where time jumps within one capture and heartbeats
rose by fewer than the rounds of that time, the clock was set and not the capture interrupted.

*Endpoints* (endpoints.py). Equal addresses in two VLANs or virtual networks are two nodes, unless the same generation
of a node speaks in both: then the networks are one, routed or tagged in one direction only. Where the digests from an
address have no entry of that address, another node answers there, as behind the address of a Kubernetes Service. It is
the one whose heartbeat is higher than ever before in each of them.

*How long messages are held.* ``HOLD_TIME`` after the latest one. At the beginning of files it is ``WARM_UP``, so that
what the first seconds show is known for the first message. With several captures it is as much longer as their clocks
are apart, and ``WAIT_FOR_CAPTURES`` until the last of them has begun: of a capture whose clock is further ahead, the first
messages are skipped. Live messages are never held longer than ``HOLD_TIME``: call ``release`` when nothing comes. A message
that is later than that stays late.
"""

from scapy_chitchat.sightings.reorder_buffer import Sightings, sent_messages

__all__ = ["Sightings", "sent_messages"]
