# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for the Wireshark tests. Their ``tshark`` argument comes from the marks in tests/support/tsharks.py."""

import shutil

import pytest

from scapy_chitchat.wireshark import install
from tests.support.sharkd import Sharkd


@pytest.fixture(scope="session")
def _running_sharkds():
    by_tshark = {}
    yield by_tshark
    for sharkd in by_tshark.values():
        sharkd.close()


@pytest.fixture
def sharkd(tshark, _running_sharkds):
    """The sharkd with the same version and dissector as the test's ``tshark``. All tests share it."""
    if not (shutil.which("sharkd") or tshark.folder):
        pytest.skip("sharkd, which comes with Wireshark, is not installed")
    if tshark not in _running_sharkds:
        _running_sharkds[tshark] = Sharkd(tshark)
    return _running_sharkds[tshark]


@pytest.fixture
def home(tmp_path, monkeypatch):
    """An empty home folder, so that ``wireshark install`` can't touch the developer's own settings."""
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setenv("APPDATA", str(tmp_path / "Roaming"))
    for name in ("XDG_CONFIG_HOME", "WIRESHARK_CONFIG_DIR"):
        monkeypatch.delenv(name, raising=False)
    return tmp_path


@pytest.fixture
def without_tshark(home, monkeypatch):
    """Hide tshark from the ``wireshark`` commands. They would otherwise start it up to three times each."""
    monkeypatch.setattr(install, "find_program", lambda name: None)
