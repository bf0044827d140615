# SPDX-License-Identifier: GPL-2.0-or-later
"""Parses the Rust debug output (``{:?}``) of a message, so that we can compare what a real node read with what we read.

A node stores a digest as a map, and groups a delta by node. ``to_debug_form`` converts our messages to the same form.

Fields that a new release adds to a struct are skipped. tools/differential.py checks those by comparing bytes
instead, whenever the crate can encode a message again. A new message type or operation, or a renamed or
removed field, has to be added here.
"""

import re
from collections.abc import Iterable, Mapping
from ipaddress import ip_address
from typing import Any

Identity = tuple[str, int, str, int]
"""node_id, generation_id, IP address, port."""

_ESCAPE = re.compile(r"\\(?:u\{([0-9a-f]+)\}|(.))", re.DOTALL)
_ESCAPED = {"n": "\n", "r": "\r", "t": "\t", "0": "\0"}
_STRING = r'"((?:[^"\\]|\\.)*)"'
# A node_id is printed without quotes or escapes, so take the shortest one that lets the rest match.
_IDENTITY = r"(.*?):(\d+):((?:\d+\.){3}\d+|\[[0-9a-f:.]+\]):(\d+)"


def _any_value(depth: int, excluded: str = ",") -> str:
    """Return a pattern for a value with up to ``depth`` levels of brackets. It only has commas inside of those."""
    nested = rf"|[(\[{{]{_any_value(depth - 1, excluded='')}[)\]}}]" if depth else ""
    return rf'(?:"(?:[^"\\]|\\.)*"|[^"()\[\]{{}}{excluded}]{nested})*'


# Any fields that we don't know, either in front of one that we do or at the end of a struct.
_OTHERS = rf"(?:\w+: {_any_value(4)}, )*?"
_END = rf"(?:, \w+: {_any_value(4)})* \}}"
_ENVELOPE = re.compile(rf"ChitchatEnvelope \{{ {_OTHERS}version: V(\d+), {_OTHERS}message: (\w+)", re.DOTALL)
_CLUSTER = re.compile(rf" \{{ {_OTHERS}cluster_id: {_STRING}", re.DOTALL)
_DIGEST = re.compile(rf"(?:, | \{{ ){_OTHERS}digest: Digest \{{ {_OTHERS}node_digests: \{{", re.DOTALL)
_ENTRY = re.compile(
    rf"(?:, )?{_IDENTITY}: NodeDigest \{{ {_OTHERS}heartbeat: Heartbeat\((\d+)\), "
    rf"{_OTHERS}last_gc_version: (\d+), {_OTHERS}max_version: (\d+){_END}",
    re.DOTALL,
)
_DIGEST_END = re.compile(rf"\}}{_END}", re.DOTALL)
_DELTA = re.compile(rf"(?:, | \{{ ){_OTHERS}delta: Delta \{{ {_OTHERS}node_deltas: \[", re.DOTALL)
_NODE = re.compile(
    rf"(?:, )?NodeDelta \{{ {_OTHERS}chitchat_id: {_IDENTITY}, {_OTHERS}from_version_excluded: (\d+), "
    rf"{_OTHERS}last_gc_version: (\d+), {_OTHERS}key_values: \[",
    re.DOTALL,
)
_KEY_VALUE = re.compile(
    rf"(?:, )?KeyValueMutation \{{ {_OTHERS}key: {_STRING}, {_OTHERS}value: {_STRING}, {_OTHERS}version: (\d+), "
    rf"{_OTHERS}status: (\w+){_END}",
    re.DOTALL,
)
_NODE_END = re.compile(rf"\], {_OTHERS}max_version: (\d+){_END}", re.DOTALL)
_DELTA_END = re.compile(rf"\]{_END}", re.DOTALL)
_MESSAGE_END = re.compile(r"(?: \})?(?:, \w+: .*)?(?: \})+$", re.DOTALL)


class _Scanner:
    """Consumes a string from left to right, one regular expression at a time."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.pos = 0

    def try_take(self, pattern: re.Pattern[str]) -> re.Match[str] | None:
        match = pattern.match(self.text, self.pos)
        if match:
            self.pos = match.end()
        return match

    def take(self, pattern: re.Pattern[str]) -> re.Match[str]:
        match = self.try_take(pattern)
        if not match:
            found = self.text[self.pos : self.pos + 60]
            raise ValueError(f"expected {pattern.pattern!r}, found {found!r}: update tests/support/debug_text.py")
        return match


def _unescape(text: str) -> str:
    return _ESCAPE.sub(lambda match: chr(int(match[1], 16)) if match[1] else _ESCAPED.get(match[2], match[2]), text)


def _identity(node_id: str, generation_id: str, ip: str, port: str) -> Identity:
    return node_id, int(generation_id), str(ip_address(ip.strip("[]"))), int(port)


def parse(debug: str) -> dict[str, Any]:
    """Return a message's version and type, and its cluster_id, digest and delta if it has them. Raises ValueError.

    ``digest`` maps each Identity to (heartbeat, last_gc_version, max_version). ``delta`` maps each Identity to
    (last_gc_version, from_version_excluded, max_version, keys), where each key is (key, value, version, status).
    """
    scanner = _Scanner(debug)
    version, kind = scanner.take(_ENVELOPE).groups()
    message: dict[str, Any] = {"version": int(version), "type": kind}
    if kind == "Syn":
        message["cluster_id"] = _unescape(scanner.take(_CLUSTER)[1])
    if kind in ("Syn", "SynAck"):
        scanner.take(_DIGEST)
        message["digest"] = digest = {}
        while entry := scanner.try_take(_ENTRY):
            *identity, heartbeat, last_gc_version, max_version = entry.groups()
            digest[_identity(*identity)] = (int(heartbeat), int(last_gc_version), int(max_version))
        scanner.take(_DIGEST_END)
    if kind in ("SynAck", "Ack"):
        scanner.take(_DELTA)
        message["delta"] = delta = {}
        while node := scanner.try_take(_NODE):
            *identity, excluded, last_gc_version = node.groups()
            key_values = []
            while pair := scanner.try_take(_KEY_VALUE):
                key_values.append((_unescape(pair[1]), _unescape(pair[2]), int(pair[3]), pair[4]))
            max_version = scanner.take(_NODE_END)[1]
            delta[_identity(*identity)] = (int(last_gc_version), int(excluded), int(max_version), key_values)
        scanner.take(_DELTA_END)
    scanner.take(_MESSAGE_END)
    return message


def _identity_of(item: Mapping[str, Any]) -> Identity:
    ip, _, port = item["gossip_advertise_addr"].rpartition(":")
    return _identity(item["node_id"], item["generation_id"], ip, port)


def _digest_by_node(digest: Iterable[Mapping[str, Any]]) -> dict[Identity, Any]:
    return {
        _identity_of(entry): (entry["heartbeat"], entry["last_gc_version"], entry["max_version"]) for entry in digest
    }


def _delta_by_node(delta: Iterable[Mapping[str, Any]]) -> dict[Identity, Any]:
    sections = {}
    for item in delta:
        if item["op"] == "Node":
            node, max_version, keys = item, 0, []
        elif item["op"] == "KeyValue":
            max_version = item["version"]
            keys.append((item["key"], item["value"], item["version"], item["status"]))
        elif item["op"] == "SetMaxVersion":
            max_version = item["max_version"]
        else:
            raise ValueError(f"teach _delta_by_node in tests/support/debug_text.py what {item['op']} does")
        sections[_identity_of(node)] = (node["last_gc_version"], node["from_version_excluded"], max_version, keys)
    return sections


def to_debug_form(message: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a message from our JSON form to the form that ``parse`` returns. Raises ValueError."""
    result = {key: message[key] for key in ("version", "type", "cluster_id") if key in message}
    if "digest" in message:
        result["digest"] = _digest_by_node(message["digest"])
    if "delta" in message:
        result["delta"] = _delta_by_node(message["delta"])
    return result


CODES_BY_CRATE_ERROR = {
    r"buffer too small to store": {"too-short"},
    r"invalid chitchat magic number": {"bad-magic"},
    r"invalid protocol version": {"bad-version"},
    r"invalid message type": {"bad-type"},
    r"failed to deserialize string": {"string-short"},
    r"(invalid|incomplete) utf-8": {"bad-utf8"},
    r"Invalid IP version byte": {"bad-ip-version"},
    r"Buffer too short": {"field-short"},
    r"invalid block type": {"bad-block-type"},
    r"failed to download compressed stream": {"block-short"},
    r"failed to decompress block": {"bad-zstd"},
    r"Unknown tag": {"bad-tag"},
    r"Invalid deletion status code": {"bad-status"},
    r"received a key-value op without a node op": {"no-node"},
    r"Condition failed: `!self.existing_nodes.contains": {"duplicate-node"},
    r"kv version should be striclty increasing": {"version-order"},
}
"""Our finding codes, by a pattern for the crate's equivalent error message. "striclty" is the crate's spelling."""
