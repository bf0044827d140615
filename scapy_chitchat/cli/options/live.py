# SPDX-License-Identifier: GPL-2.0-or-later
"""The options that all commands with a live capture share, and the start of that capture."""

from __future__ import annotations

import re
import socket
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Annotated, ClassVar

from scapy_chitchat.capture import CaptureError
from scapy_chitchat.capture.sniffing.backends import WAYS, LiveSettings, interface_list
from scapy_chitchat.capture.sniffing.live import LiveSource
from scapy_chitchat.capture.sniffing.packet_socket import interface_names
from scapy_chitchat.cli.common import MAX_OPTION_VALUE, CommandFailed, WrongUsage, complain, convert_errors
from scapy_chitchat.cli.declarations import Option
from scapy_chitchat.cli.options.preloading import preload
from scapy_chitchat.cli.options.shared import ReadingOptions, Seconds, Write, check_choice
from scapy_chitchat.util import shell
from scapy_chitchat.util.output_files import is_stream
from scapy_chitchat.util.signals import set_deadline
from scapy_chitchat.wire.protocol import UDP_PORTS

_TCPDUMP_PANEL = "As in tcpdump"
_WHOLE_PACKET = 65535
_MAX_FILES = 500
"""The limit for -W. Files that only root may write are kept open, and a process can often have only 1,024 open."""
_EXPRESSION = re.compile(
    r"[(! ]*(udp|tcp|icmp6?|ip6?|ether|vlan|port(range)?|host|net|src|dst|not|less|greater|len|inbound|outbound)"
    r"([ (\[]|$)"
)
"""Matches the start of a tcpdump filter expression."""
_ONLY_PORTS = re.compile(r"(udp (and )?)?port \d+( or (udp )?(port )?\d+)*|udp and \(port \d+( or (port )?\d+)*\)")


def _filter_advice(expression: str, interfaces: Sequence[str], reads_pipe: str) -> str:
    """Tell the user what to do instead of passing a tcpdump filter: use equivalent options, or pipe from tcpdump."""
    if expression == "udp":
        return "use --any-port instead of this filter expression"
    if _ONLY_PORTS.fullmatch(expression):
        ports = " ".join(f"--port {port}" for port in re.findall(r"\d+", expression))
        return f"use {ports} instead of this filter expression; that also keeps the fragments of large messages"
    problem = "no option is equivalent to this filter expression"
    if "port" in expression:
        problem += " (--any-port captures all ports and, unlike a port filter, keeps IP fragments)"
    interface = shell.quote(interfaces[0] if len(interfaces) == 1 else "any")
    quoted = shell.quote(expression)
    if sys.platform == "win32":  # Windows has no tcpdump, and PowerShell corrupts binary data in pipes
        chosen = interface if len(interfaces) == 1 else "INTERFACE"
        return f"{problem}; capture with: dumpcap -i {chosen} -f {quoted} -w gossip.pcapng"
    return f"{problem}; use tcpdump: sudo tcpdump -i {interface} -U -w - {quoted} | scapy-chitchat {reads_pipe} -"


@dataclass(frozen=True)
class LiveOptions:
    """The options that say what to capture, for how long, and where to save it."""

    PANEL: ClassVar[str] = "Capture"
    interface: Annotated[
        Sequence[str],
        Option(
            "-i, --interface IFACE",
            "The interface to capture on, such as eth0, or 'any' for all of them. Can be repeated.",
            callback=lambda names: [*filter(None, names)],
            show_default=False,
        ),
    ] = ()
    list_interfaces: Annotated[bool, Option("-D, --list-interfaces", "List the interfaces and exit.")] = False
    write: Write = ""
    file_size: Annotated[
        float,
        Option(
            "-C, --file-size MB",
            "With -w: start a new file after this many million bytes.",
            min=0,
            max=MAX_OPTION_VALUE,
        ),
    ] = 0.0
    file_count: Annotated[
        int,
        Option(
            "-W, --file-count N",
            "With -C: rotate through N files, named FILE0, FILE1 and so on.",
            min=0,
            max=_MAX_FILES,
        ),
    ] = 0
    seconds: Seconds = 0
    any_port: Annotated[bool, Option("--any-port", "Find messages on all UDP ports.")] = False
    tunnels: Annotated[
        bool, Option("--tunnels", "Also find messages in tunnels: VXLAN, Geneve, GRE, IP in IP, MPLS and others.")
    ] = False
    user: Annotated[
        str,
        Option(
            "--user, -Z NAME",
            "When started as root, switch to this user or UID. The default is the user who ran sudo, or nobody.",
        ),
    ] = ""
    no_promiscuous_mode: Annotated[
        bool,
        Option(
            "-p, --no-promiscuous-mode",
            "Don't put the interface into promiscuous mode. A bridge or a mirror port needs that mode.",
        ),
    ] = False
    capture_with: Annotated[
        str,
        Option(
            "--capture-with WAY",
            f"How to capture: {', '.join(WAYS[1:])}, or auto for the first that works. socket is Linux only.",
            callback=partial(check_choice, WAYS),
            autocompletion=list(WAYS).copy,
        ),
    ] = "auto"
    numeric: Annotated[bool, Option("-n", "No effect: names are never looked up.", panel=_TCPDUMP_PANEL)] = False
    line_buffered: Annotated[
        bool, Option("-l", "No effect: lines are always printed immediately.", panel=_TCPDUMP_PANEL)
    ] = False
    packet_buffered: Annotated[
        bool, Option("-U", "No effect: packets are always saved immediately.", panel=_TCPDUMP_PANEL)
    ] = False
    snap_length: Annotated[
        int, Option("-s 0", "No effect: packets are always captured in full.", min=0, panel=_TCPDUMP_PANEL)
    ] = 0

    def __post_init__(self) -> None:
        if 0 < self.snap_length < _WHOLE_PACKET:
            raise WrongUsage(f"-s {self.snap_length} would truncate messages: leave it out, or use -s 0")
        size_without_file = self.file_size and not self.write
        count_without_size = self.file_count and not self.file_size
        if size_without_file or count_without_size:
            raise WrongUsage("-C needs -w, and -W needs -C, as in -w gossip.pcapng -C 100 -W 24")
        if self.file_size and is_stream(self.write):
            raise WrongUsage("-C can only rotate files, not a pipe or a device")

    def print_interfaces(self) -> None:
        """Print the available interfaces, for ``-D``."""
        with convert_errors(CaptureError, to=CommandFailed):
            print(interface_list(self.capture_with))

    def check_arguments(self, words: Sequence[str], *, takes_files: bool, reads_pipe: str = "read") -> None:
        """Check the positional arguments, ``words``, against ``-i``. Raises WrongUsage.

        A command that ``takes_files`` needs either files or interfaces, and any other needs interfaces. People often
        pass a tcpdump filter out of habit. If no option can replace it, we suggest piping tcpdump into the
        ``reads_pipe`` command.
        """
        text = " ".join(words)
        if (self.interface or not takes_files) and _EXPRESSION.match(text):
            raise WrongUsage(_filter_advice(text, self.interface, reads_pipe))
        if not takes_files and words:
            what = "leave this out" if self.interface else "specify an interface with -i"
            raise WrongUsage(f"{text}: {what}, or read files with 'scapy-chitchat read'")
        if not takes_files and not self.interface:
            known = interface_names() if hasattr(socket, "AF_PACKET") else "-D lists them"
            raise WrongUsage(f"specify an interface with -i: {known}")
        if takes_files and bool(words) == bool(self.interface):
            raise WrongUsage("specify either capture files or an interface with -i")
        if words and self.write:
            raise WrongUsage("-w saves a live capture, so it needs -i and cannot be used with files")

    def open(
        self, reading: ReadingOptions, say: Callable[[str], None] = complain, *, modules: Sequence[str] = ()
    ) -> LiveSource:
        """Start capturing on the ports in ``reading``, and drop privileges. ``say`` is called with status messages.

        ``modules``: the names of any modules that only this command will need later. They are imported first.
        """
        ports = reading.ports
        _ = reading.unwrapper  # import the user's module now, so that it can't fail after the -w file is replaced
        if self.any_port and ports:
            raise WrongUsage("choose one of --port and --any-port")
        captured_ports = ports or UDP_PORTS
        settings = LiveSettings(
            self.interface,
            () if self.any_port else captured_ports,
            self.tunnels,
            not self.no_promiscuous_mode,
            self.capture_with,
            self.user,
            self.seconds,
            self.write,
            round(self.file_size * 10**6),
            self.file_count,
        )
        preload(modules)
        set_deadline()
        with convert_errors(CaptureError, to=CommandFailed):
            return LiveSource(settings, say)
