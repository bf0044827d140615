# SPDX-License-Identifier: GPL-2.0-or-later
"""The limits and strings that the Lua and C dissectors share. dissector.py passes them to both."""

from scapy_chitchat.wireshark.lua.source import LuaValue

LIMITS: dict[str, LuaValue] = {
    # Pairing. The rules are at the top of lua/pairing/pairing.lua.
    #
    # Seconds within which messages count as one burst. Too low splits a gossip round, or a nearby node's answer from
    # its request. Too high makes unrelated requests candidates for the same answer.
    "BURST_WINDOW": 0.05,
    # Seconds within which identical bytes are a copy. Too low misses copies, and too high hides real repeats.
    "COPIED_WITHIN": 0.01,
    # The default for how many milliseconds an answer may take.
    "LATE_AFTER": 1000,
    # How many recent messages to search for a copy's original. More finds copies in busier captures, but is slower.
    "COPY_LOOKBACK": 16,
    # Requests that can wait in one flow. This bounds the work per message, but older requests can't be linked any more.
    "MAX_WAITING": 64,
    # Seconds at the start of a capture in which an answer's request may simply predate it, and so proves no gap.
    "WARM_UP": 1,
    # How many bytes of a frame to search for a fragmented message. It must cover all the headers, including a tunnel's.
    "MAX_HEADERS": 200,
    # Seconds by which the clocks of merged captures may differ. Too low blames nodes for repeated Syns.
    "MAX_SKEW": 1.5,
    # Unanswered requests in a row that make a node silent. Fewer mistakes packet loss for an outage, and more is slower
    # to notice one.
    "SILENT_AFTER": 3,
    # Seconds around a gap in which single missing answers are blamed on the capture. Too low blames healthy nodes, and
    # too high hides real packet loss.
    "GAP_LOSS_WINDOW": 60,
    # The same for a silent node. This is short so that one dropped frame can't hide a dead node.
    "GAP_SILENCE_WINDOW": 3.5,
    #
    # Naming. The rules are at the top of lua/nodes/names.lua.
    #
    # Seconds without a digest after which an address may have a new owner. Too low loses names in truncated captures,
    # and too high gives a new node the name of the old one.
    "LONGEST_PAUSE": 1.9,
    # Seconds that a node may take to start. Too low warns about slow starts, and too high hides an outage.
    "LONGEST_START": 30,
    # A generation ID below this (the start of 2015) isn't treated as a Unix time.
    "EARLIEST_TIME": 1_420_070_400,
    #
    # The Info column. Higher values show more, but push the rest of the line off the screen.
    #
    "MAX_NAMED": 10,  # nodes per kind of flag
    "MAX_CHANGES": 3,  # key-values that are spelled out
    "LONGEST_VALUE": 40,  # bytes; a longer value is shown as "..."
    "KEY_HEAD": 24,  # bytes kept from the start of a long key
    "KEY_TAIL": 12,  # bytes kept from its end
    "PRIORITY_KEY": "readiness",  # spelled out even when there are more than MAX_CHANGES keys
    #
    # Protection against huge messages. Higher values show more of them, but take more time and memory.
    #
    "STREAM_LIMIT": 2048,  # the default for how many KiB to decompress per stream
    "TREE_ITEMS": 250_000,  # the default for tree items per message
    # Each item of a section repeats its node ID, so it counts as one more tree item per this many bytes of the heading.
    "BYTES_PER_ITEM": 256,
    "LONGEST_OWNER": 256,  # bytes; the keys of a node with a longer ID get no full key, since each one would repeat it
    "MORE_FOR_FILTERS": 2,  # filters may go beyond that limit by this many times the limit
}
"""The tuning constants that both dissectors share."""

TEXTS = {
    "PORTS_MEANING": "Every datagram on the ports that you set is dissected. On the default ports, a datagram also has "
    "to start like a message",
    "SKIP_BYTES_MEANING": "The number of bytes to skip at the start of each datagram, for example to skip a signature",
    # "Three times" is 1 + MORE_FOR_FILTERS.
    "TREE_ITEMS_MEANING": "The maximum number of items to show in the packet details for one message. A key counts as "
    "10 items, and filters can match three times this limit. Keep gui.max_tree_items at four times this number",
    "LATE_AFTER_MEANING": "How many milliseconds to wait before a response counts as late, or a request as unanswered",
    "MEMBER_MEANING": "The ID of the node whose heartbeat and versions the chitchat.member fields show",
    "FRAGMENTS_TITLE": "Chitchat Gossip, first fragments",
    "NO_LINK": " [not linked: messages are missing, or more than one matches]",
    "MISSING_REQUEST_TEXT": "the capture is missing the request for frame ",
    "NO_RESPONSES_TEXT": "the capture has no responses, although the node had read messages before frame ",
    "AFTER_NUL": " [continues after a NUL byte]",
}
"""The strings that both dissectors show."""
