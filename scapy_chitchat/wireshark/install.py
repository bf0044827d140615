# SPDX-License-Identifier: GPL-2.0-or-later
"""Find Wireshark's plugin folders, and install the dissector there.

Files that this project did not write are never overwritten or removed without ``force``.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from scapy_chitchat.net.files import write_whole
from scapy_chitchat.wireshark.dissector import COMMAND

FILE_NAME = "chitchat.lua"
"""The file name of the dissector in Lua."""
PLUGIN_NAME = "chitchat.so"
"""The file name of the dissector in C, in a folder for one version of Wireshark."""
COLOURS_NAME = "chitchat.colorfilters"
"""The file name of the colouring rules, which Wireshark can import."""
MARK = COMMAND
"""Text that every file written by this project contains."""


class NotOursError(Exception):
    """The file exists, and this project did not write it."""


@dataclass(frozen=True)
class WiresharkFolders:
    """The folders of a Wireshark installation."""

    personal: Path
    """The user's own Lua plugins."""
    everyone: Path | None
    """Lua plugins for all users; None without tshark."""
    configuration: Path
    """The user's settings."""
    asked: bool
    """Whether tshark named them; else they are the defaults of the platform."""


def folders() -> WiresharkFolders:
    """Return the folders that Wireshark uses for this user: as tshark names them, or else the platform's defaults."""
    pairs = (line.partition(":") for line in _run_tshark("-G", "folders").splitlines() if ":" in line)
    named = {name.strip(): value.strip() for name, _, value in pairs}
    default = _platform_folders()
    if not named:
        return default
    personal = named.get("Personal Lua Plugins") or named.get("Personal Plugins")
    everyone = named.get("Global Lua Plugins") or named.get("Global Plugins")
    return WiresharkFolders(
        Path(personal) if personal else default.personal,
        Path(everyone) if everyone else None,
        Path(named.get("Personal configuration", default.configuration)),
        True,
    )


def _run_tshark(*arguments: str) -> str:
    """Return the output of tshark; empty if it is not installed or fails."""
    usual = {  # the installers for macOS and Windows do not put it on PATH
        "darwin": "/Applications/Wireshark.app/Contents/MacOS",
        "win32": os.path.join(os.environ.get("ProgramFiles", ""), "Wireshark"),  # noqa: SIM112  (Windows calls it so)
    }
    tshark = shutil.which("tshark") or shutil.which("tshark", path=usual.get(sys.platform, ""))
    if tshark is None:
        return ""
    try:
        ran = subprocess.run([tshark, *arguments], capture_output=True, timeout=60, check=True)
    except (OSError, subprocess.SubprocessError):
        return ""
    return ran.stdout.decode("utf-8", "replace")


def _platform_folders() -> WiresharkFolders:
    if sys.platform == "win32":
        settings = Path(os.environ.get("APPDATA", Path.home())) / "Wireshark"
        return WiresharkFolders(settings / "plugins", None, settings, False)
    usual = Path(os.environ.get("XDG_CONFIG_HOME", Path.home() / ".config")) / "wireshark"
    settings = Path(os.environ.get("WIRESHARK_CONFIG_DIR", usual))
    return WiresharkFolders(Path.home() / ".local/lib/wireshark/plugins", None, settings, False)


def is_ours(path: Path) -> bool:
    """Return whether this project wrote the file, by the text ``MARK`` in it."""
    with path.open("rb") as file:
        return MARK.encode() in file.read(None if path.suffix == ".so" else 1024)


def write(path: Path, content: str | bytes, *, force: bool = False) -> str:
    """Write a file. Return "written", "replaced" or "is up to date".

    Raises NotOursError if the file exists and this project did not write it, unless ``force``.
    """
    data = content.encode() if isinstance(content, str) else content
    before = path.read_bytes() if _may_change(path, force) else None
    if before == data:
        return "is up to date"
    path.parent.mkdir(parents=True, exist_ok=True)
    write_whole(path, data)
    return "written" if before is None else "replaced"


def remove(path: Path, *, force: bool = False) -> bool:
    """Remove a file. Return whether it existed. Raises NotOursError if it is not this project's, unless ``force``."""
    exists = _may_change(path, force)
    path.unlink(missing_ok=True)
    return exists


def _may_change(path: Path, force: bool) -> bool:
    """Return whether the file exists. Raises NotOursError if this project did not write it, unless ``force``."""
    if path.exists() and not force and not is_ours(path):
        raise NotOursError(str(path))
    return path.exists()


def dissectors(folder: Path) -> list[Path]:
    """Return the paths of chitchat's dissectors in a plugin folder, in C and in Lua. Lua files can have any name."""
    proper = [path for path in (folder / FILE_NAME, *folder.glob(f"*/epan/{PLUGIN_NAME}")) if path.exists()]
    copies = sorted(path for path in folder.rglob("*.lua") if path not in proper and path.is_file() and is_ours(path))
    return proper + copies


def rivals(found: WiresharkFolders, folder: Path) -> list[Path]:
    """Return the paths of chitchat's dissectors in Wireshark's plugin folders ``found``, except in ``folder``."""
    others = {found.personal, found.everyone} - {folder, None}
    return [each for other in others if other for each in dissectors(other)]


def is_loaded(plugin: Path | None = None) -> bool | None:
    """Return whether tshark loads ``plugin``, by default any chitchat dissector. None: tshark is missing or fails."""
    said = _run_tshark("-G", "plugins" if plugin else "protocols")
    wanted = str(plugin or "chitchat")
    return any(line.split("\t")[-1] == wanted for line in said.splitlines()) if said else None


def retire(plugin: Path) -> bool:
    """Remove the C dissector ``plugin`` if Wireshark can use the Lua one instead. Return whether it was removed."""
    aside = plugin.with_suffix(".aside")
    plugin.rename(aside)
    loaded = False
    try:
        loaded = bool(is_loaded())
    finally:
        if loaded:
            aside.unlink()
        else:
            aside.rename(plugin)
    return loaded
