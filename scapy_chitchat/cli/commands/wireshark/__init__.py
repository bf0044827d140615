# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat wireshark``: write and install the dissector.

Each command has a module: read install.py first. files.py has the functions that they share.
"""

from scapy_chitchat.cli.declarations import Group

GROUP = Group(
    {
        "build": "Build the C dissector for the installed version of Wireshark.",
        "generate": "Write the dissector as a Lua file.",
        "install": "Install the dissector for Wireshark and tshark.",
        "uninstall": "Remove the dissector, the profile and the coloring rules.",
        "where": "Show where the dissector is installed, or would be.",
    },
    examples=(
        "scapy-chitchat wireshark install",
        "scapy-chitchat wireshark where",
        "scapy-chitchat wireshark generate -o chitchat.lua",
        "scapy-chitchat wireshark install --profile",
        "scapy-chitchat wireshark install --compiled",
        "scapy-chitchat wireshark uninstall",
    ),
)
