# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the records, the Scapy layers and a dissector agree about some messages, whether valid or damaged."""

from scapy_chitchat import Chitchat, findings
from scapy_chitchat.records.checks import CODES
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import field_values
from tests.support.tsharks import DISSECT_ALL_DATAGRAMS, first_difference, protocol_trees, scapy_leaves, tshark_leaves

ORDER_ERRORS = {"no-node", "duplicate-node", "version-order"}
"""The errors that the layers leave to ``findings``, because every field is valid."""

COMPARED_CODES = set(CODES) - {"reset", "unusual-blocks"}
"""The dissectors only report a reset if earlier messages show that it has an effect, and they don't check blocks."""


def disagreements(tshark, messages, folder):
    """Return a line for each message that the decoders see differently, in its findings or in any of its fields."""
    capture = write_datagrams(folder / "messages.pcap", messages)
    # The dissectors take shortcuts when nobody looks at the fields, so the findings come from a run of their own.
    rows = field_values(tshark, capture, "chitchat.finding", "_ws.lua.error", options=DISSECT_ALL_DATAGRAMS)
    output = tshark.run(capture, "-T", "json", "-x", *DISSECT_ALL_DATAGRAMS)
    assert "_ws.lua.error" not in output
    trees = dict(protocol_trees(output))

    lines = []
    for frame, (data, (shown_codes, lua_error)) in enumerate(zip(messages, rows, strict=True), 1):
        if difference := lua_error or _difference(data, shown_codes.split(","), trees[frame]):
            lines.append(f"{data.hex()}: {difference}")
    return lines


def _difference(data, shown_codes, tree):
    found = findings(data)
    in_records = {finding.code for finding in found} & COMPARED_CODES
    in_tshark = set(shown_codes) & COMPARED_CODES
    if in_records != in_tshark:
        return f"{in_records} in the records, but {in_tshark} in tshark"

    packet = Chitchat(data)
    trouble = packet.trouble or getattr(packet.payload, "trouble", None)
    field_errors = {finding.code for finding in found if finding.severity == "error"} - ORDER_ERRORS
    if field_errors != ({trouble.code} if trouble else set()):
        return f"{field_errors} in the records, but {trouble} in the layers"
    if bytes(packet) != data:
        return f"the layers rebuild it as {bytes(packet).hex()}"
    return first_difference(list(tshark_leaves(tree)), list(scapy_leaves(packet)))
