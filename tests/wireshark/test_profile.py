# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the chitchat profile is installed next to the user's own settings, updated and removed."""

import re

import pytest

from scapy_chitchat.wireshark import install, profile
from tests.support.commands import output_of

INSTALL = ("wireshark", "install", "--profile")
BUTTONS = "dfilter_buttons"


@pytest.fixture
def settings(without_tshark, tmp_path, monkeypatch):
    """Wireshark's settings folder, in which the user already has preferences and a profile."""
    folder = tmp_path / "settings"
    folders = install.WiresharkFolders(tmp_path / "plugins", everyone=None, configuration=folder, asked=False)
    monkeypatch.setattr(install, "folders", lambda: folders)
    (folder / "profiles/mine").mkdir(parents=True)
    for name in ("preferences", "profiles/mine/preferences"):
        (folder / name).write_text("gui.column.hidden: %m\n")
    return folder


@pytest.fixture
def installed_profile(settings):
    output_of(*INSTALL)
    return settings / "profiles" / "chitchat"


def files_in(folder):
    files = (path for path in folder.rglob("*") if path.is_file())
    return {path.relative_to(folder).as_posix(): path.read_text("utf-8") for path in files}


def test_install_and_uninstall_only_touch_the_chitchat_profile(settings):
    before = files_in(settings)
    folder = settings / "profiles" / "chitchat"

    assert f"{folder} written" in output_of(*INSTALL)
    assert files_in(folder).keys() == {*profile.files(), "recent"}
    assert files_in(settings) == before | {f"profiles/chitchat/{name}": text for name, text in files_in(folder).items()}

    assert f"{folder} removed" in output_of("wireshark", "uninstall")
    assert files_in(settings) == before


@pytest.mark.parametrize("options", [(), ("--force",)])
def test_uninstall_folder_only_removes_what_is_in_that_folder(settings, tmp_path, options):
    output_of(*INSTALL, "--colors")
    before = files_in(tmp_path)
    other = tmp_path / "other"
    output_of("wireshark", "install", "--folder", other)

    output = output_of("wireshark", "uninstall", "--folder", other, *options)

    assert output.splitlines() == [f"{other / install.FILE_NAME} removed"]
    assert files_in(tmp_path) == before


def test_frame_number_column_has_room_for_six_digits(installed_profile):
    """Wireshark also draws the marks for related packets in this column."""
    width = re.search(r'"%m", (\d+)', (installed_profile / "recent").read_text("utf-8"))[1]
    assert int(width) >= 90


def test_second_install_says_that_the_profile_is_up_to_date(installed_profile):
    assert f"{installed_profile} is up to date" in output_of(*INSTALL)


def test_uninstall_ignores_changes_to_the_recent_file(installed_profile):
    """Wireshark rewrites this file whenever the profile has been used."""
    (installed_profile / "recent").write_text("gui.toolbar_main_show: TRUE\n")
    output_of("wireshark", "uninstall")
    assert not installed_profile.exists()


def test_install_replaces_an_unchanged_profile_from_another_release(installed_profile):
    (installed_profile / BUTTONS).write_text(profile.marked('"TRUE","Old","chitchat",""\n'))
    assert f"{installed_profile} replaced" in output_of(*INSTALL)
    assert (installed_profile / BUTTONS).read_text("utf-8") == profile.files()[BUTTONS]


@pytest.mark.parametrize("name", ["preferences", "dfilters", "coloring_rules.jsonc"])
def test_profile_that_the_user_changed_is_kept_without_force(installed_profile, name):
    (installed_profile / name).write_text("# Configuration file for Wireshark 4.0.17.\n")
    before = files_in(installed_profile)

    assert f"kept your own {name}" in output_of(*INSTALL)
    assert f"{installed_profile} kept: {name} changed since" in output_of("wireshark", "uninstall")
    assert files_in(installed_profile) == before

    output_of("wireshark", "uninstall", "--force")
    assert not installed_profile.exists()


def test_install_force_replaces_a_file_that_is_not_utf8(installed_profile):
    (installed_profile / BUTTONS).write_text('"TRUE","Zürich","chitchat",""', encoding="latin-1")
    assert f"{installed_profile} written" in output_of(*INSTALL, "--force")
    assert (installed_profile / BUTTONS).read_text("utf-8") == profile.files()[BUTTONS]


def test_install_force_removes_files_that_were_added_to_the_profile(installed_profile):
    before = files_in(installed_profile)
    (installed_profile / "disabled_protos").write_text("chitchat\n")
    (installed_profile / "coloring_rules.jsonc").write_text("[]")  # this would hide our colours in Wireshark 5

    assert f"{installed_profile} written" in output_of(*INSTALL, "--force")

    assert files_in(installed_profile) == before
    assert f"{installed_profile} is up to date" in output_of(*INSTALL)


def test_install_updates_unchanged_files_next_to_edited_ones_and_keeps_the_layout(installed_profile):
    (installed_profile / BUTTONS).write_text(profile.marked("from an earlier release\n"))
    own = {"preferences": "chitchat.member: db-2\n", "io_graphs": "db-2\n", "recent": "gui.zoom_level: 3\n"}
    for name, text in own.items():
        (installed_profile / name).write_text(text)
    assert "kept your own io_graphs, preferences" in output_of(*INSTALL)
    assert files_in(installed_profile) == profile.files() | own


def test_install_adds_nothing_to_a_profile_that_is_all_the_users(settings):
    folder = (settings / "profiles/mine").rename(settings / "profiles/chitchat")
    output_of(*INSTALL)
    assert list(files_in(folder)) == ["preferences"]


def test_each_force_keeps_a_backup_of_its_own(installed_profile):
    for graph in ("one", "two"):
        (installed_profile / "io_graphs").write_text(graph)
        output_of(*INSTALL, "--force")
    backups = sorted(installed_profile.parent.glob("chitchat-old-*/io_graphs"))
    assert [path.read_text() for path in backups] == ["one", "two"]
