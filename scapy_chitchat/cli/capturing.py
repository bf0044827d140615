# SPDX-License-Identifier: GPL-2.0-or-later
"""Open an interface for a command, and then give up the rights of root, before input from the network is read."""

from __future__ import annotations

import ctypes
import os
import shutil
import sys
from collections.abc import Collection
from contextlib import nullcontext, suppress
from importlib import import_module
from struct import pack
from typing import TYPE_CHECKING, Annotated

from scapy_chitchat.capture import CaptureError
from scapy_chitchat.capture.live import ANY, Interface
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli.common import CommandFailed
from scapy_chitchat.cli.declaring import Option
from scapy_chitchat.wire.protocol import UDP_PORTS

if TYPE_CHECKING:
    import pwd

NoPromiscuousMode = Annotated[
    bool,
    Option(
        "-p, --no-promiscuous-mode",
        "Do not put the interface into promiscuous mode, which is only needed at a mirror port.",
    ),
]


def open_interface(
    name: str,
    ports: Collection[int],
    *,
    any_port: bool = False,
    tunnels: bool = False,
    promiscuous: bool = True,
    command: str = "sniff",
) -> Interface:
    """Open the interface ``name`` to capture UDP datagrams from or to ``ports``; empty for chitchat's usual ports.

    ``any_port``: capture on all ports instead. ``tunnels``: also capture datagrams in tunnels, such as VXLAN.
    ``promiscuous``: also capture packets for other machines. ``command``: the command to name in advice about sudo.
    """
    try:
        return Interface(name, () if any_port else ports or UDP_PORTS, tunnels=tunnels, promiscuous=promiscuous)
    except CaptureError as error:
        raise CommandFailed(str(error)) from None
    except PermissionError:
        raise CommandFailed(f"capturing needs root or CAP_NET_RAW: {_remedy(name, command)}") from None


def listening(name: str, ports: Collection[int], *, any_port: bool = False) -> str:
    """Return the line to print when a capture on interface ``name`` begins: ``listening on eth0, UDP port 7280``."""
    where = "all interfaces" if name == ANY else name
    named = sorted(ports or UDP_PORTS)
    which = "all UDP ports" if any_port else f"UDP port{'s' * (len(named) > 1)} {', '.join(map(str, named))}"
    return f"listening on {where}, {which}"


def _remedy(interface: str, command: str) -> str:
    """Return advice for a user who may not capture on ``interface``, such as to run ``command`` with sudo."""
    tcpdump = shutil.which("tcpdump")
    if tcpdump and _may_capture(tcpdump):
        return f"tcpdump may, so run: tcpdump -i {interface} -w - udp | scapy-chitchat read -"
    if shutil.which("sudo"):
        return f"run it with sudo, as in: sudo {sys.argv[0]} {command} -i {interface}"
    python = os.path.realpath(sys.executable)
    return f"run it as root, or have root give this Python the right: setcap cap_net_raw=ep {python}"


def _may_capture(program: str) -> bool:
    """Return True if ``program`` has capabilities or is setuid, so that ordinary users can probably capture with it."""
    try:
        return "security.capability" in os.listxattr(program) or bool(os.stat(program).st_mode & 0o4000)
    except OSError:
        return False


# --- the rights of root ---

_IMPORTED_LATER = ("encodings.utf_16_be", "rich.console", "rich.table", "rich.text", "scapy_chitchat.records.errors")
"""Modules that are otherwise imported when they are first needed, from a folder that the new user may not read."""

_CAPSET_VERSION_3 = 0x20080522


def give_up(user: str) -> None:
    """Give up the rights of root: continue as ``user``; if empty, as the user who called sudo, or else ``nobody``."""
    _import_early()
    try:
        if os.geteuid() == 0:
            entry = _entry(user)
            if entry.pw_uid != 0:
                os.initgroups(entry.pw_name, entry.pw_gid)
                os.setresgid(entry.pw_gid, entry.pw_gid, entry.pw_gid)
                os.setresuid(entry.pw_uid, entry.pw_uid, entry.pw_uid)
        elif user and _entry(user).pw_uid != os.geteuid():
            raise CommandFailed("--user works for root only")
        _drop_capabilities()
    except OSError as error:
        why = f"cannot drop root privileges ({error.strerror})"
        raise CommandFailed(f"{why}: --user root keeps them, as in a container without CAP_SETUID") from None


def _import_early() -> None:
    for name in _IMPORTED_LATER:
        import_module(name)
    with suppress(ImportError):
        import_module("cramjam")
    from rich.cells import cell_len

    cell_len("\u65e5")  # with the first character that fills two cells, Rich imports its table of widths


def written_for(user: str, path: str, linktype: int) -> CaptureWriter | nullcontext[None]:
    """Create the capture file ``path`` for the user that ``give_up`` will change to. Call this before ``give_up``.

    If that user may not write in the folder, the file belongs to root. ``linktype``: the type of the frames, as a
    number. Return a context manager, which yields the writer of the file, or None if ``path`` is empty.
    """
    if not path:
        return nullcontext()
    if os.geteuid() != 0:
        return CaptureWriter(path, linktype)
    entry, group = _entry(user), os.getegid()
    try:
        os.setegid(entry.pw_gid)
        os.seteuid(entry.pw_uid)
        return CaptureWriter(path, linktype)
    except PermissionError:
        pass
    finally:
        os.seteuid(0)
        os.setegid(group)
    return CaptureWriter(path, linktype)


def _entry(user: str) -> pwd.struct_passwd:
    import pwd  # which not every system has

    sudo = os.environ.get("SUDO_UID", "")
    try:
        if not user and sudo.isdecimal():
            return pwd.getpwuid(int(sudo))
        return pwd.getpwnam(user or "nobody")
    except KeyError:
        raise CommandFailed(f"there is no user {user or sudo or 'nobody'}: name one with --user") from None


def _drop_capabilities() -> None:
    """Drop the capabilities that this process has, for example from ``setcap``. If it runs as root, it keeps them."""
    if sys.platform != "linux" or os.geteuid() == 0:
        return
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.capset(pack("=Ii", _CAPSET_VERSION_3, 0), bytes(24)):
        failed = ctypes.get_errno()
        raise OSError(failed, os.strerror(failed))
