# SPDX-License-Identifier: GPL-2.0-or-later
"""Serve the metrics over HTTP: /metrics, and a page at / that links to them.

Each request gets a thread, which waits for the message-reading thread to calculate the metrics, or gives up with a 503.
Binding the address and serving it are separate steps, because we drop root privileges in between.
"""

import gzip
import socket
import socketserver
import sys
from collections.abc import Callable
from concurrent.futures import Future
from http.server import BaseHTTPRequestHandler, HTTPServer
from ipaddress import ip_address
from queue import SimpleQueue
from threading import BoundedSemaphore, Thread
from typing import cast

from prometheus_client.exposition import gzip_accepted
from prometheus_client.metrics_core import Metric as Family

from scapy_chitchat import __version__
from scapy_chitchat.metrics.families import written
from scapy_chitchat.net.addresses import join_address

PATIENCE = 5.0
"""The timeout in seconds, both for reading a request and for the metrics to be ready."""

MAX_AT_ONCE = 16
"""The maximum number of open connections. Any more are closed immediately."""

PATH = "/metrics"
"""The path that Prometheus asks for by default."""

_FRONT_PAGE = f"""<!DOCTYPE html>
<html lang="en">
<head><title>scapy-chitchat</title></head>
<body>
<h1>scapy-chitchat {__version__}</h1>
<p>Metrics for the chitchat clusters seen by this exporter: <a href="{PATH}">{PATH}</a></p>
</body>
</html>
"""

_PLAIN = "text/plain; charset=utf-8"
_BLOCKED = b"no answer in time: the exporter is blocked, for example by a pipe that is not read\n"
_Request = socket.socket | tuple[bytes, socket.socket]


class Questions:
    """The queue of scrapes that are waiting for metrics. The thread that reads messages answers them."""

    def __init__(self) -> None:
        self._waiting: SimpleQueue[Future[list[Family]]] = SimpleQueue()

    def ask(self) -> list[Family]:
        """Wait for the metrics from the thread that reads messages. Raises TimeoutError after PATIENCE."""
        answer: Future[list[Family]] = Future()
        self._waiting.put(answer)
        return answer.result(PATIENCE)

    def answer(self, prepare: Callable[[], list[Family]]) -> None:
        """Answer all waiting scrapes with the metrics that ``prepare`` returns. Call this between two messages."""
        if not self._waiting.empty():
            metrics = prepare()
            while not self._waiting.empty():
                self._waiting.get_nowait().set_result(metrics)


class _Handler(BaseHTTPRequestHandler):
    timeout = PATIENCE
    server_version = "scapy-chitchat"
    sys_version = ""

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        if path == "/":
            self._send(200, "text/html; charset=utf-8", _FRONT_PAGE.encode())
        elif path != PATH:
            self._send(404, _PLAIN, f"the metrics are at {PATH}\n".encode())
        else:
            try:
                families = cast(Server, self.server).questions.ask()
            except TimeoutError:
                self._send(503, _PLAIN, _BLOCKED)
            else:
                self._send(200, *written(families, self.headers.get("Accept", "")))

    do_HEAD = do_GET  # noqa: N815

    def _send(self, status: int, content: str, body: bytes) -> None:
        self.send_response(status)
        if gzip_accepted(self.headers.get("Accept-Encoding", "")):
            body = gzip.compress(body, compresslevel=1)
            self.send_header("Content-Encoding", "gzip")
        self.send_header("Content-Type", content)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("X-Content-Type-Options", "nosniff")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        """Do nothing. The base class would print a line for each request."""


class Server(socketserver.ThreadingMixIn, HTTPServer):
    """Serves the metrics over HTTP at one address. Creating it raises OSError if the address cannot be bound."""

    daemon_threads = True
    block_on_close = False

    def __init__(self, host: str, port: int) -> None:
        self.questions = Questions()
        self._free = BoundedSemaphore(MAX_AT_ONCE)
        family, *_, address = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)[0]
        self.address_family = family
        super().__init__((str(address[0]), port), _Handler)

    def server_bind(self) -> None:
        """Bind the address. Unlike HTTPServer, do not look up the name of this machine, because that can take long."""
        socketserver.TCPServer.server_bind(self)
        self.server_name, self.server_port = self.server_address[:2]  # type: ignore[assignment]

    @property
    def is_loopback(self) -> bool:
        """Return True if only this machine can read the metrics."""
        return ip_address(str(self.server_address[0]).partition("%")[0]).is_loopback

    @property
    def url(self) -> str:
        """Return the URL of the metrics."""
        return f"http://{join_address(str(self.server_address[0]), self.server_port)}{PATH}"

    def start(self) -> None:
        """Start a thread that accepts requests."""
        Thread(target=self.serve_forever, name="metrics", daemon=True).start()

    def process_request(self, request: _Request, client_address: object) -> None:
        """Serve a connection, or close it if too many are open."""
        if self._free.acquire(blocking=False):
            super().process_request(request, client_address)
        else:
            self.shutdown_request(request)

    def process_request_thread(self, request: _Request, client_address: object) -> None:
        """Serve a connection in its own thread, and then free its slot."""
        try:
            super().process_request_thread(request, client_address)
        finally:
            self._free.release()

    def handle_error(self, request: object, client_address: object) -> None:
        """Print the traceback of an error in this program. Errors of the connection are ignored."""
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, client_address)  # type: ignore[arg-type]
