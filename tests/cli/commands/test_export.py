# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the options of ``export``. The tables themselves are tested in tests/export."""

import pytest

from scapy_chitchat.cli.commands import export_distributed
from scapy_chitchat.cli.commands.export import ExportOptions
from scapy_chitchat.cli.common import CommandFailed, WrongUsage


def test_export_writes_parquet_by_default():
    assert ExportOptions(output="tables").file_format == "parquet"


def test_export_csv_with_exact_selects_the_exact_csv_format():
    assert ExportOptions(output="tables", csv=True, exact=True).file_format == "exact.csv"


def test_export_exact_requires_csv():
    with pytest.raises(WrongUsage, match="--exact needs --csv"):
        ExportOptions(output="tables", exact=True)


def test_export_with_a_scheduler_rejects_standard_input(tmp_path):
    """The scheduler's workers may run on other machines, which can't read our standard input."""
    options = ExportOptions(output=str(tmp_path), scheduler="local")
    with pytest.raises(CommandFailed, match="standard input"):
        export_distributed._work(["-"], options, permissions=0o666)
