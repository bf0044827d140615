# SPDX-License-Identifier: GPL-2.0-or-later
"""Corrects captures for duplicates, clock offsets and NAT, so that each sent message appears once and in order.

    for message in sent_messages(read_messages(["host-a.pcap", "host-b.pcap"])):
        cluster.feed(message)

The problem
-----------

A capture doesn't show what was sent, only what the capturing host saw. We call each appearance of a datagram in a
capture a *sighting*. One datagram can have several sightings, which may be out of order, carry a translated address, or
be timestamped by a wrong clock. The cluster engine draws its conclusions from the order of messages, so it would blame
healthy nodes for all of this.

The approach
------------

``Sightings`` holds each sighting back for a short time, and then *releases* it with the time and addresses corrected,
unless it is a *copy* of a message that was already released. A clean capture passes through unchanged.

The corrections rest on one property of chitchat: **a node adds one to its own heartbeat for each gossip round and for
each message that it reads, and sends that heartbeat in every Syn and SynAck.** So heartbeats work as sequence numbers.
They show in which order a node sent its messages, which Syn a SynAck answers, and roughly how much time has passed.

An example
----------

Node A does a handshake with node B, and both hosts capture it. B's clock is 40 ms ahead, and a datagram takes 1 ms::

    message                    a.pcap    b.pcap    difference
    Syn     A > B  A=101        0 ms     41 ms     41 ms
    SynAck  B > A  A=101 B=57   2 ms     41 ms     39 ms
    Ack     A > B               2 ms     43 ms

Merged by timestamp, this looks like two handshakes. But the heartbeats show that both files contain the same Syn and
the same SynAck. Their timestamps differ by 41 ms in one direction and by 39 ms in the other, so the clocks are 40 ms
apart. We subtract that from b.pcap, release the first sighting of each message, and drop the other three as copies.

Where to look
-------------

Read reorder_buffer.py first. It takes each sighting through these steps:

1. addressing.py finds the sender and the receiver, seeing through VLANs and NAT. endpoints.py has the state that we
   keep for them.
2. heartbeats.py reads the heartbeats from the digest.
3. clocks.py corrects the timestamp. clock_offsets.py measures the offset between two captures, and clock_jumps.py
   notices when a clock is set in the middle of a capture.
4. The sighting waits in the buffer, for as long as hold_time.py decides.
5. ordering.py releases it, after any message that must have been sent before it. copies.py drops the copies.

A caller that has all messages in memory and mustn't lose any uses batch.py instead.

All times and durations are in nanoseconds. A capture is identified by its index in the list of files. Before the first
step, rotation.py joins rotated files into one capture, which has the index of the earliest.
"""

from scapy_chitchat.sightings.reorder_buffer import Sightings, sent_messages

__all__ = ["Sightings", "sent_messages"]
