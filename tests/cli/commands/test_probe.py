# SPDX-License-Identifier: GPL-2.0-or-later
"""The rows of ``probe``'s key table."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

from scapy_chitchat.cli.commands.probe import MAX_CHARACTERS, _key_row


def test_probe_key_row_truncates_long_values_only_on_request() -> None:
    member = SimpleNamespace(node_id="a", generation_id=1)
    told = SimpleNamespace(key="k", value="v" * (MAX_CHARACTERS + 1), status="Set", version=3)
    assert _key_row(cast(Any, member), cast(Any, told), cut=True)[2].endswith(f"… ({MAX_CHARACTERS + 1:,} characters)")
    assert _key_row(cast(Any, member), cast(Any, told), cut=False)[2] == told.value
