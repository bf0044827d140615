# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat wireshark install``: install the dissector for Wireshark."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Annotated

from scapy_chitchat.cli.commands.wireshark.files import (
    Force,
    PluginFolder,
    built_plugin,
    one_line_errors,
    remove,
    write_ours,
)
from scapy_chitchat.cli.common import CommandFailed
from scapy_chitchat.cli.declarations import Command, Option
from scapy_chitchat.wireshark import install as setup
from scapy_chitchat.wireshark import profile as profiles
from scapy_chitchat.wireshark.dissector import lua
from scapy_chitchat.wireshark.filters import filter_lines


def install(
    place: PluginFolder,
    force: Force = False,
    profile: Annotated[
        bool, Option("--profile", "Also install a profile: columns, colours and filter buttons.")
    ] = False,
    colors: Annotated[
        bool, Option("--colors", "Also write a file of colouring rules, which Wireshark can import.")
    ] = False,
    filters: Annotated[
        bool,
        Option("--filters", "After installing, print examples of display filters; --profile installs filter buttons."),
    ] = False,
    compiled: Annotated[bool, Option("--compiled", "Use the much faster dissector in C, without statistics.")] = False,
) -> None:
    """Install the dissector in Lua for Wireshark and tshark, in the folder that ``place`` selects.

    ``profile``, ``colors``, ``compiled``: also write a profile, colouring rules, or the faster dissector in C.
    ``filters``: also print useful display filters. ``force``: replace files that scapy-chitchat did not write.
    """
    found = setup.folders()
    folder = place.path(found)
    script = folder / setup.FILE_NAME
    files: dict[Path, str | bytes] = {script: lua()}
    if compiled:
        version, content = built_plugin()
        files[folder / version / "epan" / setup.PLUGIN_NAME] = content
    present = place.dissectors(found, force)
    for path, text in files.items():
        print(f"{path} {write_ours(path, text, force)}")
    custom = place.folder is not None
    for path in present:
        if path in files:
            continue
        if path.suffix == ".lua":
            remove(path)
            print(f"{path} removed: one copy is enough")
        elif not compiled and not custom and setup.retire(path):  # tshark may not read the folder of --folder
            print(f"{path} removed: tshark loads the dissector in Lua")
        elif not compiled:
            print(f"{path} stays in use, because tshark did not load the dissector in Lua; remove the file to use that")
    if not custom:
        for path in setup.rivals(found, folder):
            print(f"{path} is loaded as well, but Wireshark uses only one dissector: remove it")
    if profile:
        _install_profile(found, force)
    if colors:
        rules = found.configuration / setup.COLOURS_NAME
        print(f"{rules} {write_ours(rules, profiles.marked(profiles.colour_rules()), force)}")
        print("In Wireshark: View, Coloring Rules, Import, and choose that file.")
    print("\n".join(_how_to_check([*files][-1], custom=custom)))
    if filters:
        print("\n".join(filter_lines()))
    if compiled:
        print(
            "The dissector in C has no statistics: Tools > Chitchat and `-z chitchat,...` are gone while it is in use. "
            "`scapy-chitchat wireshark install` without --compiled brings them back."
        )
    elif sys.platform == "linux":
        print(
            "For captures of 100,000 messages and more, `scapy-chitchat wireshark install --compiled` adds a much "
            "faster dissector, but takes the statistics away. It needs gcc, pkg-config and the headers of Wireshark, "
            "GLib and zstd."
        )


def _install_profile(found: setup.WiresharkFolders, force: bool) -> None:
    target, changed = profiles.folder(found.configuration), profiles.changed(found.configuration)
    if changed and not force:
        raise CommandFailed(f"{target} stays as it is: {', '.join(changed)} changed since; replace it with --force")
    with one_line_errors(target):
        print(f"{target} {profiles.install(found.configuration, found.data)}")
    print(f"In Wireshark: Edit, Configuration Profiles, {profiles.NAME}; or start it with -C {profiles.NAME}.")


def _how_to_check(installed: Path, *, custom: bool) -> list[str]:
    """Return lines that say whether tshark loads the dissector ``installed``, and what the user should do next.

    ``custom``: the folder was named with ``--folder``.
    """
    in_c = installed.name == setup.PLUGIN_NAME
    restart = "Restart Wireshark." if in_c else "In a running Wireshark: Analyze, Reload Lua Plugins."
    if custom:
        return ["Check that your Wireshark reads that folder: tshark -G folders", restart]
    loaded = setup.is_loaded(installed)
    if loaded is None:
        return ["There is no tshark here to check with; in Wireshark see Help, About, Plugins.", restart]
    if loaded:
        return ["tshark loads it, and has decoded a test message with it.", restart]
    uses_another = setup.is_loaded()
    if uses_another and not in_c:
        return ["tshark uses another copy of the dissector instead; `scapy-chitchat wireshark where` lists the copies."]
    if hasattr(os, "geteuid") and os.geteuid() == 0 and installed.is_relative_to(Path.home()):
        reason = "for root it reads the folder for all users only. Install with --global, or run Wireshark as an"
        lines = [f"tshark does not load it: {reason} ordinary user."]
    elif in_c:
        lines = ["tshark does not load it: it was built for another version of Wireshark: compare tshark --version."]
    else:
        lines = [
            "tshark did not decode a test message with it. Check that `tshark --version` names Lua and prints no "
            "error, and that Chitchat is on under Analyze, Enabled Protocols."
        ]
    if uses_another:
        lines.append("Until then it uses the dissector in Lua.")
    return lines


COMMAND = Command(
    install,
    more="""
The dissector is a Lua file for Wireshark and tshark 4.0 or newer. For captures of 100,000 messages and more, add
--compiled. This needs gcc, pkg-config and the headers of Wireshark, GLib and zstd.
""",
    examples=(
        "scapy-chitchat wireshark install",
        "scapy-chitchat wireshark install --profile --filters",
        "scapy-chitchat wireshark install --compiled",
    ),
    bare=True,
)
