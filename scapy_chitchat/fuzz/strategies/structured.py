# SPDX-License-Identifier: GPL-2.0-or-later
"""Strategies whose messages are well-formed: nodes can read them, and only their contents are hostile."""

from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES, LENGTHS, Draw
from scapy_chitchat.fuzz.strategies.messages import (
    ack,
    as_case,
    draw_version,
    entry,
    jumping_key_values,
    key_value,
    key_values,
    one_as_case,
    section,
    syn,
    syn_ack,
)
from scapy_chitchat.fuzz.strategies.registry import CaseMessages, strategy
from scapy_chitchat.records.classes import DeltaItem, KeyValueOp, Message, NodeDigest, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.codec import STATUSES, encode, item_bytes
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.sections import Change, reached
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64, ProtocolVersion


@strategy(share=8, structured=True)
def numbers(draw: Draw, case_number: int) -> CaseMessages:
    """Use extreme numbers as versions, heartbeats and generation_ids."""
    identities = draw.identities(3)
    if draw.chance(30):
        identities = [node._replace(generation_id=draw.number()) for node in identities]
    digest = [entry(node, draw.number(), draw.number(), draw.number()) for node in identities]
    delta: list[DeltaItem] = []
    for node in identities:
        versions = [draw.number() for _ in range(draw.below(4))]
        if not draw.chance(20):  # usually in the order that a node accepts
            versions = sorted({max(version, 1) for version in versions})
        ops: list[Change] = [key_value(draw, version) for version in versions]
        if not ops or draw.chance(20):
            ops.append(SetMaxVersionOp(draw.number()))
        delta += section(node, ops, draw.pick((0, draw.number())), draw.pick((0, draw.number())))
    return one_as_case(draw, syn(draw, digest, draw_version(draw)), syn_ack(digest, delta, draw_version(draw)))


@strategy(share=6, structured=True)
def strings(draw: Draw, case_number: int) -> CaseMessages:
    """Use unusual Unicode and strings of up to 65,535 bytes as node_ids, keys, values and cluster_ids."""
    identity = draw.pick(FAKE_NODES)
    is_long = draw.chance(10)
    where = draw.pick(("node_id", "key", "value", "key and value", "cluster_id"))

    def string_for(field: str) -> str:
        if where == field and is_long:
            return draw.long_text()
        return draw.text() if where in (field, "key and value") else draw.word()

    if where == "node_id":
        identity = identity._replace(node_id=string_for("node_id"))
    key = string_for("key")
    value = string_for("value")
    if where == "cluster_id":
        return as_case(Syn(draw_version(draw), cluster_id=draw.text(), digest=(entry(identity),)))
    ops = [KeyValueOp(key, value, draw.between(1, 9), draw.pick(STATUSES))]
    # V1 compresses digests, so even the longest node_id fits in a datagram.
    version = int(is_long) if draw.chance(80) else draw_version(draw)
    return as_case(syn_ack([entry(identity)], section(identity, ops), version))


@strategy(share=8, structured=True)
def order(draw: Draw, case_number: int) -> CaseMessages:
    """Reorder, repeat and omit operations and digest entries."""
    identities = draw.identities(4)
    digest = [entry(node, draw.below(9), draw.below(4), draw.below(9)) for node in identities]
    delta: list[DeltaItem] = []
    for node in identities[: draw.between(1, 3)]:
        ops = jumping_key_values(draw, 6)
        if draw.chance(20):
            _disturb(draw, ops)
        delta += section(node, ops, draw.pick((0, 0, draw.below(6))), draw.pick((0, 0, draw.below(6))))
    if digest and draw.chance(25):
        _disturb(draw, digest)
    if delta and draw.chance(25):
        _disturb(draw, delta)
    kind = draw.below(10)
    version = draw_version(draw)
    if kind < 2:
        return as_case(syn(draw, digest, version))
    return as_case(syn_ack(digest, delta, version) if kind < 9 else ack(delta, version))


def _disturb[T](draw: Draw, items: list[T]) -> None:
    """Repeat, remove or swap items at random places."""
    index, other_index = draw.below(len(items)), draw.below(len(items))
    change = draw.below(4)
    if change == 0:
        items.insert(other_index, items[index])
    elif change == 1:
        del items[index]
    elif change == 2:
        items[index], items[other_index] = items[other_index], items[index]
    else:
        items += items[index : index + draw.between(1, 4)]


@strategy(share=4, structured=True)
def addresses(draw: Draw, case_number: int) -> CaseMessages:
    """Use unspecified, broadcast and multicast addresses, the receiver's address, or several addresses for a node."""
    own = draw.context.receiver
    places = (*draw.context.odd_addresses, own.gossip_advertise_addr)
    identities = [draw.identity()._replace(gossip_advertise_addr=draw.pick(places)) for _ in range(draw.between(1, 4))]
    digest = [entry(node, draw.number(), 0, draw.below(9)) for node in dict.fromkeys(identities)]
    delta = section(identities[0], key_values(draw, 3))
    return one_as_case(draw, syn(draw, digest, draw_version(draw)), syn_ack(digest, delta, draw_version(draw)))


@strategy(share=4, structured=True)
def receiver(draw: Draw, case_number: int) -> CaseMessages:
    """Impersonate the receiver or another member in digests and deltas, or use a nearly identical ID."""
    own = draw.real_node()
    likeness = draw.below(4)
    if likeness == 0:
        own = own._replace(generation_id=draw.near(own.generation_id))
    elif likeness == 1:
        own = own._replace(gossip_advertise_addr=draw.pick(FAKE_NODES).gossip_advertise_addr)
    version = draw.pick((draw.below(12), draw.number()))
    digest = [entry(own, draw.number(), draw.pick((0, draw.near(version))), draw.near(version))]
    ops = key_values(draw, 3, after=max(version - 3, 0))
    if not ops or draw.chance(20):
        ops.append(SetMaxVersionOp(version))
    delta = section(own, ops, draw.pick((0, draw.near(version))), draw.pick((0, draw.near(version))))
    return one_as_case(draw, syn(draw, digest), syn_ack(digest, delta), syn_ack([], delta), ack(delta))


@strategy(share=12, structured=True)
def sequences(draw: Draw, case_number: int) -> CaseMessages:
    """Send several messages about one node, with versions and resets that contradict each other."""
    version = draw_version(draw)
    identities = draw.identities(3)
    held = dict.fromkeys(identities, 0)  # the highest version that we have sent for each node
    digest = [entry(node, 1) for node in identities]
    messages: list[Message] = [syn(draw, digest, version)] if draw.chance(30) else [syn_ack(digest, (), version)]
    for step in range(draw.between(1, 5)):
        if draw.chance(20):
            # what our digest claims to hold decides what the receiver answers
            asked = [entry(node, step + 2, draw.near(held[node]), draw.near(held[node])) for node in identities]
            messages.append(syn(draw, asked, version))
            continue
        delta: list[DeltaItem] = []
        for node in draw.some(identities, 3) or identities[:1]:
            last_version = held[node]
            start = min(last_version if draw.chance(70) else draw.below(last_version + 1), MAX_U64 - 32)
            ops = jumping_key_values(draw, 4, start) if draw.chance(40) else key_values(draw, 3, start)
            highest = max(map(reached, ops), default=0)
            since = draw.pick((0, last_version, last_version, draw.near(last_version)))
            collected = draw.pick((0, 0, draw.near(last_version), draw.near(highest)))
            delta += section(node, ops, collected, since)
            held[node] = max(last_version, highest)
        messages.append(ack(delta, version) if draw.chance(50) else syn_ack(digest, delta, version))
    return as_case(*messages)


@strategy(share=1, structured=True)
def limit(draw: Draw, case_number: int) -> CaseMessages:
    """Send messages close to the size limit: many members, long names, lots of compressed data."""
    size = MAX_DATAGRAM - draw.pick((0, 1, 40, 80, 120, 200, draw.below(2000), draw.below(16000), draw.below(60000)))
    kind = draw.below(4)
    nodes = [draw.pick(FAKE_NODES)]
    version = 0
    if kind < 2:  # many members
        nodes += _many_nodes(draw, size)
    elif kind == 2:  # one huge name
        nodes.append(nodes[0]._replace(node_id="n" * max(size - 100, 1)))
    else:  # long names that only fit when they are compressed
        version = 1
        nodes += [nodes[0]._replace(node_id=f"{draw.long_text()[:-1]}{index}") for index in range(draw.below(3))]
    digest = [entry(node) for node in nodes]
    delta: list[DeltaItem] = []
    if draw.chance(60):
        ops = [
            KeyValueOp(f"k{index}", (draw.pick(("v", "0123456789")) * draw.pick(LENGTHS))[:65535], index + 1, "Set")
            for index in range(draw.between(1, 6))
        ]
        delta = section(nodes[0], ops)
    return as_case(_fit_digest(digest, delta, version))


@strategy(share=1, structured=True)
def room(draw: Draw, case_number: int) -> CaseMessages:
    """Give the receiver more members and keys than fit in one response, then ask for them in V0 and V1."""
    crowd = _many_nodes(draw, draw.pick((10_000, 30_000, 50_000, 60_000)))
    owner = draw.pick(FAKE_NODES)
    digest = [entry(node) for node in (*crowd, owner)]
    messages: list[Message] = [syn_ack(digest, (), 1)]
    held = 0
    for _ in range(draw.between(6, 8)):
        values = [KeyValueOp(f"{held + more}", draw.characters(1500), held + more, "Set") for more in range(1, 11)]
        messages.append(ack(section(owner, values, from_version_excluded=held)))
        held += len(values)
    # A 0.13 node budgets the size of its answer for its own protocol version, even if it answers in the other one.
    return as_case(*messages, syn(draw, (), 0), syn(draw, (), 1))


def _fit_digest(digest: list[NodeDigest], delta: list[DeltaItem], version: int) -> SynAck:
    """Return a SynAck in this protocol version, with the whole delta and as much of the digest as still fits."""
    message = syn_ack(digest, delta, version)
    while (excess := len(encode(message)) - MAX_DATAGRAM) > 0 and len(digest) > 1:
        size = len(item_bytes(digest[-1], version))
        digest = digest[: max(len(digest) - excess // size - 1, 1)]
        message = syn_ack(digest, delta, version)
    return message


def _many_nodes(draw: Draw, size: int) -> list[ChitchatId]:
    """Return as many nodes as a digest of about ``size`` bytes has room for."""
    length = draw.pick((1, 4, 4, 20, 200))
    entry_size = len(item_bytes(entry(ChitchatId("n" * length, 1, "127.66.0.1:9")), ProtocolVersion.V0))
    count = max(size - 80, 0) // entry_size
    nodes = []
    for index in range(count):
        node_id = f"{index:0{length}x}"[-length:]
        generation_id = index >> 4 * length  # the digits that don't fit in the node_id, so that IDs stay unique
        nodes.append(ChitchatId(node_id, generation_id, f"127.66.{index >> 8 & 255}.{index & 255}:9"))
    return nodes
