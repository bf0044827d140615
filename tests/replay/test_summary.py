# SPDX-License-Identifier: GPL-2.0-or-later
"""What a replay reports: its summary, its verification against a mock node, and the reason for each failure."""

import errno
from collections import Counter
from dataclasses import replace
from unittest.mock import Mock

import pytest

from scapy_chitchat import encode, probe, replay_captures
from scapy_chitchat.capture import CaptureSet
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node.probe import ProbeError
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.replay import Choice, Messages, Rewriting, Tally, ToFile, ToNode, restarts, runs, summary
from scapy_chitchat.replay.gaps import GapFinder
from scapy_chitchat.replay.guards import NOT_ITS_CLUSTER
from tests.support.captures import THREE_NODES_PCAP
from tests.support.replaying import MEMBER_ID, ack_with_keys, mock_node, write_messages

DIGEST = (NodeDigest(*MEMBER_ID, 1, 0, 0),)
SYN = Syn(cluster_id="c", digest=DIGEST)


@pytest.fixture
def replay(tmp_path, monkeypatch):
    """A function that replays messages, each time into the same mock node."""
    wait = ToNode.wait
    monkeypatch.setattr(ToNode, "wait", lambda channel, seconds: wait(channel, min(seconds, 0.001)))
    with mock_node("c", stores_state=True) as (node, _):
        yield lambda *messages, **options: replay_captures(write_messages(tmp_path, messages), node, **options)


@pytest.fixture
def as_if_piped(monkeypatch):
    monkeypatch.setattr(CaptureSet, "has_pipes", property(lambda _: True, lambda *_: None), raising=False)


@pytest.mark.parametrize(
    ("last", "keys"),
    [
        (ack_with_keys(0, 1), 2),
        (ack_with_keys(0, 6, last_gc_version=5), 1),
        (Ack(delta=(*ack_with_keys(2).delta, SetMaxVersionOp(3))), 2),
    ],
    ids=["repeated", "reset", "no key"],
)
def test_node_that_has_every_key_is_verified(replay, last, keys):
    result = replay(SYN, ack_with_keys(0, 1, 2), last, cluster_id="c")
    assert (result.verified, result.members, result.keys, result.failures, result.warnings) == (True, 1, keys, [], [])


def test_sections_that_a_node_ignores_do_not_replace_expected_keys(replay):
    result = replay(
        SYN,
        ack_with_keys(0, 1, 2),
        ack_with_keys(0, 1, value="other"),
        ack_with_keys(2, 6, last_gc_version=5),
        cluster_id="c",
    )
    assert (result.keys, len(result.differences)) == (3, 1)


@pytest.mark.parametrize(("keys", "more"), [(20, []), (22, ["and 2 more differences"])])
def test_keys_after_a_gap_fail_verification_with_advice_to_fill_gaps(replay, keys, more):
    messages = SYN, ack_with_keys(4, *range(5, 5 + keys))
    plain = replay(*messages, cluster_id="c")
    *lines, advice = plain.failures
    assert (plain.verified, len(plain.differences), plain.warnings) == (False, keys, [])
    assert lines == [*plain.differences[:20], *more, "the node does not have everything that was sent"]
    assert advice.startswith("the node ignored key updates from 1 member (a)")
    unverified = replay(*messages, cluster_id="c", verify=False)
    assert (unverified.failures, unverified.warnings) == ([], [advice])
    options = {"fill_gaps": True} if more else {"rewriting": Rewriting(fill_gaps=True)}
    filled = replay(*messages, cluster_id="c", **options)
    assert (filled.verified, filled.failures, filled.warnings) == (True, [], [])


def test_ignored_deltas_lists_at_most_three_members():
    gaps = GapFinder()
    for name in "abcd":
        gaps.see(ack_with_keys(1, 2, name=name).delta)
    assert summary.ignored_deltas(gaps, guard()).startswith("a node ignores key updates from 4 members (a, b, c …)")


@pytest.mark.parametrize("nodes", [{}, {"a": "b"}])
def test_late_keys_from_a_pipe_are_reported(replay, as_if_piped, nodes):
    result = replay(
        ack_with_keys(2, 3), ack_with_keys(0, 1, 2), cluster_id="c", fill_gaps=True, rewriting=Rewriting(nodes=nodes)
    )
    (line,) = result.warnings + result.failures
    assert line.startswith("some keys of a turned up late" if nodes else "2 keys came after higher versions")
    assert line.endswith("save the capture to a file")
    assert result.ok == bool(nodes)


@pytest.mark.parametrize("change", ["new_generation", "heartbeat_offset", "fill_gaps"])
def test_looping_a_pipe_raises_if_each_pass_differs(replay, as_if_piped, change):
    with pytest.raises(ValueError, match="cannot be pipes"):
        replay(SYN, loop=2, rewriting=Rewriting(**{change: 1}))


@pytest.mark.parametrize("pace", [{"rate": 5}, {"asap": True}])
@pytest.mark.parametrize("other", ["speed", "max_gap"])
def test_conflicting_timing_arguments_raise_value_error(replay, pace, other):
    with pytest.raises(ValueError, match=other):
        replay(SYN, **pace, **{other: 2})
    assert replay(SYN, **{other: 2}).verified


@pytest.mark.parametrize("answers_at_the_end", [False, True])
def test_second_copies_uses_the_last_answer_or_else_the_first(answers_at_the_end):
    twins = encode(SynAck(digest=(NodeDigest("a", 1, "127.0.0.8:7280", 1, 0, 0), *DIGEST)))
    first, last = (encode(SynAck(digest=DIGEST)), twins) if answers_at_the_end else (twins, None)
    messages = Mock(tally=Tally(first_syn_ack=first), guards=Mock(passed={id_of(DIGEST[0])}))
    assert "duplicates of 1 member" in summary.second_copies(messages, guard(last_answer=last))


def test_replaying_a_member_at_a_second_address_warns_of_duplicates(replay):
    assert replay(SYN).warnings == replay(SYN).warnings == []
    (warning,) = replay(SYN, rewriting=Rewriting(addresses={"127.0.0.9": "127.0.0.8"})).warnings
    assert "duplicates of 1 member at other addresses, such as a at 127.0.0.9:7280 and 127.0.0.8:7280" in warning


@pytest.mark.parametrize(
    ("asking", "failure"),
    [
        (Mock(side_effect=ProbeError("silence")), "cannot verify: silence"),
        (Mock(side_effect=OSError("no route")), "sending failed after 1 message: no route"),
        (lambda *given, **_: replace(probe(*given), trouble="it stopped"), "did not send everything: it stopped"),
        (
            Mock(return_value=Mock(members=[], is_complete=False, trouble="")),
            "a key-value is too large to fit in a datagram",
        ),
    ],
)
def test_failed_or_incomplete_probe_fails_verification(replay, monkeypatch, asking, failure):
    monkeypatch.setattr(runs, "probe", asking)
    result = replay(SYN)
    assert failure in result.failures[0]
    assert not result.verified


@pytest.mark.parametrize("sender", ["127.0.0.1:7281", "127.0.0.1"])
def test_filter_that_matches_nothing_gives_one_failure_and_no_warning(replay, sender):
    result = replay(SYN, choice=Choice(frozenset({"Ack"}), sender), rewriting=Rewriting(nodes={"x": "y"}))
    assert ["matches the filters" in line for line in result.failures + result.warnings] == [True]


@pytest.mark.parametrize(("kind", "number"), [(ToFile, errno.EPERM), (ToNode, errno.EPIPE)])
def test_output_error_is_raised_instead_of_reported_as_a_network_failure(tmp_path, kind, number):
    channel = Mock(kind, send=Mock(side_effect=OSError(number, "broken")))
    with pytest.raises(OSError, match="broken"):
        runs.Replay(Messages([write_messages(tmp_path, [SYN])]), channel).play(1000)


@pytest.mark.parametrize("is_live", [False, True])
def test_echoes_are_skipped_only_in_a_live_capture(tmp_path, request, is_live):
    if is_live:
        request.getfixturevalue("as_if_piped")
    messages = Messages([write_messages(tmp_path, [SYN, Ack()])])
    channel = Mock(ToNode, is_echo=lambda datagram: datagram.data == encode(SYN))
    runs.Replay(messages, channel).play(1000)
    assert channel.send.call_count == 2 - is_live
    assert messages.tally.skipped["captured from this replay"] == is_live


def test_verification_fails_if_the_cluster_id_is_unknown(replay, monkeypatch):
    monkeypatch.setattr(runs.ClusterGuard, "allows", lambda *_: True)
    assert "the node's cluster ID is unknown" in replay(SynAck(digest=DIGEST)).failures[0]


def test_to_loopback_keeps_the_callers_own_loopback_addresses(replay):
    loopback = Mock(instead_of=Mock(return_value=MEMBER_ID[2]))
    assert replay(SYN, to_loopback=True, rewriting=Rewriting(loopback=loopback)).verified
    assert loopback.instead_of.called


def test_capture_without_readable_frames_gives_one_failure(tmp_path, udp_receiver):
    with CaptureWriter(tmp_path / "a.pcapng", 281) as out:
        out.write(bytes(60), 1)
    assert replay_captures(tmp_path / "a.pcapng", udp_receiver.endpoint).failures == [
        "one of the captures has no readable frames"
    ]


def test_message_too_large_for_ipv4_is_skipped(tmp_path):
    with CaptureWriter(tmp_path / "a.pcapng") as out:
        out.datagram(Endpoints("::1", 7280, "::1", 7280), encode(Syn(cluster_id="c" * 65_510)), 1)
    messages = Messages([tmp_path / "a.pcapng"])
    assert (list(messages), messages.tally.skipped) == ([], {"too large for a datagram of IPv4": 1})


@pytest.mark.parametrize(("kind", "count"), [("Syn", 1), ("refused", 1), ("Ack", 0)])
def test_invalid_message_matches_both_refused_and_its_header_type(tmp_path, kind, count):
    assert (
        len(list(Messages([write_messages(tmp_path, [encode(SYN)[:-1]])], choice=Choice(frozenset({kind}))))) == count
    )


def test_skip_refused_keeps_a_message_over_the_decompression_limit(tmp_path):
    messages = Messages([write_messages(tmp_path, [ack_with_keys(0, 1)])], limit=5, skip_refused=True)
    assert [each.kind for each in messages] == ["Ack"]


def test_ports_selects_every_datagram_on_those_ports(replay):
    assert replay(SYN, b"other", ports=[7280]).tally.sent == {"Syn": 1, "refused": 1}
    assert "4000" in replay(SYN, ports=[4000]).failures[0]


# --- the reason of a failure ---


def guard(stopped=False, **changes):
    """A stand-in for the ClusterGuard of a healthy node. It asks nobody."""
    known = {"cluster_id": "c", "others": set(), "is_silent": False, "first_answer": b"", "last_answer": None}
    return Mock(address=("node", 1), has_stopped=lambda: stopped, **known | changes)


SILENT = {"answers": Counter()}
FOREIGN = {"answers": Counter(BadCluster=2)}
HELD_BACK = {"skipped": Counter({NOT_ITS_CLUSTER: 1})}


@pytest.mark.parametrize(
    ("counts", "node", "reason"),
    [
        ({}, guard(), ""),
        ({}, guard(cluster_id=None), ""),
        (SILENT | {"sent": Counter(Ack=1)}, guard(cluster_id=None), ""),
        (SILENT | {"nobody": 1}, guard(cluster_id=None), "nothing is listening"),
        (SILENT, guard(cluster_id=None), "nothing at node:1 answered"),
        (SILENT, guard(), "answered none"),
        ({}, guard(stopped=True), "stopped answering"),
        ({}, guard(first_answer=b"first"), "restarted"),
        ({"first_syn_ack": b"first", "answered_syn": encode(Syn(cluster_id="other"))}, guard(), "restarted"),
        ({"first_syn_ack": b"first", "answered_syn": encode(SYN)}, guard(cluster_id=None), "restarted"),
        ({"first_syn_ack": b"first"}, guard(cluster_id=None), ""),
        ({"nobody": 1}, guard(), "was down"),
        ({"dropped": 3}, guard(), "dropped 3 datagrams"),
        (FOREIGN, guard(cluster_id=None), "is in another cluster"),
        (FOREIGN | HELD_BACK, guard(others={"c"}), "is not in cluster 'c'"),
        (HELD_BACK, guard(is_silent=True), "did not say"),
        (HELD_BACK, None, "has not confirmed"),
    ],
)
def test_failures_of_reports_only_the_most_serious_problem(monkeypatch, counts, node, reason):
    monkeypatch.setattr(summary, "has_restarted", lambda address, cluster_id, *_: cluster_id != "other")
    messages = Messages([THREE_NODES_PCAP])
    messages.tally = replace(Tally(sent=Counter(Syn=2), answers=Counter(SynAck=2)), **counts)
    assert [reason in line for line in summary.failures_of(messages, node)] == [True] * bool(reason)


def answer(heartbeat, generation=1, collected=0):
    return encode(SynAck(digest=(NodeDigest("n", generation, MEMBER_ID[2], heartbeat, collected, 0),)))


@pytest.mark.parametrize(
    ("first", "later", "expected"),
    [
        (answer(50), [answer(60), answer(61)], False),
        (answer(50), [answer(55), answer(56)], True),
        (answer(50, generation=0), [answer(60), answer(61)], True),
        (answer(50), [answer(1, collected=3), answer(2, collected=3)], False),
        (answer(50), [None, None], False),
        (b"garbage", [answer(1), answer(2)], False),
    ],
    ids=["running", "too few heartbeats", "new generation", "reset", "silent", "no first answer"],
)
def test_has_restarted_is_true_only_with_proof(monkeypatch, first, later, expected):
    monkeypatch.setattr(restarts, "answer_to", Mock(side_effect=later))
    assert restarts.has_restarted(None, "c", first, answers=10) == expected


# --- the summary ---


def test_summary_has_a_line_for_each_nonzero_count():
    tally = Tally(Counter(Syn=3, refused=1), 90, Counter(cut=2), Counter(SynAck=1, refused=1), dropped=2, added=1)
    tally.seconds = 2
    assert list(summary.summary(tally, to_file=False, to_node=True, is_timed=True)) == [
        "sent        4 messages, 90 bytes in 2.00 s, 2 per second",
        "            3 Syn, 1 invalid",
        "added       1 of them, to fill gaps",
        "skipped     2 cut",
        "answered    1 of 3 that expect an answer",
        "BadCluster  0",
        "unanswered  2",
        "dropped     2",
        "refused     1 answer that no node would accept",
        "delay       at most 0.0 ms",
    ]


@pytest.mark.parametrize(
    ("key", "shown"),
    [
        ("naming addresses beyond this machine's loopback", "with non-loopback addresses"),
        ("not known to be of the node's cluster", "not known to belong to the node's cluster"),
        ("cut by the capture", "truncated in the capture"),
        ("too large for a datagram of IPv4", "too large for an IPv4 datagram"),
        ("refused by nodes", "invalid"),
    ],
)
def test_summary_rewords_the_released_skip_reasons(key, shown):
    tally = Tally(sent=Counter(Syn=1), skipped=Counter({key: 2}))
    assert f"skipped     2 {shown}" in summary.summary(tally, to_file=True, to_node=False, is_timed=False)


def test_summary_of_a_file_omits_speed_answers_and_delay():
    written = summary.summary(Tally(Counter(Ack=1), 5, seconds=1), to_file=True, to_node=False, is_timed=True)
    assert list(written) == ["written     1 message, 5 bytes in 1.00 s", "            1 Ack"]
    nothing = summary.summary(Tally(skipped=Counter(cut=1)), to_file=False, to_node=False, is_timed=False)
    assert list(nothing) == ["sent        0 messages, 0 bytes in 0.00 s", "            none"]


def test_verified_line_counts_messages_and_members_that_were_held_back(tmp_path):
    messages = Messages([write_messages(tmp_path, [ack_with_keys(0, 1)])], allows=lambda *_: False)
    assert summary.verified(messages, 2, 1).endswith("2 members, 1 key")
    assert not list(messages)
    assert summary.verified(messages, 2, 1).endswith("1 key; the safety checks held back 1 message and 1 other member")


@pytest.mark.parametrize(("value", "shown"), [("v", "k=v:"), ("v" * 200, f"k={'v' * 98} …:")], ids=["short", "long"])
def test_remote_value_warning_truncates_a_long_example(value, shown):
    assert shown in summary.remote_value(KeyValueOp("k", value, 1, "Set"))
