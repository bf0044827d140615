# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what the dissectors show when the ``chitchat.analyze_conversations`` preference is off."""

from contextlib import closing

import pytest

from scapy_chitchat.records.classes import Ack, BadCluster, KeyValueOp, NodeOp
from tests.support.dissecting import ScriptedCapture, field_values, info_column, parse_tables, tags_by_frame
from tests.support.sharkd import Sharkd
from tests.support.tsharks import both_dissectors, every_dissector, every_tshark

PREFERENCE = "chitchat.analyze_conversations"
OFF = ("-o", f"{PREFERENCE}:FALSE")
ALICE, BOB, CAROL = "10.0.0.1:7280", "10.0.0.2:7280", "10.0.0.3:7280"
SINGLE_MESSAGE_TAGS = {5: "[Deleted: bob, leader]", 7: f"[Refused: {BOB}, by {CAROL}]"}


@pytest.fixture
def capture(tmp_path):
    """A capture with a late response, a missing one, a reset, a deletion, a restart and a rejection."""
    script = ScriptedCapture()
    script.syn(0, "alice", "bob", "carol")
    script.answer(2, "bob", "alice")
    reset = NodeOp("bob", 1, BOB, last_gc_version=3, from_version_excluded=0)
    script.send(100, "bob", "carol", Ack(delta=(reset, KeyValueOp("leader", "", 4, "Delete"))))
    script.generations["bob"] = 2
    script.syn(101, "bob", "carol")
    script.send(101.001, "carol", "bob", BadCluster())
    return script.write(tmp_path)


@every_dissector
def test_messages_have_addresses_and_their_own_findings_but_no_names_or_links(tshark, capture):
    analysis = ("src_node", "dst_node", "cluster", "exchange_id", "response_in", "response_to", "response_time")
    fields = [f"chitchat.{name}" for name in ("src", *analysis)]

    rows = field_values(tshark, capture, info_column(tshark), *fields, options=("-2", *OFF))

    infos, sources, *analysis_columns = zip(*rows, strict=True)
    assert tags_by_frame(infos) == SINGLE_MESSAGE_TAGS
    assert sources == (ALICE, ALICE, BOB, ALICE, BOB, BOB, CAROL)
    assert set(analysis_columns) == {("",) * 7}


@pytest.mark.long
@pytest.mark.usefixtures("sharkd")
@both_dissectors
def test_analysis_can_be_turned_off_and_on_again_in_one_session(tshark, capture):
    with closing(Sharkd(tshark)) as sharkd:
        analyzed = sharkd.info(capture)
        details = sharkd.details(capture)
        for tag in ("[Late response", "[No response", "[Reset", "[Restart"):
            assert tag in "".join(analyzed)

        sharkd.set_preference(PREFERENCE, "FALSE")
        assert tags_by_frame(sharkd.info(capture)) == SINGLE_MESSAGE_TAGS
        new_lines = [line for line in sharkd.details(capture) if line not in details]
        assert new_lines == [f"Exchange: {ALICE} → {BOB} [conversation analysis is off]"]

        sharkd.set_preference(PREFERENCE, "TRUE")
        assert sharkd.info(capture) == analyzed


@every_tshark
def test_statistics_say_what_they_leave_out(tshark, capture):
    options = [f"-zchitchat,{name}" for name in ("answers", "resets", "messages", "findings")]

    paragraphs = tshark.run(capture, "-q", *OFF, *options).strip().split("\n\n")

    notices = [text for text in paragraphs if text.startswith("Not shown: ") and PREFERENCE in text]
    tables = {text.splitlines()[0]: text for text in paragraphs if text not in notices}
    assert len(notices) == len(options)
    assert set(tables) == {"Messages by type", "Messages by node", "Messages with findings"}
    [findings] = parse_tables(tables["Messages with findings"])
    assert [(row["Finding"].partition(":")[0], row["Node"], row["Count"]) for row in findings] == [
        ("Warning (bad-cluster)", BOB, "1"),
        ("Note (deletion)", "bob", "1"),
    ]
