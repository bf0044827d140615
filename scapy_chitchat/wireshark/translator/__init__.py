# SPDX-License-Identifier: GPL-2.0-or-later
"""Translates an ordinary Scapy layer into a Wireshark dissector in Lua. The chitchat dissector doesn't use this.

The problem
-----------

A layer's ``fields_desc`` is mostly declarative, and is easy to translate. The hard part is the Python functions in it,
such as ``length_from=lambda pkt: pkt.words * 4``. We don't parse their source. Instead, we run them and watch:

- tracing.py calls a function with a fake packet (from stand_ins.py) whose fields are symbolic numbers. Arithmetic on
  them builds a Lua expression.
- dispatch.py handles functions that choose a layer from raw bytes, by trying every value of the bytes that they read.
  It gets those bytes from probes.py.
- watching.py makes sure that neither is fooled by a function that catches the errors of our fakes.
- log_lines.py discards whatever a function logs or prints along the way.

If neither works, we raise UnreadableError rather than guess. The field, or the rest of its layer, is then shown as
bytes, and a Note tells the user why.

An example
----------

::

    class Greeting(Packet):
        fields_desc = [
            ByteField("words", 0),
            StrLenField("text", b"", length_from=lambda pkt: pkt.words * 4),
        ]

becomes::

    LAYERS.greeting.read = function(r, v)
      v.words = unsigned(r, fixed(r, F.greeting_words, 1), 1)
      span(r, F.greeting_text, (v.words * 4), ENC_UTF_8)
      payload(r, nil, nil)
    end

In all generated code, ``r`` is the reader (a cursor in the message), ``v`` holds the layer's field values, and ``F``
holds the Wireshark fields. The functions that it calls are hand-written, in reading.lua.

Where to start
--------------

Read dissector.py first: it collects the layers and assembles the file. For each layer, layers.py writes the code for
the fields, with help from fixed_fields.py and variable_fields.py, and payloads.py writes the code for what follows.
"""
