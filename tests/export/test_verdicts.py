# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the ``error`` column with what a real node made of the same messages, as recorded in ``verdicts``."""

from scapy_chitchat import DecodeError, decode
from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.export.exporting import export
from tests.support.exports import read_table
from tests.support.releases import NEWEST
from tests.support.verdicts import comparable

EMPTY_DATAGRAM = Datagram(
    frame=1,
    time=0,
    decimals=0,
    source="10.0.0.1",
    source_port=7280,
    destination="10.0.0.2",
    destination_port=7280,
    data=b"",
    cut=False,
)


def error_code_of(data):
    try:
        decode(data)
    except DecodeError as error:
        return error.code
    return None


def test_error_column_is_set_exactly_when_a_real_node_drops_the_message(verdicts, tmp_path):
    verdicts = comparable(verdicts)
    payloads = [bytes.fromhex(verdict["hex"]) for verdict in verdicts]
    export((CapturedMessage(EMPTY_DATAGRAM._replace(data=data)) for data in payloads), str(tmp_path), ["messages"])
    rows = sorted(read_table(tmp_path, "messages"), key=lambda row: row["message"])

    dropped_by_node = [number for number, verdict in enumerate(verdicts, 1) if verdict[NEWEST] is None]
    assert [row["message"] for row in rows if "error" in row] == dropped_by_node
    assert [row.get("error") for row in rows] == [error_code_of(data) for data in payloads]
