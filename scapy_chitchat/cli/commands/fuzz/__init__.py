# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat fuzz``: one module per command. Read run.py first.

options.py has the options that choose the cases, and node_options.py those for testing a node.
"""

from scapy_chitchat.cli.declarations import Group

GROUP = Group(
    {
        "list": "List the fuzzing strategies and each one's share of the test cases.",
        "generate": "Write test cases to a capture file or as JSON, without sending them.",
        "run": "Fuzz a node, and save the smallest case that triggers each failure.",
        "reproduce": "Send a finding's case again, to see whether the node still fails.",
        "minimize": "Reduce a finding's case further, and look for its cause.",
        "corpus": "Shrink a corpus: remove the cases that add no coverage, and shorten the rest.",
    },
    examples=(
        "scapy-chitchat fuzz list",
        "scapy-chitchat fuzz generate --seed 1 -c 10000 -w seed-1.pcapng",
        'scapy-chitchat fuzz run --to 127.0.0.1:7280 --seconds 600 \\\n    --spawn "my-node --listen 127.0.0.1:7280"',
        "scapy-chitchat fuzz reproduce findings/20260101-120000/01-state.rs-237 --trust",
    ),
)
