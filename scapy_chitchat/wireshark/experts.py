# SPDX-License-Identifier: GPL-2.0-or-later
"""The expert items of the dissectors: the findings of the decoder, and those that only Wireshark has."""

from __future__ import annotations

from typing import NamedTuple

from scapy_chitchat.records.checks import CODES, ONLY_CRAFTED
from scapy_chitchat.wireshark.model.names import title


class Expert(NamedTuple):
    """An expert item. ``summary`` is its line in Expert Information, and ``meaning`` is shown below it in the tree."""

    group: str
    severity: str
    """As Wireshark names it: Error, Warning or Note."""
    summary: str
    meaning: str
    flag: str
    """What stands at the start of the Info column, with its brackets and a space."""

    @property
    def level(self) -> str:
        """The severity as Wireshark's constants spell it."""
        return "WARN" if self.severity == "Warning" else self.severity.upper()


_SUMMARIES = {
    "too-short": "Message shorter than header",
    "bad-magic": "Bad magic number",
    "bad-version": "Unknown protocol version",
    "bad-type": "Unknown message type",
    "string-short": "String exceeds message",
    "bad-utf8": "Invalid UTF-8",
    "bad-ip-version": "Unknown IP version",
    "field-short": "Field exceeds message",
    "bad-block-type": "Unknown block type",
    "block-short": "Block exceeds message",
    "bad-zstd": "Decompression failed",
    "bad-tag": "Unknown operation",
    "bad-status": "Unknown key status",
    "no-node": "Operation outside a section",
    "duplicate-node": "Duplicate section in delta",
    "version-order": "Versions out of order",
    "trailing-bytes": "Trailing bytes",
    "duplicate-digest": "Duplicate node in digest",
    "unsorted-digest": "Digest not sorted",
    "digest-near-limit": "Digest near size limit",
    "non-ascii-key": "Non-ASCII key (node panics)",
    "lowered-max-version": "Max version lowered (node panics)",
    "reset": "Node state reset",
    "cut": "Message truncated in capture",
    "stream-limit": "Decompression limit reached",
    "legacy-zstd": "Legacy zstd block not decoded",
}


def finding_expert(code: str, severity: str, meaning: str) -> Expert:
    """Return the expert item of a finding. ``severity``: error, warning or note."""
    summary = _SUMMARIES.get(code, title(code.replace("-", "_")))
    if severity == "error":
        return Expert("MALFORMED", "Error", summary, meaning, f"[Malformed: {code}] ")
    return Expert("PROTOCOL", severity.title(), summary, meaning, "[Reset] " if code == "reset" else f"[{code}] ")


UNSEEN = {"unusual-blocks", *ONLY_CRAFTED}
"""Findings that need a compressor, which a dissector does not have, or a message that cannot be sent."""

FINDINGS = {code: (known.severity, known.text) for code, known in CODES.items() if code not in UNSEEN} | {
    "legacy-zstd": (
        "warning",
        "A block in a format of zstd before 0.8, which a node reads and this dissector does not: no verdict.",
    )
}
"""Severity and text of each finding of the dissectors."""

EXPERTS = {code: finding_expert(code, *known) for code, known in FINDINGS.items()} | {
    "no-response": Expert(
        "SEQUENCE", "Warning", "No response", "The capture has no sign of a complete response.", "[No response] "
    ),
    "late-response": Expert(
        "SEQUENCE",
        "Warning",
        "Late response",
        "The node took longer to respond than chitchat.late_after allows.",
        "[Late response] ",
    ),
    "destination-silent": Expert(
        "SEQUENCE",
        "Warning",
        "Destination silent",
        "When this was sent, the destination had left earlier requests unanswered for too long.",
        "[Destination silent] ",
    ),
    "response-not-captured": Expert(
        "SEQUENCE",
        "Note",
        "Response not captured",
        "Another frame shows that the capture lacks this response, or other messages. So the node is not to blame.",
        "[Response not captured] ",
    ),
    "not-yet-seen": Expert(
        "SEQUENCE",
        "Note",
        "Not yet seen",
        "The capture has no response to this message, and shows a node at its destination only later.",
        "[Not yet seen] ",
    ),
    "bad-cluster": Expert(
        "RESPONSE_CODE",
        "Warning",
        "Refused by another cluster",
        "The node has sent a Syn to a node of another cluster.",
        "[Refused] ",
    ),
    "tree-limit": Expert(
        "UNDECODED",
        "Warning",
        "Not all shown",
        "The details lack some items of this message. Raise the preference chitchat.tree_items.",
        "[Not all shown] ",
    ),
    "restart": Expert(
        "SEQUENCE",
        "Warning",
        "Restart",
        "A known node ID has a new generation: the node has restarted, or a second node has its name.",
        "[Restart] ",
    ),
    "shared-node-id": Expert(
        "SEQUENCE",
        "Warning",
        "Shared node ID",
        "Two generations with this node ID send in turn, from different addresses: both are running.",
        "[Shared node ID] ",
    ),
    "deletion": Expert("PROTOCOL", "Note", "Key deleted", "The delta deletes at least one key.", "[Deleted] "),
}
"""All expert items, by their codes."""
