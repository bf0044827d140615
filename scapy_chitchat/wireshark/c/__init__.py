# SPDX-License-Identifier: GPL-2.0-or-later
"""The chitchat dissector as a compiled Wireshark plugin. It shows the same as the Lua dissector, only faster.

How it is built
---------------

The wire format isn't written out in C. generator.py turns the Scapy layers into tables, and hand-written code walks
them. ``wireshark.dissector.c()`` joins the hand-written files into a single source file, and replaces each ``@NAME@``
with a table or a constant. plugin.py compiles the result. That is why the files don't include each other and their
functions are static. Each file can use whatever comes before it, in this order:

- compat.h, protocol.c and types.h have the declarations.
- text.c, runtime.c, lists.c, stream.c, zstd.c and layers.c read one message.
- speakers.c, aliases.c, names.c and restarts.c work out who sent it, and in which cluster.
- full_keys.c, member.c, checks.c, computed.c and summary.c check and describe it.
- flows.c, pairing.c, verdicts.c and conversation.c relate it to other messages.
- older.c, fragments.c, ports.c and dissector.c are what Wireshark calls. Read ``dissect()`` in dissector.c first.

How it runs
-----------

Wireshark dissects every frame once, in order, and then again whenever it displays or filters one. State that spans
frames may only change in that *first pass*; later passes just read it. Memory comes from Wireshark's pools:
``pinfo->pool`` is freed after each frame, and ``wmem_file_scope()`` when the capture is closed.

Take the first Syn of a node named alice, in the cluster "prod":

1. layers.c reads the header, and uses the message type to select the table of a Syn's fields.
2. lists.c reads the digest's single entry, and checks.c checks it. If the digest is sent in compressed blocks,
   stream.c unpacks them first.
3. In the first pass, names.c concludes that the source address is alice. pairing.c queues the Syn until its SynAck
   arrives.
4. conversation.c sets the Info column to "Syn V1, cluster prod, 1 node, alice → ?". In a later pass, it can also name
   the receiver and link to the SynAck.

A *finding* is anything that we report as an expert info. It is either an *error*, which ends the checking of the
message because a node would drop it or we can't read on, or a *remark* about a message that a node accepts.
"""
