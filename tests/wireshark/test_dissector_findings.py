# SPDX-License-Identifier: GPL-2.0-or-later
"""The dissector's expert infos are the findings of checks.py."""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    findings,
)
from scapy_chitchat.records.checks import CODES
from scapy_chitchat.wireshark.experts import EXPERTS, UNSEEN
from scapy_chitchat.wireshark.shared_constants import LIMITS
from tests.support.capture_files import write_datagrams
from tests.support.legacy_zstd import LEGACY_HEADERS, frame_of_version, legacy_frame
from tests.support.mutator import Mutator
from tests.support.tsharks import DISSECT_ALL_DATAGRAMS, Tshark, both_dissectors, every_dissector

pytestmark = pytest.mark.long

LIMIT = LIMITS["STREAM_LIMIT"] * 1024
"""The dissector's default bound on a stream."""
DISSECTOR_CODES = [code for code in CODES if code not in UNSEEN]
WIRESHARK_SEVERITIES = {"error": str(0x800000), "warning": str(0x600000), "note": str(0x400000)}
"""Wireshark's numbers for them."""
BAD_ZSTD = bytes(Chitchat() / ChitchatAck(delta_blocks=[Block(type=1, data=b"no frame of zstd"), Block(type=0)]))


def expert_name(code: str) -> str:
    """A finding's filter name."""
    return "chitchat." + code.replace("-", "_")


def experts(tshark: Tshark, capture: Path, *options: str) -> dict[int, list[str]]:
    """The codes of the experts of each frame. Fails on a Lua error."""
    names = ["frame.number", "_ws.lua.error", *map(expert_name, DISSECTOR_CODES)]
    wanted = [word for name in names for word in ("-e", name)]
    found = {}
    for line in tshark.run(capture, "-T", "fields", *wanted, *DISSECT_ALL_DATAGRAMS, *options).splitlines():
        number, error, *present = line.split("\t")
        assert not error, f"frame {number}: {error}"
        found[int(number)] = [code for code, there in zip(DISSECTOR_CODES, present, strict=True) if there]
    return found


def expected(data: bytes) -> list[str]:
    """The codes of the findings that a dissector can see, in the table's order."""
    codes = {each.code for each in findings(data, limit=LIMIT)}
    return [code for code in DISSECTOR_CODES if code in codes]


def check(tshark: Tshark, capture: Path, messages: Sequence[bytes]) -> None:
    found = experts(tshark, write_datagrams(capture, messages))
    is_lenient = tshark.is_lenient()
    for number, data in enumerate(messages, 1):
        codes = expected(data) if data else []  # of an empty datagram UDP tells nobody
        assert found[number] == codes or (is_lenient and codes == ["bad-zstd"]), data.hex()


@every_dissector
def test_experts_match_findings_on_recorded_messages(
    tshark: Tshark, verdicts: list[dict[str, Any]], tmp_path: Path
) -> None:
    messages = [bytes.fromhex(row["hex"]) for row in verdicts]
    errors = {code for code in DISSECTOR_CODES if CODES[code].severity == "error"}
    for row, data in zip(verdicts, messages, strict=True):
        if data:
            assert bool(errors & set(expected(data))) == (row["0.13"] is None), row["hex"]
    check(tshark, tmp_path / "verdicts.pcap", messages)


@every_dissector
def test_experts_match_findings_on_every_tenth_recorded_message(tshark: Tshark, tmp_path: Path) -> None:
    check_malformed(tshark, tmp_path, 300)


@both_dissectors
def test_experts_match_findings_on_randomly_malformed_messages(tshark: Tshark, tmp_path: Path) -> None:
    check_malformed(tshark, tmp_path, 6000)


def check_malformed(tshark: Tshark, folder: Path, count: int) -> None:
    messages: list[bytes] = []
    for _, data in Mutator(seed=5):
        if len(messages) == count:
            break
        if data and len(data) < 65507 and any(each.severity == "error" for each in findings(data, limit=LIMIT)):
            messages.append(data)
    check(tshark, folder / "malformed.pcap", messages)


def edge_cases() -> dict[str, bytes]:
    """Messages for every finding that a node would not call an error, and some that are close to one."""
    node, other = NodeOp(node_id="a"), NodeOp(node_id="b", last_gc_version=3)
    entries = [NodeDigest(node_id=name, ip=ip) for name, ip in (("é", "::1"), ("a", "1.2.3.4"), ("a", "1.2.3.4"))]
    names = ["a" * 7 + "b", "a" * 8, "ab", "abc", "abcd", "abcde", "é", "日本"]
    random.Random(3).shuffle(names)
    return {
        "order": bytes(Chitchat(version=1) / ChitchatSyn(digest=entries)),
        "names": bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=name) for name in names])),
        "sorted": bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=name) for name in sorted(names)])),
        "generations": bytes(
            Chitchat()
            / ChitchatSyn(digest=[NodeDigest(generation_id=each) for each in (1, 2**53, 2**53 + 1, 2**64 - 1, 5)])
        ),
        "addresses": bytes(
            Chitchat()
            / ChitchatSyn(
                digest=[NodeDigest(ip=ip, port=port) for ip, port in (("9.9.9.9", 2), ("9.9.9.9", 256), ("::", 1))]
            )
        ),
        "ports": bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(port=256), NodeDigest(port=2)])),
        "reset": bytes(Chitchat() / ChitchatAck(delta=[node, KeyValueOp(version=2), other])),
        "lowered": bytes(Chitchat() / ChitchatAck(delta=[node, SetMaxVersionOp(max_version=2**63), SetMaxVersionOp()])),
        "after lowering": bytes(
            Chitchat()
            / ChitchatAck(delta=[node, SetMaxVersionOp(max_version=9), SetMaxVersionOp(), KeyValueOp(version=1)])
        ),
        "version zero": bytes(Chitchat() / ChitchatAck(delta=[node, KeyValueOp(version=0)])),
        "large versions": bytes(
            Chitchat() / ChitchatAck(delta=[node, KeyValueOp(version=2**53), KeyValueOp(version=2**53 + 1)])
        ),
        "non-ASCII": bytes(
            Chitchat() / ChitchatAck(delta=[node, KeyValueOp(key="é"), KeyValueOp(key="aé", version=2)])
        ),
        "NUL": bytes(Chitchat() / ChitchatAck(delta=[node, KeyValueOp(key="\0", value="a\0b\nc\x1b[2J\u202e")])),
        "trailing": bytes(Chitchat() / ChitchatBadCluster()) + b"more",
        "large with little digest": bytes(Chitchat() / ChitchatBadCluster()) + bytes(60000),
        **digests_around_the_limit(),
        "surrogate": bytes(Chitchat() / ChitchatSyn(cluster_id="\udced\udca0\udc80")),
        "overlong": bytes(Chitchat() / ChitchatSyn(cluster_id="\udcc0\udc80")),
        "too many": bytes(Chitchat() / ChitchatSyn(digest_count=65535, digest=entries)),
        "stream of nothing": bytes(
            Chitchat() / ChitchatAck(delta_blocks=[Block(type=2), Block(type=1), Block(type=0)])
        ),
    }


def digests_around_the_limit() -> dict[str, bytes]:
    """Digests of 58,956 and 58,957 bytes, in V0, and in V1 with an odd last block."""
    messages = {}
    for size in (58_956, 58_957):
        name = "x" * (size - 2 - len(bytes(NodeDigest(node_id=""))))
        messages[f"V0, {size}"] = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=name)]))
        entry = bytes(NodeDigest(node_id=name[: -3 * 4 + 1]))
        pieces = [entry[at : at + 16384] for at in range(0, len(entry), 16384)]
        blocks = [*(Block(type=2, data=piece) for piece in pieces), Block(type=0)]
        messages[f"V1, {size}"] = bytes(Chitchat(version=1) / ChitchatSynAck(digest_blocks=blocks))
    return messages


def test_digest_examples_lie_on_both_sides_of_the_near_limit_threshold() -> None:
    codes = {name: [each.code for each in findings(data)] for name, data in digests_around_the_limit().items()}
    near = {name for name, found in codes.items() if "digest-near-limit" in found}
    assert near == {name for name in codes if name.endswith("58957")}


@every_dissector
def test_experts_match_findings_on_edge_cases(tshark: Tshark, tmp_path: Path) -> None:
    check(tshark, tmp_path / "special.pcap", list(edge_cases().values()))


@every_dissector
def test_near_datagram_limit_is_a_hidden_alias_of_digest_near_limit(tshark: Tshark, tmp_path: Path) -> None:
    capture = write_datagrams(tmp_path / "digests.pcap", digests_around_the_limit().values())
    near = tshark.run(capture, "-Y", "chitchat.digest_near_limit")
    assert len(near.splitlines()) == 2
    assert tshark.run(capture, "-Y", "chitchat.near_datagram_limit") == near
    assert "Near datagram limit" not in tshark.run(capture, "-V")


def one_of_each_error(verdicts: list[dict[str, Any]]) -> dict[str, bytes]:
    """For each error that a message can have alone, the first message that does."""
    found: dict[str, bytes] = {}
    for row in verdicts:
        data = bytes.fromhex(row["hex"])
        codes = {each.code for each in findings(data)} if data else set()
        if len(codes) == 1:
            found.setdefault(codes.pop(), data)
    return {code: data for code, data in found.items() if CODES[code].severity == "error"}


@every_dissector
def test_expert_items_have_the_summary_and_severity_of_their_finding(
    tshark: Tshark, verdicts: list[dict[str, Any]], tmp_path: Path
) -> None:
    errors = one_of_each_error(verdicts)
    assert len(errors) > 12
    errors["bad-zstd"] = BAD_ZSTD  # every libzstd refuses this one
    messages = [*edge_cases().values(), *errors.values()]
    capture = write_datagrams(tmp_path / "special.pcap", messages)
    fields = ("-e", "_ws.expert.message", "-e", "_ws.expert.severity", "-e", "chitchat.finding.detail")
    lines = tshark.run(capture, "-T", "fields", "-E", "aggregator=|", *fields, *DISSECT_ALL_DATAGRAMS).split("\n")
    details = 0
    for data, line in zip(messages, lines, strict=False):
        seen = [each for each in findings(data, limit=LIMIT) if each.code not in UNSEEN]
        texts, severities, shown = (cell.split("|") if cell else [] for cell in line.split("\t"))
        others = ("Trailing stray characters", EXPERTS["bad-cluster"].summary)  # the first is Wireshark's word on a NUL
        said = [each for each in zip(texts, severities, strict=True) if each[0] not in others]
        assert sorted(said) == sorted(
            (EXPERTS[each.code].summary, WIRESHARK_SEVERITIES[each.severity]) for each in seen
        )
        assert len(shown) == len([each for each in seen if each.detail])
        details += len(shown)
    assert details >= 20


@every_dissector
def test_message_truncated_at_any_byte_only_gets_the_cut_finding(tshark: Tshark, tmp_path: Path) -> None:
    entries = [NodeDigest(node_id=f"n{index}") for index in range(9)]
    data = [bytes(Chitchat() / ChitchatSyn(digest=entries, cluster_id="prod")), bytes(Chitchat() / ChitchatAck())]
    for cut in range(1, len(data[1]) + 1):
        found = experts(tshark, write_datagrams(tmp_path / f"{cut}.pcap", data, truncate_by=cut))
        assert found[1] == ["cut"]
        assert found[2] == ["cut"] if cut < len(data[1]) else found[2] in ([], ["cut"])


@every_dissector
def test_stream_is_not_read_beyond_stream_limit(tshark: Tshark, tmp_path: Path) -> None:
    operations = bytes(NodeOp()) + bytes(SetMaxVersionOp(max_version=1)) * 10_000
    message = Chitchat() / ChitchatAck(delta_blocks=[Block(type=2, data=operations[:60000]), Block(type=0)])
    capture = write_datagrams(tmp_path / "limit.pcap", [bytes(message)])
    assert experts(tshark, capture, "-o", "chitchat.stream_limit:10")[1] == ["stream-limit"]
    assert experts(tshark, capture)[1] == ["field-short"] if len(operations[:60000]) % 9 else []


@every_dissector
def test_legacy_zstd_block_is_not_reported_as_bad_zstd(tshark: Tshark, tmp_path: Path) -> None:
    old = Chitchat() / ChitchatAck(delta_blocks=[Block(type=1, data=legacy_frame(bytes(NodeOp()))), Block(type=0)])
    capture = write_datagrams(tmp_path / "old.pcap", [bytes(old), BAD_ZSTD])
    shown = tshark.run(capture, "-T", "fields", "-e", "chitchat.legacy_zstd", "-e", "chitchat.bad_zstd").splitlines()
    (is_named, is_called_wrong), of_broken = [[bool(cell) for cell in line.split("\t")] for line in shown]
    assert of_broken == [False, True]
    assert not is_called_wrong
    assert is_named or tshark.in_c  # whose libzstd may read it, as a node's does


@every_dissector
def test_only_the_seven_legacy_magic_numbers_avoid_bad_zstd(tshark: Tshark, tmp_path: Path) -> None:
    frames = [frame_of_version(version, bytes(NodeOp())) for version in LEGACY_HEADERS]
    frames.append(frames[0][3::-1] + frames[0][4:])  # frame 8 has the magic number of zstd 0.1 in reverse
    acks = [Chitchat() / ChitchatAck(delta_blocks=[Block(type=1, data=frame), Block(type=0)]) for frame in frames]
    capture = write_datagrams(tmp_path / "old.pcap", [bytes(ack) for ack in acks])
    assert tshark.run(capture, "-Y", "chitchat.bad_zstd", "-T", "fields", "-e", "frame.number").split() == ["8"]
