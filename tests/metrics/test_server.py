# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the HTTP server that Prometheus scrapes."""

import gzip
import http.client
import socket
import struct
import threading
from contextlib import ExitStack, closing
from typing import NamedTuple
from unittest.mock import Mock

import pytest
from prometheus_client.parser import text_string_to_metric_families

from scapy_chitchat.capture import Counters
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.server import MAX_AT_ONCE, Server
from scapy_chitchat.metrics.tally import Tally
from tests.support.waiting import TIMEOUT


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes


@pytest.fixture
def server():
    """A running server. It can't answer scrapes without ``compute_metrics``."""
    with Server("127.0.0.1", 0) as server:
        server.start()
        yield server
        server.shutdown()


@pytest.fixture
def compute_metrics(server):
    """Stands in for the thread that reads messages, which also answers scrapes. The mock counts the computations."""
    compute = Mock(side_effect=lambda: families(Tally(), Counters(), dropped=0, now=0))
    stop = threading.Event()

    def answer_scrapes():
        while not stop.wait(0.01):
            server.questions.answer(compute)

    thread = threading.Thread(target=answer_scrapes)
    thread.start()
    yield compute
    stop.set()
    thread.join()


def fetch(server, path="/metrics", method="GET", headers=None):
    with closing(http.client.HTTPConnection("127.0.0.1", server.server_port, timeout=TIMEOUT)) as connection:
        connection.request(method, path, headers=headers or {})
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())


def connect(server):
    return socket.create_connection(("127.0.0.1", server.server_port), TIMEOUT)


# --- requests ---


@pytest.mark.parametrize("path", ["/metrics", "/metrics?x=1"])
def test_get_metrics_returns_the_prometheus_text_format(server, compute_metrics, path):
    response = fetch(server, path)
    assert response.status == 200
    assert response.headers.get_content_type() == "text/plain"
    assert "chitchat_clusters" in [family.name for family in text_string_to_metric_families(response.body.decode())]


def test_unknown_path_gets_404_with_a_pointer_to_the_metrics(server):
    response = fetch(server, "/other")
    assert response.status == 404
    assert response.headers["Content-Type"] == "text/plain; charset=utf-8"
    assert response.body == b"the metrics are at /metrics\n"


def test_post_gets_501(server):
    assert fetch(server, method="POST").status == 501


def test_root_page_links_to_the_metrics(server):
    response = fetch(server, "/")
    assert response.status == 200
    assert response.headers["Content-Type"] == "text/html; charset=utf-8"
    assert b'<a href="/metrics">' in response.body


def test_head_returns_the_content_length_without_a_body(server, compute_metrics):
    with connect(server) as client:  # http.client would ignore a body
        client.sendall(b"HEAD /metrics HTTP/1.0\r\n\r\n")
        headers, _, body = client.makefile("rb").read().partition(b"\r\n\r\n")
    assert headers.startswith(b"HTTP/1.0 200 ")
    assert f"Content-Length: {len(fetch(server).body)}".encode() in headers.splitlines()
    assert body == b""


def test_response_is_gzipped_if_the_client_accepts_it(server, compute_metrics):
    response = fetch(server, headers={"Accept-Encoding": "deflate, gzip;q=0.5"})
    assert response.headers["Content-Encoding"] == "gzip"
    assert b"chitchat_clusters 0.0" in gzip.decompress(response.body)


def test_response_is_not_compressed_if_the_client_does_not_accept_gzip(server, compute_metrics):
    response = fetch(server, headers={"Accept-Encoding": "br"})
    assert response.headers["Content-Encoding"] is None
    assert b"chitchat_clusters 0.0" in response.body


# --- load ---


def test_metrics_are_only_computed_when_scraped(server, compute_metrics):
    fetch(server)
    server.questions.answer(compute_metrics)
    assert compute_metrics.call_count == 1


def test_scrape_gets_503_if_the_metrics_are_not_ready_in_time(server, monkeypatch):
    monkeypatch.setattr("scapy_chitchat.metrics.server.PATIENCE", 0.05)
    response = fetch(server)
    assert response.status == 503
    (explanation,) = response.body.splitlines()
    assert b"blocked" in explanation


def test_sequential_scrapes_are_not_limited_by_max_at_once(server, compute_metrics):
    assert {fetch(server).status for _ in range(MAX_AT_ONCE + 4)} == {200}


@pytest.mark.long
def test_connections_beyond_max_at_once_are_closed(server):
    with ExitStack() as idle_connections:
        for _ in range(MAX_AT_ONCE):
            idle_connections.enter_context(connect(server))
        with connect(server) as one_too_many:
            assert one_too_many.recv(1) == b""


# --- errors ---


def test_client_that_resets_its_connection_is_not_logged(server, compute_metrics, capfd):
    with connect(server) as client:
        client.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
        reset_on_close = struct.pack("ii", 1, 0)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, reset_on_close)
    assert fetch(server).status == 200
    assert capfd.readouterr() == ("", "")


def test_handle_error_prints_bugs_but_not_connection_resets(capsys):
    with Server("127.0.0.1", 0) as server:
        for error in (ConnectionResetError("client left"), ValueError("a bug")):
            try:
                raise error
            except OSError, ValueError:
                server.handle_error(None, ("127.0.0.1", 1))
    stderr = capsys.readouterr().err
    assert "ValueError: a bug" in stderr
    assert "client left" not in stderr


# --- addresses ---


@pytest.mark.parametrize(("host", "is_loopback"), [("127.0.0.1", True), ("localhost", True), ("0.0.0.0", False)])
def test_is_loopback_reflects_the_listening_address(host, is_loopback):
    with Server(host, 0) as server:
        assert server.is_loopback is is_loopback
        assert server.url.endswith(f":{server.server_port}/metrics")


def test_url_puts_an_ipv6_address_in_brackets():
    with Server("::1", 0) as server:
        assert server.url == f"http://[::1]:{server.server_port}/metrics"
