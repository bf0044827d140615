# SPDX-License-Identifier: GPL-2.0-or-later
"""The formats and inputs that ``export`` accepts."""

from __future__ import annotations

from pathlib import Path

import pytest

from scapy_chitchat.cli.commands import export_distributed
from scapy_chitchat.cli.commands.export import ExportOptions
from scapy_chitchat.cli.common import CommandFailed, WrongUsage


def test_export_exact_requires_csv() -> None:
    assert ExportOptions(output="a").file_format == "parquet"
    assert ExportOptions(output="a", csv=True, exact=True).file_format == "exact.csv"
    with pytest.raises(WrongUsage, match="--exact needs --csv"):
        ExportOptions(output="a", exact=True)


def test_export_with_a_scheduler_rejects_standard_input(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="standard input"):
        export_distributed._work(["-"], ExportOptions(output=str(tmp_path), scheduler="local"))
