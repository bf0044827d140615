# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that markup and control characters in names and values stay plain text on every screen."""

from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.style.names import NodeNames
from tests.support.capture_files import write_payloads
from tests.support.captures import THREE_NODES_PCAP
from tests.support.watching import (
    answer_prompt,
    app_of,
    async_test,
    cells_by_heading,
    column,
    paused_watch,
    running_watch,
    screen_text,
    table_widget,
    wait_for_rows,
    wait_in_app,
)

HOSTILE_TEXT = "<script>alert(1)</script>|[red]x[/red]|]]>|\x1b[31mred\x1b[0m|\u202egnp|[@click=app.quit]q[/]"
ESCAPED_TEXT = r"<script>alert(1)</script>|[red]x[/red]|]]>|\x1b[31mred\x1b[0m|\u202egnp|[@click=app.quit]q[/]"


def write_hostile_handshake(path):
    """Write a handshake between two nodes, with HOSTILE_TEXT as the cluster ID and in every name, key and value."""
    nodes = [(f"{HOSTILE_TEXT}{number}", number, f"127.0.0.{number}:7280") for number in (1, 2)]
    digest = tuple(NodeDigest(*node, heartbeat=3, last_gc_version=0, max_version=1) for node in nodes)
    delta = ()
    for node in nodes:
        header = NodeOp(*node, last_gc_version=0, from_version_excluded=0)
        delta += (header, KeyValueOp(key=HOSTILE_TEXT, value=HOSTILE_TEXT, version=1, status="Set"))
    handshake = [
        (encode(Syn(cluster_id=HOSTILE_TEXT, digest=digest)), "127.0.0.1", "127.0.0.2"),
        (encode(SynAck(digest=digest, delta=delta)), "127.0.0.2", "127.0.0.1"),
        (encode(Ack(delta=delta)), "127.0.0.1", "127.0.0.2"),
    ]
    return write_payloads(path, handshake)


def control_characters(pilot):
    """Return the characters on the screen, or anywhere in its tables, that a terminal would interpret."""
    rows = [row.text for table in pilot.app.screen.tables.values() for row in table.shown]
    return {character for text in (screen_text(pilot), *rows) for character in text if not character.isprintable()} - {
        "\n"
    }


@async_test
async def test_markup_and_control_characters_are_shown_as_plain_text(tmp_path):
    async with running_watch(write_hostile_handshake(tmp_path / "hostile.pcap"), size=(300, 24)) as pilot:
        await wait_in_app(pilot, lambda: app_of(pilot).snapshot.ended)
        await wait_for_rows(pilot, "members", 2)
        assert ESCAPED_TEXT in table_widget(pilot, "members").shown[0].text
        assert control_characters(pilot) == set()

        await pilot.press("enter")
        await wait_in_app(pilot, lambda: table_widget(pilot, "propagation").shown)
        assert column(pilot, "keys", "key") == column(pilot, "keys", "value") == [ESCAPED_TEXT]
        assert column(pilot, "propagation", "value")[0] == ESCAPED_TEXT
        assert control_characters(pilot) == set()

        await pilot.press("l")
        await wait_for_rows(pilot, "peers", 1)
        assert control_characters(pilot) == set()

        await pilot.press("enter")
        await wait_for_rows(pilot, "messages", 3)
        assert control_characters(pilot) == set()


def test_problems_table_escapes_names_only_once():
    problem = Problem(
        kind="dead", severity="problem", nodes=[HOSTILE_TEXT], since=0, text=ESCAPED_TEXT, evidence=[], next=""
    )
    (row,) = rows.problems([problem], Clock("start", 0), NodeNames())
    assert cells_by_heading(rows.PROBLEMS, row)["what is wrong"] == ESCAPED_TEXT


@async_test
async def test_markup_in_a_search_is_shown_as_plain_text():
    async with paused_watch(THREE_NODES_PCAP, at_second=0.5) as pilot:
        await answer_prompt(pilot, "slash", "[red]x[/](")
        await wait_in_app(pilot, lambda: screen_text(pilot).count("[red]x[/](") == 2)  # the caption and the status
