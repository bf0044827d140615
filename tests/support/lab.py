# SPDX-License-Identifier: GPL-2.0-or-later
"""A host with two network links, on which tests can capture. It lives in network namespaces, so it needs root.

    far namespace                   host namespace
    10.9.1.2, fd09:1::2  e1 ---- e1  10.9.1.1, fd09:1::1
    10.9.2.2, fd09:2::2  e2 ---- e2  10.9.2.1, fd09:2::1

The lab opens a socket at the destination of everything that it sends, so no packet bounces or goes astray.
"""

import os
import signal
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile

from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import Ether

from scapy_chitchat import read_messages
from tests.support.commands import COMMAND
from tests.support.namespaces import namespace
from tests.support.systems import unix_module
from tests.support.waiting import TIMEOUT, poll

FAR_E1_MAC, HOST_E1_MAC = "02:00:00:00:00:01", "02:00:00:00:00:02"
FAR_E2_MAC, HOST_E2_MAC = "02:00:00:00:00:03", "02:00:00:00:00:04"
ETHER_TO_HOST = Ether(src=FAR_E1_MAC, dst=HOST_E1_MAC)
IPV4_TO_HOST = IP(src="10.9.1.2", dst="10.9.1.1")
IPV6_TO_HOST = IPv6(src="fd09:1::2", dst="fd09:1::1")
"""Headers for ``Lab.send_frames``."""

_MARKER_PORT = 9999


@contextmanager
def _inside(command_prefix: Sequence[str]) -> Iterator[None]:
    """Move the calling thread into a namespace for the duration of the block."""
    with open("/proc/thread-self/ns/net") as original, open(f"/run/netns/{command_prefix[-1]}") as target:
        os.setns(target)
        try:
            yield
        finally:
            os.setns(original)


def socket_in_namespace(command_prefix: Sequence[str], *arguments: int) -> socket.socket:
    """Return a socket in another namespace. ``arguments`` are those of ``socket.socket``."""
    with _inside(command_prefix):
        return socket.socket(*arguments)


class RunningCommand:
    """A command that ``Lab.start`` has started."""

    def __init__(self, process: subprocess.Popen[bytes], output) -> None:
        self.process, self._output = process, output

    @property
    def output(self) -> str:
        """Standard output and standard error so far. For ``watch``, this is everything that it has drawn."""
        return os.pread(self._output.fileno(), 1 << 26, 0).decode(errors="replace")

    def wait_for_output(self, text: str) -> None:
        """Wait until the command has printed this. If it exits or times out first, fail with its output."""
        poll(lambda: text in self.output or self.process.poll() is not None)
        assert text in self.output, f"{text!r} is missing (exit code {self.process.poll()}):\n{self.output[-3000:]}"

    def stop(self, signal_number: signal.Signals = signal.SIGTERM) -> int:
        """Send a signal, and return the exit code. Fails if the command printed a traceback."""
        self.process.send_signal(signal_number)
        exit_code = self.process.wait(TIMEOUT)
        assert "Traceback" not in self.output, self.output[-3000:]
        return exit_code

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Keep the command stopped during the block, as Ctrl-Z would."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WNOWAIT)
        yield
        self.process.send_signal(signal.SIGCONT)


class Lab:
    """The two namespaces, and a folder for the saved capture. ``host`` and ``far`` are command prefixes."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self.host = stack.enter_context(namespace("host"))
        self.far = stack.enter_context(namespace("far"))
        self.folder = Path(stack.enter_context(TemporaryDirectory()))  # only root can enter pytest's folders
        self.folder.chmod(0o777)
        self.file = self.folder / "saved.pcapng"
        self._udp_sockets: dict[tuple[str, int], socket.socket] = {}
        self._raw_destinations: set[tuple[str, int]] = set()

        for name, host_mac, far_mac in (("e1", HOST_E1_MAC, FAR_E1_MAC), ("e2", HOST_E2_MAC, FAR_E2_MAC)):
            self.ip(f"link add {name} address {host_mac} type veth peer {name} address {far_mac} netns {self.far[-1]}")
        for command_prefix, end in ((self.host, 1), (self.far, 2)):
            commands = []
            for link in (1, 2):
                commands.append(f"addr add 10.9.{link}.{end}/24 dev e{link}")
                commands.append(f"addr add fd09:{link}::{end}/64 dev e{link} nodad")
                commands.append(f"link set e{link} up")
            self.ip("\n".join(commands), command_prefix)

    def ip(self, commands: str, command_prefix: Sequence[str] = ()) -> None:
        """Run ``ip`` commands, one per line, on the host or in another namespace."""
        name = (command_prefix or self.host)[-1]
        subprocess.run(["ip", "-n", name, "-batch", "-"], input=commands + "\n", text=True, check=True)

    @contextmanager
    def on_host(self) -> Iterator[None]:
        """Move the calling thread to the host, so that it can capture there without starting a process."""
        with _inside(self.host):
            yield

    # --- sending ---

    def udp_socket(self, command_prefix: Sequence[str], address: str, port: int) -> socket.socket:
        """Return the socket that is bound to this address, and open it if necessary."""
        if (address, port) not in self._udp_sockets:
            sock = self._open_socket(command_prefix, address, socket.SOCK_DGRAM)
            sock.bind((address, port))
            self._udp_sockets[address, port] = sock
        return self._udp_sockets[address, port]

    def _open_socket(self, command_prefix: Sequence[str], address: str, *arguments: int) -> socket.socket:
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        sock = self._stack.enter_context(socket_in_namespace(command_prefix, family, *arguments))
        sock.settimeout(TIMEOUT)
        return sock

    def send(self, *messages: bytes, link: int = 1, port: int = 7280, version: int = 4, outgoing: bool = False) -> None:
        """Send datagrams to the host, or from it if ``outgoing``, and wait for each one to arrive."""
        network = f"10.9.{link}." if version == 4 else f"fd09:{link}::"
        host = self.udp_socket(self.host, network + "1", port)
        far = self.udp_socket(self.far, network + "2", port)
        sender, receiver = (host, far) if outgoing else (far, host)
        for message in messages:
            sender.sendto(message, receiver.getsockname())
            while receiver.recv(65535) != message:  # datagrams from ``send_frames`` may be waiting
                pass

    def send_frames(self, *frames: object) -> None:
        """Send Ethernet frames, as bytes or Scapy packets, to the host's e1, and wait for them to arrive."""
        with socket_in_namespace(self.far, socket.AF_PACKET, socket.SOCK_RAW) as sender:
            for frame in map(bytes, frames):
                self._open_destination(Ether(frame))
                sender.sendto(frame, ("e1", 0))
        self.send(b"end of the frames", port=_MARKER_PORT)

    def _open_destination(self, frame: Ether) -> None:
        """Give the host the frame's destination address, and open sockets for its protocol and its port."""
        ip = next((layer for layer in frame.iterpayloads() if isinstance(layer, IP | IPv6)), None)
        if ip is None:
            return
        protocol = ip.proto if isinstance(ip, IP) else ip.nh or socket.IPPROTO_UDP  # 0 is just an extension header
        if (ip.dst, protocol) not in self._raw_destinations:
            self._raw_destinations.add((ip.dst, protocol))
            self.ip(f"addr replace {ip.dst} dev e1" + (" nodad" if isinstance(ip, IPv6) else ""))
            self._open_socket(self.host, ip.dst, socket.SOCK_RAW, protocol)
        if UDP in ip:
            self.udp_socket(self.host, ip.dst, ip[UDP].dport)

    # --- commands on the host ---

    def start(
        self, command: str, options: str, *, wrapper: Sequence[object] = (), wait: bool = True, **popen_options
    ) -> RunningCommand:
        """Start a live command that saves to ``file``, and wait until it is capturing.

        ``wrapper``: a program that runs the command, such as ``setpriv``.
        """
        output = self._stack.enter_context(TemporaryFile("a+b"))  # noqa: SIM115
        streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
        if command == "watch":  # it needs a terminal, but draws on standard error
            screen, terminal = unix_module("pty").openpty()
            self._stack.callback(os.close, screen)
            self._stack.callback(os.close, terminal)
            streams["stdin"] = streams["stdout"] = terminal
        arguments = [*command.split(), "-w", self.file, *options.split()]
        env = {**os.environ, "COLUMNS": "300", "LINES": "30", "SUDO_UID": "", **popen_options.pop("env", {})}
        process = subprocess.Popen([*self.host, *wrapper, *COMMAND, *arguments], env=env, **(streams | popen_options))
        self._stack.callback(process.wait)
        self._stack.callback(process.kill)
        running = RunningCommand(process, output)
        if wait:
            running.wait_for_output("? for help" if command == "watch" else "listening on")
        return running

    def processes(self) -> list[int]:
        """Return the IDs of the processes on the host."""
        return [int(pid) for pid in subprocess.check_output(["ip", "netns", "pids", self.host[-1]]).split()]

    def saved_cluster_ids(self, *files: object) -> list[str]:
        """Return the cluster_id of each message in ``files``, or by default in ``file``."""
        return [captured.message.cluster_id for captured in read_messages(files or [self.file])]

    def saved_fields(self, *names: str) -> list[list[str]]:
        """Return the values of these tshark fields for each frame in ``file``."""
        command = ["tshark", "-r", self.file, "-T", "fields", *(word for name in names for word in ("-e", name))]
        lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
        return [line.split("\t") for line in lines]
