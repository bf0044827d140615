# SPDX-License-Identifier: GPL-2.0-or-later
"""Opens exported tables in pandas, with the arguments that docs/export.md gives."""

import ast
import re
from itertools import islice

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.export.exporting import export
from scapy_chitchat.export.schema import TABLES
from tests.support import PCAPS, ROOT
from tests.support.exports import read_table
from tests.support.released import RELEASED_FOLDER

pd = pytest.importorskip("pandas")  # it doesn't work under Wine


def read_as_documented(folder):
    page = (ROOT / "docs" / "export.md").read_text(encoding="utf-8")
    [source] = re.findall(r"pd\.read_parquet\(.*?\)", page)
    call = ast.parse(source, mode="eval").body
    return pd.read_parquet(folder, **{keyword.arg: ast.literal_eval(keyword.value) for keyword in call.keywords})


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    """An export that starts in the middle of a handshake, so that the cluster of some messages is unknown."""
    folder = tmp_path_factory.mktemp("tables")
    export(islice(read_messages(PCAPS / "quickwit-metastore-killed.pcap.gz"), 1, None), str(folder))
    return folder


def test_table_with_an_unknown_cluster_opens(tables):
    messages = read_as_documented(tables / "messages")
    assert 0 < messages.cluster_id.isna().sum() < len(messages)


def test_empty_table_opens_with_all_its_columns(tables):
    findings = read_as_documented(tables / "findings")
    assert findings.empty
    assert list(findings) == [column.name for column in TABLES["findings"]]


def test_generation_ids_in_a_column_with_nulls_are_not_rounded(tables):
    generation_ids = read_as_documented(tables / "events").observer_generation_id
    expected = {row.get("observer_generation_id") for row in read_table(tables, "events")} - {None}
    assert generation_ids.hasnans
    assert set(map(int, generation_ids.dropna())) == expected


@pytest.mark.parametrize("table", TABLES)
def test_table_from_an_earlier_release_opens(table):
    folder = RELEASED_FOLDER / "tables"
    assert len(read_as_documented(folder / table)) == len(read_table(folder, table))
