# SPDX-License-Identifier: GPL-2.0-or-later
"""A UDP relay that behaves like a container's published port: datagrams only stay in order for each client socket."""

import queue
import random
import select
import socket
import threading
import time
from contextlib import AbstractContextManager
from typing import NamedTuple

_POLL_SECONDS = 0.05


class Relayed(NamedTuple):
    client: tuple[str, int]
    is_request: bool
    data: bytes
    is_lost: bool


class Relay(AbstractContextManager):
    """Forwards between ``address`` and a node. Each client has a thread per direction, with its own random delays.

    ``max_delay``: in seconds, for each datagram. ``loss``: the share of datagrams to drop, which you can change later.
    ``repeats``: the share of answers to deliver twice. ``keeps_order``: False to let a datagram overtake another one
    from the same socket.
    """

    def __init__(
        self,
        node: tuple[str, int],
        *,
        seed: int,
        max_delay: float = 0.0,
        loss: float = 0.0,
        repeats: float = 0.0,
        keeps_order: bool = True,
    ) -> None:
        self._repeats, self._keeps_order = repeats, keeps_order
        self.loss = loss
        self.log: list[Relayed] = []
        self._node, self._max_delay = node, max_delay
        self._seeds = random.Random(seed)
        self._is_closed = False
        self._sockets: list[socket.socket] = []
        self._threads: list[threading.Thread] = []
        self._front = self._bound_socket()
        self.address = "{}:{}".format(*self._front.getsockname())
        self._start(self._accept)

    def __exit__(self, *_: object) -> None:
        self._is_closed = True
        for thread in self._threads:
            thread.join()
        for opened in self._sockets:
            opened.close()

    def _bound_socket(self) -> socket.socket:
        opened = socket.socket(type=socket.SOCK_DGRAM)
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
        opened.bind(("127.0.0.1", 0))
        self._sockets.append(opened)
        return opened

    def _start(self, function, *arguments) -> None:
        thread = threading.Thread(target=function, args=arguments, daemon=True)
        thread.start()
        self._threads.append(thread)

    def _received(self, opened: socket.socket):
        while not self._is_closed:
            if select.select([opened], [], [], _POLL_SECONDS)[0]:
                yield opened.recvfrom(65535)

    def _accept(self) -> None:
        queues: dict[tuple[str, int], queue.Queue] = {}
        for data, client in self._received(self._front):
            if client not in queues:
                queues[client], back = queue.Queue(), self._bound_socket()
                requests = iter(queues[client].get, None)
                answers = (answer for answer, _ in self._received(back))
                self._start(self._forward, client, True, requests, back, self._node, self._seeds.random())
                self._start(self._forward, client, False, answers, self._front, client, self._seeds.random())
            queues[client].put(data)
        for waiting in queues.values():
            waiting.put(None)

    def _forward(self, client, is_request, datagrams, opened, destination, seed) -> None:
        rng = random.Random(seed)
        for data in datagrams:
            delay = self._max_delay * rng.random() ** 3  # mostly short, so that the long ones get overtaken
            if self._keeps_order:
                time.sleep(delay)
            is_lost = rng.random() < self.loss
            self.log.append(Relayed(client, is_request, data, is_lost))
            if is_lost:
                continue
            if self._keeps_order:
                opened.sendto(data, destination)
            else:
                self._start(self._send_later, delay, opened, data, destination)
            if self._repeats and not is_request and rng.random() < self._repeats:
                opened.sendto(data, destination)

    def _send_later(self, delay, opened, data, destination) -> None:
        time.sleep(delay)
        opened.sendto(data, destination)
