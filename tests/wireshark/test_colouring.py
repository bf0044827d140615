# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the colouring rules that ``wireshark install --profile`` writes.

The profile has our rules as well as Wireshark's standard ones. Wireshark 4 keeps those in ``colorfilters``, and
Wireshark 5 in ``coloring_rules.jsonc``. These tests use a mock data folder, so they need neither version.
"""

import json

import pytest

from scapy_chitchat.wireshark import install as setup
from scapy_chitchat.wireshark import profile
from scapy_chitchat.wireshark.filters import COLOURS
from tests.support.commands import output_of

OLD_FILE = "colorfilters"
NEW_FILE = "coloring_rules.jsonc"
OUR_NAMES = [f"chitchat: {name}" for name, _, _ in COLOURS]

OLD_RULES = "@Errors@tcp.analysis.flags@[0,0,0][65535,0,0]\n@UDP@udp@[0,0,65535][0,0,0]\n"
NEW_RULES = r"""// A comment that mentions "UDP" and has a [
[
  /* A comment that spans
     two lines */
  {"Errors": {"filter": "http.referer == \"http://a/*b*/,]\"", "foreground": "#ff0000", "enabled": false}},
  {"UDP": {"filter": "udp", "background": "#0000ff", "enabled": true}}, // a comment after a rule
  {"Broadcast": {"filter": "eth[0] & 1", "enabled": true}},
]
"""


@pytest.fixture
def data_folder(tmp_path, monkeypatch):
    """Wireshark's data folder, with the standard rules of Wireshark 5."""
    folders = setup.WiresharkFolders(
        personal=tmp_path / "plugins",
        everyone=None,
        configuration=tmp_path / "settings",
        asked=True,
        data=tmp_path / "data",
    )
    monkeypatch.setattr(setup, "folders", lambda: folders)
    monkeypatch.setattr(setup, "is_loaded", lambda plugin=None: None)
    folders.data.mkdir()
    (folders.data / NEW_FILE).write_text(NEW_RULES)
    return folders.data


@pytest.fixture
def profile_folder(tmp_path):
    return profile.folder(tmp_path / "settings")


def json_rules(path):
    comment, _, rest = path.read_text("utf-8").partition("\n")
    assert comment.startswith("//")
    return {name: properties for rule in json.loads(rest) for name, properties in rule.items()}


def old_rule_names(path):
    return [line.split("@")[1] for line in path.read_text("utf-8").splitlines() if line.startswith("@")]


def test_wireshark_5_profile_has_our_rules_between_the_standard_ones(data_folder, profile_folder):
    output_of("wireshark", "install", "--profile")

    rules = json_rules(profile_folder / NEW_FILE)
    assert list(rules) == ["Errors", *OUR_NAMES, "UDP", "Broadcast"]
    assert rules["Errors"] == {"filter": 'http.referer == "http://a/*b*/,]"', "foreground": "#ff0000", "enabled": False}
    assert rules["chitchat: malformed"] == {
        "filter": "(chitchat.malformed) && !icmp && !icmpv6",
        "foreground": "#000000",
        "background": "#ff9c9c",
        "enabled": True,
    }
    assert old_rule_names(profile_folder / OLD_FILE) == OUR_NAMES


def test_unchanged_wireshark_5_profile_is_reinstalled_and_removed_without_force(data_folder, profile_folder):
    output_of("wireshark", "install", "--profile")
    assert f"{profile_folder} is up to date" in output_of("wireshark", "install", "--profile")
    output_of("wireshark", "uninstall")
    assert not profile_folder.exists()


def test_edited_wireshark_5_rules_are_kept(data_folder, profile_folder):
    output_of("wireshark", "install", "--profile")
    edited = (profile_folder / NEW_FILE).read_text("utf-8").replace("#0000ff", "#00ff00")
    (profile_folder / NEW_FILE).write_text(edited)

    assert f"kept your own {NEW_FILE}" in output_of("wireshark", "install", "--profile")
    assert NEW_FILE in output_of("wireshark", "uninstall")
    assert (profile_folder / NEW_FILE).read_text("utf-8") == edited


def test_installing_for_wireshark_4_removes_the_jsonc_rules(data_folder, profile_folder):
    output_of("wireshark", "install", "--profile")
    assert (profile_folder / NEW_FILE).exists()
    (data_folder / NEW_FILE).unlink()
    (data_folder / OLD_FILE).write_text(OLD_RULES)

    output_of("wireshark", "install", "--profile")

    assert not (profile_folder / NEW_FILE).exists()
    assert old_rule_names(profile_folder / OLD_FILE) == ["Errors", *OUR_NAMES, "UDP"]


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("", id="empty"),
        pytest.param("[ /* never closed", id="unclosed comment"),
        pytest.param('{"rules": []}', id="not a list"),
        pytest.param("[1]", id="rule is not an object"),
    ],
)
def test_unreadable_standard_rules_are_reported(data_folder, profile_folder, text):
    (data_folder / NEW_FILE).write_text(text)

    assert "standard colouring rules" in output_of("wireshark", "install", "--profile")
    assert not (profile_folder / NEW_FILE).exists()
    assert old_rule_names(profile_folder / OLD_FILE) == OUR_NAMES
