# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``wireshark install``, ``uninstall`` and ``where``, without tshark. See also test_install_with_tshark.py."""

import os
import shlex
import shutil
import stat
from types import SimpleNamespace

import pytest

from scapy_chitchat.util import programs
from scapy_chitchat.wireshark import dissector, install
from scapy_chitchat.wireshark.install import FILE_NAME
from tests.support.commands import error_of, output_of, run
from tests.support.systems import needs_linux, needs_unix

pytestmark = pytest.mark.usefixtures("without_tshark")


def test_install_writes_the_dissector_and_uninstall_removes_it(home):
    output = output_of("wireshark", "install", "--colors")
    (installed,) = home.rglob(FILE_NAME)
    assert f"{installed} written" in output
    assert installed.read_text("utf-8") == dissector.lua()
    assert len(list(home.rglob(install.COLOURS_NAME))) == 1
    assert f"{installed} (installed)" in output_of("wireshark", "where")

    assert f"{installed} removed" in output_of("wireshark", "uninstall")
    assert list(home.rglob("chitchat.*")) == []


def test_uninstall_without_an_installation_says_nothing_to_remove():
    assert "nothing to remove" in output_of("wireshark", "uninstall")


def test_install_filters_prints_example_filters():
    assert "chitchat.reset" in output_of("wireshark", "install", "--filters")


@needs_linux("C plugin")
def test_install_ends_by_suggesting_the_compiled_dissector():
    assert "install --compiled" in output_of("wireshark", "install", "--filters").splitlines()[-1]


@pytest.mark.parametrize("command", ["install", "uninstall"])
def test_foreign_chitchat_lua_is_kept_without_force(command, tmp_path):
    foreign = tmp_path / FILE_NAME
    foreign.write_text("-- mine")
    result = run("wireshark", command, "--folder", tmp_path)
    assert (result.returncode, "--force" in result.stderr) == (2, True)
    assert foreign.read_text("utf-8") == "-- mine"


def test_install_force_replaces_a_foreign_chitchat_lua(tmp_path):
    foreign = tmp_path / FILE_NAME
    foreign.write_text("-- mine")
    output_of("wireshark", "install", "--folder", tmp_path, "--force")
    assert foreign.read_text("utf-8") == dissector.lua()


def test_install_replaces_an_older_version_of_the_dissector(tmp_path):
    older = tmp_path / FILE_NAME
    install.write(older, dissector.lua() + "-- an old line\n")
    assert f"{older} replaced" in output_of("wireshark", "install", "--folder", tmp_path)
    assert older.read_text("utf-8") == dissector.lua()


def test_install_removes_other_copies_from_subfolders(tmp_path):
    copies = [tmp_path / "4.4" / FILE_NAME, tmp_path / "mine" / "older" / "gossip.lua"]
    for copy in copies:
        install.write(copy, dissector.lua())
    unrelated = tmp_path / "mine" / "other.lua"
    unrelated.write_text("-- another protocol")

    output = output_of("wireshark", "install", "--folder", tmp_path)

    assert set(tmp_path.rglob("*.lua")) == {tmp_path / FILE_NAME, unrelated}
    for copy in copies:
        assert f"{copy} removed" in output


@pytest.fixture
def folders(tmp_path, monkeypatch):
    """Give Wireshark a personal and a global plugin folder, neither of which exists yet."""
    everyone = tmp_path / "wireshark" / "global"
    folders = install.WiresharkFolders(tmp_path / "personal", everyone, configuration=tmp_path, asked=True)
    monkeypatch.setattr(install, "folders", lambda: folders)
    return folders


@pytest.fixture
def strict_umask():
    earlier = os.umask(0o077)
    yield
    os.umask(earlier)


def modes(*paths):
    return [stat.S_IMODE(path.stat().st_mode) for path in paths]


def test_install_global_warns_about_a_copy_in_the_personal_folder(folders):
    assert "also loaded" not in output_of("wireshark", "install")
    assert f"{folders.personal / FILE_NAME} is also loaded" in output_of("wireshark", "install", "--global")


def test_install_does_not_call_a_foreign_script_a_copy(folders):
    install.write(folders.everyone / FILE_NAME, "-- another protocol")
    output = output_of("wireshark", "install")
    assert f"{folders.personal / FILE_NAME} written" in output
    assert str(folders.everyone) not in output


def test_install_mentions_init_lua_when_it_removes_a_copy(folders):
    copy = folders.personal / "team" / "gossip.lua"
    install.write(copy, dissector.lua())
    (line,) = (line for line in output_of("wireshark", "install").splitlines() if f"{copy} removed" in line)
    assert "init.lua" in line


@needs_unix("file modes")
@pytest.mark.usefixtures("strict_umask")
@pytest.mark.parametrize("is_installed", [False, True])
def test_only_the_global_dissector_is_readable_by_everyone_despite_the_umask(folders, is_installed):
    if is_installed:
        install.write(folders.everyone / FILE_NAME, dissector.lua())
    output_of("wireshark", "install", "--global")
    output_of("wireshark", "install")
    assert modes(folders.everyone / FILE_NAME, folders.everyone) == [0o644, 0o755]
    assert modes(folders.everyone.parent) == [0o700 if is_installed else 0o755]
    assert modes(folders.personal / FILE_NAME, folders.personal) == [0o600, 0o700]


@needs_unix("file modes")
@pytest.mark.usefixtures("strict_umask")
def test_private_global_folder_with_other_plugins_is_reported_but_stays_private(folders):
    install.write(folders.everyone / "other.lua", "-- another protocol")
    assert f"{folders.everyone} is private" in run("wireshark", "install", "--global").stderr
    assert modes(folders.everyone) == [0o700]


@pytest.mark.parametrize(("first", "second", "advice"), [([], ["--global"], "with"), (["--global"], [], "without")])
def test_uninstall_mentions_the_copy_that_it_leaves_in_the_other_folder(folders, first, second, advice):
    for folder in folders.personal, folders.everyone:
        install.write(folder / FILE_NAME, dissector.lua())
    assert f"run this again {advice} --global" in run("wireshark", "uninstall", *first).stderr
    assert run("wireshark", "uninstall", *second).stderr == ""


@pytest.fixture
def linked_copy(folders, tmp_path):
    """A dissector that is in a linked folder, along with links that lead in circles or to the global folder."""
    team = tmp_path / "team"
    install.write(team / "old" / "gossip.lua", dissector.lua())
    (team / "other.lua").write_text("-- another protocol")
    folders.personal.mkdir()
    folders.everyone.mkdir(parents=True)
    (folders.personal / "team").symlink_to(team)
    for name, target in {"here": team, "back": folders.personal, "self": "self", "global": folders.everyone}.items():
        (team / name).symlink_to(target)
    return folders.personal / "team" / "old" / "gossip.lua"


@needs_unix("symbolic links")
@pytest.mark.parametrize("command", ["where", "install --force", "install --global", "uninstall --force"])
def test_copy_in_a_linked_folder_is_listed_once_and_never_removed(folders, linked_copy, command):
    for folder in folders.personal, folders.everyone:
        install.write(folder / FILE_NAME, dissector.lua())
    output = output_of("wireshark", *command.split())
    behind_the_link = [word for word in output.split() if word.startswith(str(folders.personal / "team"))]
    assert behind_the_link == [str(linked_copy)]
    assert linked_copy.exists()


@needs_unix("symbolic links")
def test_uninstall_global_does_not_mention_links_in_the_personal_folder(linked_copy):
    assert output_of("wireshark", "uninstall", "--global").startswith("nothing to remove")


@needs_unix("symbolic links")
@pytest.mark.parametrize("command", ["where", "install", "uninstall"])
def test_plugin_folder_that_links_to_itself_is_ignored(folders, command):
    (folders.configuration / "plugins").symlink_to("plugins")
    assert str(folders.personal / FILE_NAME) in output_of("wireshark", command)


def test_rivals_leaves_out_the_folder_that_is_being_installed_to(tmp_path):
    personal, everyone = tmp_path / "personal", tmp_path / "global"
    folders = install.WiresharkFolders(personal, everyone, configuration=tmp_path, asked=True)
    everyone.mkdir()
    install.write(personal / FILE_NAME, "")

    assert install.rivals(folders, personal) == []
    assert install.rivals(folders, everyone) == [personal / FILE_NAME]


def test_install_into_a_file_instead_of_a_folder_prints_one_error_line(tmp_path):
    not_a_folder = tmp_path / "file"
    not_a_folder.touch()
    (error,) = error_of("wireshark", "install", "--folder", not_a_folder).splitlines()
    assert str(not_a_folder) in error


@needs_unix("shell scripts")
@pytest.mark.parametrize(
    ("error", "is_confined"),
    [
        ("""You don't have permission to read the file "chitchat.lua".""", True),
        ("""The file "chitchat.lua" doesn't exist.""", True),
        ("""The file "chitchat.lua" isn't a capture file in a format TShark understands.""", False),
        ("""You don't have permission to read the file "another.lua".""", False),
    ],
)
def test_install_only_suspects_apparmor_if_tshark_cannot_open_the_dissector(error, is_confined, home, monkeypatch):
    tshark = home / "tshark"
    tshark.write_text(f'#!/bin/sh\n[ "$1" = -G ] && exit\necho tshark: {shlex.quote(error)} >&2\nexit 2\n')
    tshark.chmod(0o755)
    monkeypatch.setattr(install, "find_program", lambda name: str(tshark))
    output = output_of("wireshark", "install")
    assert "chitchat.lua" in output
    assert ("AppArmor" in output) == is_confined


@pytest.mark.parametrize(
    ("decoded", "is_loaded"), [("", False), ("\t\t\n", False), ("a plugin's greeting\nprobe\t\t\n", True)]
)
def test_dissector_counts_as_loaded_only_if_tshark_prints_the_test_message(decoded, is_loaded, monkeypatch):
    monkeypatch.setattr(install, "_run_tshark", lambda *arguments, **_: "" if "-G" in arguments else decoded)
    assert install.is_loaded() is is_loaded


# --- finding Wireshark's folders without tshark ---


def test_where_says_that_tshark_was_not_found():
    assert "tshark not found" in output_of("wireshark", "where")


def test_install_without_tshark_says_how_to_check_it_in_wireshark():
    assert "Help > About" in output_of("wireshark", "install")


def test_install_global_without_tshark_asks_for_a_folder():
    assert "--folder" in error_of("wireshark", "install", "--global")


PLUGIN_FOLDERS = {
    "linux": ".local/lib/wireshark/plugins",
    "darwin": ".local/lib/wireshark/plugins",
    "win32": "Roaming/Wireshark/plugins",
}
SETTINGS_FOLDERS = {"linux": ".config/wireshark", "darwin": ".config/wireshark", "win32": "Roaming/Wireshark"}
every_platform = pytest.mark.parametrize("platform", PLUGIN_FOLDERS)


@pytest.fixture
def pretend_platform(home, monkeypatch):
    """A function that makes the installer believe that it's running on another platform."""

    def pretend(platform):
        monkeypatch.setenv("PROGRAMFILES", str(home / "Programs"))
        for module in (install, programs):
            monkeypatch.setattr(module, "sys", SimpleNamespace(platform=platform))

    return pretend


@every_platform
def test_install_without_tshark_uses_the_default_folders_of_the_platform(platform, pretend_platform, home):
    pretend_platform(platform)
    installed = home / PLUGIN_FOLDERS[platform] / FILE_NAME

    assert str(installed) in output_of("wireshark", "install", "--profile")

    assert installed.read_text("utf-8") == dissector.lua()
    assert (home / SETTINGS_FOLDERS[platform] / "profiles/chitchat/colorfilters").exists()


@needs_unix("shell scripts")
@pytest.mark.parametrize(
    ("platform", "installer_folder"),
    [("darwin", "/Applications/Wireshark.app/Contents/MacOS"), ("win32", "Programs/Wireshark")],
)
def test_tshark_is_found_in_the_installer_folder_of_that_platform_only(
    platform, installer_folder, pretend_platform, home, monkeypatch
):
    tshark = home / "tshark"
    tshark.write_text(f"#!/bin/sh\necho 'Personal Lua Plugins:\t{home}/reported'\n")
    tshark.chmod(0o755)
    monkeypatch.setattr(install, "find_program", programs.find_program)
    monkeypatch.setattr(shutil, "which", lambda name, path="": str(tshark) if installer_folder in path else None)

    pretend_platform(platform)
    assert install.folders().asked
    assert install.folders().personal == home / "reported"

    pretend_platform("linux")
    assert not install.folders().asked


def test_dot_wireshark_is_used_until_dot_config_wireshark_exists(pretend_platform, home):
    """Wireshark does the same, so creating the newer folder would hide the user's settings."""
    pretend_platform("linux")
    (home / ".wireshark").mkdir()

    output_of("wireshark", "install", "--profile")
    assert (home / ".wireshark/profiles/chitchat").is_dir()
    assert not (home / ".config").exists()

    (home / ".config/wireshark").mkdir(parents=True)
    assert install.folders().configuration == home / ".config/wireshark"


def test_wireshark_config_dir_overrides_the_settings_folder(pretend_platform, home, monkeypatch):
    pretend_platform("linux")
    monkeypatch.setenv("WIRESHARK_CONFIG_DIR", str(home / "elsewhere"))
    assert install.folders().configuration == home / "elsewhere"


@pytest.mark.parametrize(("platform", "command"), [("linux", "install"), ("darwin", "uninstall"), ("win32", "install")])
def test_renamed_copy_in_the_settings_folder_is_listed_and_removed(platform, command, pretend_platform, home):
    pretend_platform(platform)
    copy = home / SETTINGS_FOLDERS[platform] / "plugins" / "gossip.lua"
    install.write(copy, dissector.lua())

    assert output_of("wireshark", "where").count(f"{copy} (installed)") == 1
    assert f"{copy} removed" in output_of("wireshark", command)
    assert not copy.exists()
