# SPDX-License-Identifier: GPL-2.0-or-later
"""Errors name what works in the user's situation."""

import sys

import pytest

from scapy_chitchat.cli.options.fields import columns
from scapy_chitchat.util import shell


@pytest.mark.parametrize(
    ("typed", "ours"),
    [
        ("key_value_op.key", "delta.key"),
        ("chitchat.node_digest.heartbeat", "digest.heartbeat"),
        ("chitchat.type", "type"),
    ],
)
def test_wireshark_field_name_suggests_our_equivalent(typed, ours):
    with pytest.raises(ValueError, match=f"use {ours} instead$"):
        columns(typed)


def test_install_command_uses_uv_or_pipx_without_pip(tmp_path, monkeypatch):
    monkeypatch.setattr(shell, "find_spec", lambda _: None)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert shell.install_command("lz4").startswith("uv pip install --python ")
    (tmp_path / "pipx_metadata.json").touch()
    assert shell.install_command("lz4") == f"pipx runpip {tmp_path.name} install lz4"
