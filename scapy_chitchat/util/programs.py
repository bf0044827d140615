# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds Wireshark's programs and tcpdump, which installers do not always put on PATH."""

import os
import shutil
import sys


def find_program(name: str) -> str | None:
    """Return the path of a program such as ``dumpcap``; None if it is not installed, or if this user may not run it."""
    usual = ["/usr/sbin", "/usr/local/sbin"]
    if sys.platform == "darwin":
        usual += [os.path.expanduser(f"{home}/Applications/Wireshark.app/Contents/MacOS") for home in ("", "~")]
    elif sys.platform == "win32":
        usual = [os.path.join(os.environ.get("PROGRAMFILES", r"C:\Program Files"), "Wireshark")]
    return shutil.which(name) or shutil.which(name, path=os.pathsep.join(usual))
