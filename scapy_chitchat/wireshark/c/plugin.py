# SPDX-License-Identifier: GPL-2.0-or-later
"""Build the dissector in C as a plugin for the installed Wireshark."""

import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

# gnu2x is C23 too. Unlike gnu23, it is also known to the compiler that Debian 12 ships with its Wireshark.
FLAGS = ("-std=gnu2x", "-O2", "-Wall", "-Wextra", "-fPIC", "-shared")
"""The compiler options."""

LIBRARIES = {"wireshark": "libwireshark-dev", "glib-2.0": "libglib2.0-dev", "libzstd": "libzstd-dev"}
"""The Debian package for each required library, by its pkg-config name."""


class CannotBuildError(Exception):
    """The plugin cannot be built here; the message says why in one line."""


def build(source: Path, target: Path, *, flags: Sequence[str] = (), command_prefix: Sequence[str] = ()) -> None:
    """Compile the C file ``source`` into the plugin ``target``, with ``flags`` as extra compiler options.

    ``command_prefix`` is put before each command that is run, such as ``["chroot", FOLDER]``.
    """
    libraries = _libraries(command_prefix)
    try:
        _run([*command_prefix, "cc", *FLAGS, *flags, "-o", str(target), str(source), *libraries])
    except FileNotFoundError:
        raise CannotBuildError("no C compiler found; install one, for example with apt-get install gcc") from None


def built_for(command_prefix: Sequence[str] = ()) -> str:
    """Return the Wireshark version that plugins are built for, such as 4.4. ``command_prefix``: as for ``build``."""
    _libraries(command_prefix)
    return Path(_run([*command_prefix, "pkg-config", "--variable=plugindir", "wireshark"])).name


def _libraries(command_prefix: Sequence[str]) -> list[str]:
    """Return compiler options for all ``LIBRARIES``, which must be installed. ``command_prefix``: as for ``build``."""
    if not command_prefix and shutil.which("pkg-config") is None:
        raise CannotBuildError("pkg-config is missing: apt-get install pkg-config")
    missing = [
        package
        for name, package in LIBRARIES.items()
        if subprocess.run([*command_prefix, "pkg-config", "--exists", name], capture_output=True).returncode
    ]
    if missing:
        raise CannotBuildError(f"packages needed to build the plugin are missing: apt-get install {' '.join(missing)}")
    return _run([*command_prefix, "pkg-config", "--cflags", "--libs", *LIBRARIES]).split()


def _run(command: Sequence[str]) -> str:
    """Return a command's output. If it fails, raise CannotBuildError with its first error message."""
    process = subprocess.run(command, capture_output=True, text=True, errors="replace")
    if process.returncode == 0:
        return process.stdout.strip()
    lines = process.stderr.splitlines()
    errors = [line for line in lines if "error" in line]
    best_first = [*errors, *lines, f"exit status {process.returncode}"]
    raise CannotBuildError(f"{command[0]}: {best_first[0]}")
