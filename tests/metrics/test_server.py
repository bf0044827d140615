# SPDX-License-Identifier: GPL-2.0-or-later
"""The metrics over HTTP."""

from __future__ import annotations

import gzip
import http.client
import socket
import threading
from collections.abc import Iterator
from contextlib import closing

import pytest
from prometheus_client.metrics_core import Metric as Family
from prometheus_client.parser import text_string_to_metric_families

from scapy_chitchat.capture import Counters
from scapy_chitchat.metrics import server as module
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.server import Server
from scapy_chitchat.metrics.tally import Tally
from tests.support.waiting import TIMEOUT


@pytest.fixture
def server() -> Iterator[Server]:
    with Server("127.0.0.1", 0) as made:
        made.start()
        yield made
        made.shutdown()


def get(server: Server, path: str = "/metrics", method: str = "GET") -> tuple[int, str, str]:
    """Status, content type and text of an answer."""
    with closing(http.client.HTTPConnection("127.0.0.1", server.server_port, timeout=TIMEOUT)) as connection:
        connection.request(method, path)
        answer = connection.getresponse()
        return answer.status, answer.headers["Content-Type"], answer.read().decode()


class Answering(threading.Thread):
    """What the reader of messages does: it answers when it comes to it."""

    def __init__(self, server: Server) -> None:
        super().__init__()
        self.server = server
        self.done = threading.Event()
        self.made = 0

    def run(self) -> None:
        while not self.done.wait(0.01):
            self.server.questions.answer(self._make)

    def _make(self) -> list[Family]:
        self.made += 1
        return families(Tally(), Counters(), 0, 0)

    def __enter__(self) -> Answering:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.done.set()
        self.join()


def test_metrics_are_only_served_by_get_on_the_metrics_path(server: Server) -> None:
    with Answering(server):
        status, content, text = get(server)
        assert (status, content.partition(";")[0]) == (200, "text/plain")
        assert any(each.name == "chitchat_clusters" for each in text_string_to_metric_families(text))
        assert get(server, "/metrics?x=1")[0] == 200
        assert get(server, "/other") == (404, "text/plain; charset=utf-8", "the metrics are at /metrics\n")
        assert get(server, method="POST")[0] == 501


def test_root_page_links_to_the_metrics(server: Server) -> None:
    status, content, text = get(server, "/")
    assert (status, content) == (200, "text/html; charset=utf-8")
    assert '<a href="/metrics">' in text


def test_head_returns_the_content_length_without_a_body(server: Server) -> None:
    with Answering(server), socket.create_connection(("127.0.0.1", server.server_port), TIMEOUT) as asking:
        asking.sendall(b"HEAD /metrics HTTP/1.0\r\n\r\n")
        answer = asking.makefile("rb").read()
        assert answer.startswith(b"HTTP/1.0 200 ")
        assert answer.endswith(b"\r\n\r\n"), "no body"
        assert f"Content-Length: {len(get(server)[2].encode())}\r\n".encode() in answer


@pytest.mark.parametrize(("accepted", "packed"), [("deflate, gzip;q=0.5", True), ("br", False)])
def test_response_is_gzipped_only_if_the_client_accepts_it(server: Server, accepted: str, packed: bool) -> None:
    with Answering(server), closing(http.client.HTTPConnection("127.0.0.1", server.server_port)) as connection:
        connection.request("GET", "/metrics", headers={"Accept-Encoding": accepted})
        answer = connection.getresponse()
        body = answer.read()
    assert (answer.headers["Content-Encoding"] == "gzip") == packed
    assert b"chitchat_clusters 0.0" in (gzip.decompress(body) if packed else body)


def test_sequential_scrapes_are_not_limited_by_max_at_once(server: Server) -> None:
    with Answering(server):
        assert {get(server)[0] for _ in range(module.MAX_AT_ONCE + 4)} == {200}


def test_metrics_are_only_computed_when_scraped(server: Server) -> None:
    with Answering(server) as reader:
        get(server)
        made = reader.made
    server.questions.answer(reader._make)
    assert reader.made == made == 1


def test_scrape_gets_503_if_the_metrics_are_not_ready_in_time(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PATIENCE", 0.05)
    status, _, text = get(server)
    assert status == 503
    assert text.count("\n") == 1


@pytest.mark.long
def test_connections_beyond_max_at_once_are_closed(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    address = ("127.0.0.1", server.server_port)
    idle = [socket.create_connection(address) for _ in range(module.MAX_AT_ONCE)]
    try:
        with socket.create_connection(address, timeout=TIMEOUT) as further:
            assert further.recv(1) == b"", "closed without a word"
    finally:
        for each in idle:
            each.close()


def test_client_that_resets_its_connection_is_not_logged(server: Server, capfd: pytest.CaptureFixture[str]) -> None:
    with socket.create_connection(("127.0.0.1", server.server_port)) as asking:
        asking.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
        asking.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\x01\x00\x00\x00\x00\x00\x00\x00")
    with Answering(server):
        assert get(server)[0] == 200
    assert capfd.readouterr() == ("", "")


@pytest.mark.parametrize(("host", "loopback"), [("127.0.0.1", True), ("localhost", True), ("0.0.0.0", False)])
def test_is_loopback_reflects_the_listening_address(host: str, loopback: bool) -> None:
    with Server(host, 0) as made:
        assert made.is_loopback is loopback
        assert made.url.endswith(f":{made.server_port}/metrics")


def test_url_puts_an_ipv6_address_in_brackets() -> None:
    with Server("::1", 0) as made:
        assert made.url.startswith("http://[::1]:")


def test_handle_error_prints_bugs_but_not_connection_resets(capsys: pytest.CaptureFixture[str]) -> None:
    with Server("127.0.0.1", 0) as server:
        for error in (ConnectionResetError("gone"), ValueError("a mistake")):
            try:
                raise error
            except (OSError, ValueError):
                server.handle_error(None, ("127.0.0.1", 1))
    shown = capsys.readouterr().err
    assert "ValueError: a mistake" in shown
    assert "gone" not in shown
