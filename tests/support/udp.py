# SPDX-License-Identifier: GPL-2.0-or-later
"""A UDP socket for tests to send to, so that their datagrams can't reach anything else."""

import socket

from tests.support.peers import free_port
from tests.support.waiting import TIMEOUT


class UdpReceiver:
    """A socket on a free port that never answers. Most tests get one from the ``udp_receiver`` fixture."""

    def __init__(self, host: str = "127.0.0.1", port: int | None = None) -> None:
        is_ipv6 = ":" in host
        self.port = free_port(host) if port is None else port
        self.address = host, self.port
        self.endpoint = f"[{host}]:{self.port}" if is_ipv6 else f"{host}:{self.port}"
        """The address as you would write it on the command line."""
        self.socket = socket.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * 1024 * 1024)
        self.socket.bind(self.address)

    def send(self, *datagrams: bytes) -> None:
        """Send datagrams to this receiver from another socket, for example so that ``sniff`` has something to see."""
        with socket.socket(self.socket.family, socket.SOCK_DGRAM) as sender:
            for datagram in datagrams:
                sender.sendto(datagram, self.address)

    def receive(self) -> bytes:
        """Wait for the next datagram."""
        self.socket.settimeout(TIMEOUT)
        return self.socket.recv(65536)

    def received(self) -> list[bytes]:
        """Read and return datagrams until none has arrived for 0.2 seconds."""
        datagrams = []
        self.socket.settimeout(0.2)
        while True:
            try:
                datagrams.append(self.socket.recv(65536))
            except TimeoutError:
                return datagrams

    def __enter__(self) -> UdpReceiver:
        return self

    def __exit__(self, *exception: object) -> None:
        self.socket.close()
