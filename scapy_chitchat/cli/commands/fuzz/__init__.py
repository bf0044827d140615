# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat fuzz``: one module per command. Read run.py first. options.py has the shared options."""

from __future__ import annotations

from scapy_chitchat.cli.declarations import Group

GROUP = Group(
    {
        "list": "Print the strategies that make cases, and their share of the cases.",
        "generate": "Write cases to a capture or as JSON, without sending them.",
        "run": "Send hostile messages to a node, and reduce those that make it fail to the smallest case.",
        "reproduce": "Try a finding again, on fresh nodes.",
        "minimize": "Reduce the messages of a finding further.",
        "corpus": "Remove the cases of a corpus that add no coverage, and shorten the others.",
    },
    examples=(
        "scapy-chitchat fuzz list",
        "scapy-chitchat fuzz generate --seed 1 -c 10000 -w cases.pcapng",
        'scapy-chitchat fuzz run --to 127.0.0.1:7280 --seconds 600 \\\n    --spawn "my-node --listen 127.0.0.1:7280"',
        "scapy-chitchat fuzz reproduce findings/20260101-120000/01-state.rs-237 --trust",
    ),
)
