# SPDX-License-Identifier: GPL-2.0-or-later
"""The Lua dissector: its hand-written modules, and the generator for the part that follows from the Scapy layers.

Read dissector.lua first: it traces one message through the modules. For the generated part, start with generator.py.
A module may only require those in its own folder and the ones below it. The files here may require any of them::

    statistics/   the tables of ``tshark -z``. Start with statistics/statistics.lua.
    pairing/      which message answers which. Start with pairing/pairing.lua.
    nodes/        which node is at which address, and when it restarts. Start with nodes/names.lua.
    reading/      the bytes of one message, and its fields. Start with reading/message.lua.
    zstd/         our own decompressor. Start with zstd/zstd.lua.
"""
