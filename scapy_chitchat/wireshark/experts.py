# SPDX-License-Identifier: GPL-2.0-or-later
"""The expert items of the dissectors: the findings of the decoder, and those that only Wireshark has."""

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
    """The tag at the start of the Info column, including its brackets and a trailing space."""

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


def _sequence_expert(severity: str, summary: str, meaning: str) -> Expert:
    """Return an expert item about how messages relate to each other. Its summary doubles as its tag."""
    return Expert("SEQUENCE", severity, summary, meaning, f"[{summary}] ")


UNSEEN = {"unusual-blocks", *ONLY_CRAFTED}
"""Findings that need a compressor, which a dissector does not have, or a message that cannot be sent."""

FINDINGS = {code: (known.severity, known.text) for code, known in CODES.items() if code not in UNSEEN} | {
    "legacy-zstd": (
        "warning",
        "A block uses a format older than zstd 0.8. Nodes can read it but this dissector can't, so the message can't "
        "be checked.",
    )
}
"""Severity and text of each finding of the dissectors."""

EXPERTS = {code: finding_expert(code, *known) for code, known in FINDINGS.items()} | {
    "no-response": _sequence_expert(
        "Warning", "No response", "There is no sign of a complete response in the capture."
    ),
    "late-response": _sequence_expert(
        "Warning", "Late response", "The node took longer to respond than the chitchat.late_after preference allows."
    ),
    "destination-silent": _sequence_expert(
        "Warning",
        "Destination silent",
        "By the time this was sent, the destination had left earlier requests unanswered for too long.",
    ),
    "response-not-captured": _sequence_expert(
        "Note",
        "Response not captured",
        "Another frame shows that the capture missed this response or other messages, so the node probably responded.",
    ),
    "not-yet-seen": _sequence_expert(
        "Note",
        "Not yet seen",
        "There is no response to this message, but its destination doesn't appear until later in the capture.",
    ),
    "bad-cluster": Expert(
        "RESPONSE_CODE",
        "Warning",
        "Refused by another cluster",
        "The node sent a Syn to a node in a different cluster, which rejected it.",
        "[Refused] ",
    ),
    "tree-limit": Expert(
        "UNDECODED",
        "Warning",
        "Not all shown",
        "This message has too many items to show in the packet details. Increase the chitchat.tree_items preference.",
        "[Not all shown] ",
    ),
    "restart": _sequence_expert(
        "Warning",
        "Restart",
        "A known node ID has a new generation. Either the node restarted, or a second node is using the same name.",
    ),
    "shared-node-id": _sequence_expert(
        "Warning",
        "Shared node ID",
        "Two generations of this node ID are both running. Their messages are interleaved and come from different "
        "addresses.",
    ),
    "deletion": Expert("PROTOCOL", "Note", "Key deleted", "The delta deletes at least one key.", "[Deleted] "),
}
"""All expert items, by their codes."""
