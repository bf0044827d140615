# SPDX-License-Identifier: GPL-2.0-or-later
"""Defines chitchat's wire format as Scapy layers. Read layers.py first, and protocol.py for its numbers.

Apart from annotations, the modules on each line only import from the lines below. Each folder says where to start::

    hooks/, pickling.py, key_values.py   what plugs the layers into Scapy, and helps scripts use them
    layers.py                            the format
    messages/                            how a header and a body behave in Scapy
    lists/                               digests and deltas, and their blocks
    packet/                              the base class: dissecting, building, copying and printing
    fuzzing/                             random values and templates
    edits/                               making sure that an edit reaches the wire
    items/                               helpers for the items in lists
    fields.py, field_contract.py         the types of fields
    conditions.py, encoding/             when a field is sent, and the bytes of headers and streams
    protocol.py, errors.py, slots.py     the protocol's numbers, what can go wrong, and a packet's own attributes

The problem
-----------

Scapy caches the bytes of a dissected packet and resends them until it notices an edit. It misses edits to the items of
a list, and after an edit that it does notice, it still sends the old length of a string. Our layers have no such cache:
they always build from their current values. Most of this package exists to keep two promises anyway:

- An unedited packet builds to exactly the bytes that it was dissected from, even if they are malformed.
- An edit to a field either reaches the wire or raises UnbuildableError. As anywhere in Scapy, you have to set the field
  of a list's item on that item, because ``packet.value = ...`` doesn't look inside lists.

Terms
-----

- An *item* is a digest entry or a delta operation. It is a packet, held in a list field of its *parent*.
- *Blocks* are the pieces of a compressed *stream* of items. ``delta_blocks`` and ``delta`` are two views of the same
  bytes.
- A *computed field* is a length, a count, an IP version or a list of blocks. It is computed from another field, whose
  value is its *basis*.
- A *gap* is a Malformed or NotDissected packet in a list that doesn't have exactly the bytes of the missing items, so
  the list can't be re-encoded. It has nothing to do with a gap in a capture. lists/blocks_field.py has examples.
- ``pkt.trouble`` is the first error that dissection found in a layer, or None. ``pkt.note(error)`` sets it.
- A *draw* is a copy of a packet in which every random value is replaced by one outcome: ``next(iter(pkt))``.
- A *bare* field is a field without its ConditionalField wrapper: ``inner(field)``.
- A *node* is a real chitchat process. A message is malformed if a node would drop it.

Where the values live
---------------------

``pkt.fields`` holds the values that the user has set, and these always win. Dissection puts ordinary values there too,
but not computed ones, so that those follow later edits. If computing a value might not give back what was read, it is
saved in ``pkt.as_read`` together with its basis, and is used for as long as the basis stays the same. That is the case
for wrong lengths, and for all blocks, because a stream can be split and compressed in many ways::

    data = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), KeyValueOp(key="k", value="old")]))
    ack = Chitchat(data).payload
    ack.fields                      # {"delta": [<NodeOp>, <KeyValueOp>]}
    ack.as_read                     # {"delta_blocks": ([<Block>, <Block>], the 52 bytes of the two items)}
    bytes(ack) == data[4:]          # True: the items still have those 52 bytes, so the saved blocks are sent

    ack.delta[1].value = "newer"
    ack.delta[1].value_len          # 5: it isn't in ``fields``, so it is computed
    bytes(ack)                      # the items have 54 bytes now, so they are compressed into new blocks

Bytes that can't be dissected are kept in a Malformed or NotDissected packet, which builds to the same bytes again.
"""
