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
def test_a_field_of_wireshark_is_translated(typed, ours):
    with pytest.raises(ValueError, match=f"use {ours} instead$"):
        columns(typed)


def test_an_environment_without_pip_gets_its_own_installer(tmp_path, monkeypatch):
    monkeypatch.setattr(shell, "find_spec", lambda _: None)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert shell.install_command("lz4").startswith("uv pip install --python ")
    (tmp_path / "pipx_metadata.json").touch()
    assert shell.install_command("lz4") == f"pipx runpip {tmp_path.name} install lz4"
