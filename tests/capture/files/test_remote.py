# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures that lie elsewhere."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from scapy_chitchat import CaptureError, read_messages
from scapy_chitchat.capture.files.sources import expand
from tests.support import PCAPS
from tests.support.commands import run


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        """Nothing."""


@pytest.fixture
def base_url() -> Iterator[str]:
    """The captures of the repository, on this machine's own web."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietHandler, directory=PCAPS)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_read_prints_the_same_for_an_http_url_as_for_the_local_file(base_url: str) -> None:
    name = "v0-v1-mixed-fragmented.pcap.gz"
    there, here = run("read", "--json", f"{base_url}/{name}"), run("read", "--json", PCAPS / name)
    assert there == here
    assert here.stdout


def test_read_of_a_missing_http_url_exits_1_with_one_line(base_url: str) -> None:
    done = run("read", f"{base_url}/missing.pcap")
    assert done == (1, "", f"scapy-chitchat: {base_url}/missing.pcap: No such file\n")


def test_expand_ignores_links_in_an_index_page_that_are_not_files(
    base_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    links = ("?C=N;O=D", "#top", "/", "a.pcap", "b.pcap?raw=1", "mailto:root@localhost")
    page = "".join(f'<a href="{link}">link</a>' for link in links).encode()

    def index(handler: QuietHandler) -> None:
        handler.send_response(200)
        handler.end_headers()
        handler.wfile.write(page)

    monkeypatch.setattr(QuietHandler, "do_GET", index)
    assert expand([f"{base_url}/"]) == [f"{base_url}/a.pcap", f"{base_url}/b.pcap?raw=1"]


def test_expand_lists_remote_patterns_and_folders() -> None:
    names = sorted(path.name for path in PCAPS.glob("v1-*"))
    assert [each.rpartition("/")[2] for each in expand([f"file://{PCAPS}/v1-*"])] == names
    assert f"file://{PCAPS.as_posix()}/{names[0]}" in expand([f"file://{PCAPS}/"])
    with pytest.raises(CaptureError, match="no file matches"):
        expand([f"file://{PCAPS}/nothing*"])


def test_unknown_url_scheme_raises_capture_error() -> None:
    with pytest.raises(CaptureError, match="nowhere://a/b: "):
        list(read_messages("nowhere://a/b"))
