# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the parser for a real node's debug output, on samples that chitchat 0.13.0 printed."""

import re
from typing import Any

import pytest

from tests.support.debug_text import parse, to_debug_form

# The strings and node IDs contain the quotes, colons and brackets that could confuse the parser.
SYN = (
    r'ChitchatEnvelope { version: V0, message: Syn { cluster_id: "a\"b\\c\n\u{7f}é", digest: Digest { node_digests: '
    r"{n1:18446744073709551615:[::1]:80: NodeDigest { heartbeat: Heartbeat(1), last_gc_version: 2, max_version: 3 }, "
    r"n:0:1:127.0.0.1:7280: NodeDigest { heartbeat: Heartbeat(92), last_gc_version: 0, max_version: 7 }} } } }"
)
ACK = (
    "ChitchatEnvelope { version: V1, message: Ack { delta: Delta { node_deltas: [NodeDelta { chitchat_id: "
    "node-2:17:127.0.0.3:7280, from_version_excluded: 15, last_gc_version: 4, key_values: [KeyValueMutation "
    '{ key: "k } ]", value: "日本\\"", version: 16, status: Set }, KeyValueMutation { key: "", value: "", version: 17, '
    "status: DeleteAfterTtl }], max_version: 17 }, NodeDelta { chitchat_id: :0:127.0.0.3:7280, "
    "from_version_excluded: 0, last_gc_version: 0, key_values: [], max_version: 9 }], serialized_len: 92 } } }"
)


def test_parse_returns_the_cluster_id_and_digest_of_a_syn() -> None:
    assert parse(SYN) == {
        "version": 0,
        "type": "Syn",
        "cluster_id": 'a"b\\c\n\x7fé',
        "digest": {
            # heartbeat, last_gc_version, max_version
            ("n:0", 1, "127.0.0.1", 7280): (92, 0, 7),
            ("n1", 18446744073709551615, "::1", 80): (1, 2, 3),
        },
    }


def test_parse_returns_the_delta_of_an_ack_by_node() -> None:
    keys = [("k } ]", '日本"', 16, "Set"), ("", "", 17, "DeleteAfterTtl")]
    assert parse(ACK) == {
        "version": 1,
        "type": "Ack",
        "delta": {
            # last_gc_version, from_version_excluded, max_version, keys
            ("node-2", 17, "127.0.0.3", 7280): (4, 15, 17, keys),
            ("", 0, "127.0.0.3", 7280): (0, 0, 9, []),
        },
    }


def test_parse_returns_only_version_and_type_for_bad_cluster() -> None:
    assert parse("ChitchatEnvelope { version: V0, message: BadCluster }") == {"version": 0, "type": "BadCluster"}


@pytest.mark.parametrize("value", ["None", "Some(5)", '"a, b"', "[n:1:127.0.0.1:7280]", "Some(Origin { zone: 1 })"])
@pytest.mark.parametrize("text", [SYN, ACK], ids=["Syn", "Ack"])
def test_parse_skips_a_new_field_anywhere_in_any_struct(text: str, value: str) -> None:
    in_front = [(field.start(), f"new: {value}, ") for field in re.finditer(r"(?<=[{,] )[a-z_]+: ", text)]
    at_the_end = [(end.start(), f", new: {value}") for end in re.finditer(r" \}(?! \]\")", text)]
    assert len(in_front) > len(at_the_end) > 4
    for at, field in in_front + at_the_end:
        changed = text[:at] + field + text[at:]
        assert parse(changed) == parse(text), changed


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("", id="empty"),
        pytest.param("Chitchat", id="no envelope"),
        pytest.param(SYN[:-40], id="truncated"),
        pytest.param(ACK[:-3] + "x", id="garbage at the end"),
        pytest.param(SYN.replace("Heartbeat(", "("), id="garbled entry"),
    ],
)
def test_parse_raises_value_error_for_other_text(text: str) -> None:
    with pytest.raises(ValueError, match="expected"):
        parse(text)


def test_to_debug_form_groups_the_digest_and_delta_by_node() -> None:
    node: dict[str, Any] = {"node_id": "n", "generation_id": 1, "gossip_advertise_addr": "[::1]:80"}
    entry = {**node, "heartbeat": 1, "last_gc_version": 2, "max_version": 3}
    delta = [
        {"op": "Node", **node, "last_gc_version": 4, "from_version_excluded": 5},
        {"op": "KeyValue", "key": "k", "value": "v", "version": 6, "status": "Set"},
        {"op": "SetMaxVersion", "max_version": 9},
    ]
    digest = [{**entry, "heartbeat": 0}, entry]  # a node keeps the last of two entries with the same identity
    assert to_debug_form({"version": 1, "type": "SynAck", "digest": digest, "delta": delta}) == {
        "version": 1,
        "type": "SynAck",
        "digest": {("n", 1, "::1", 80): (1, 2, 3)},
        "delta": {("n", 1, "::1", 80): (4, 5, 9, [("k", "v", 6, "Set")])},
    }
