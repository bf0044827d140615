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


class _Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        """Nothing."""


@pytest.fixture
def served() -> Iterator[str]:
    """The captures of the repository, on this machine's own web."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Quiet, directory=PCAPS)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_a_capture_on_the_web_is_read_as_one_here(served: str) -> None:
    name = "v0-v1-mixed-fragmented.pcap.gz"
    there, here = run("read", "--json", f"{served}/{name}"), run("read", "--json", PCAPS / name)
    assert there == here
    assert here.stdout


def test_one_that_is_not_there_is_told_in_a_line(served: str) -> None:
    done = run("read", f"{served}/missing.pcap")
    assert done == (1, "", f"scapy-chitchat: {served}/missing.pcap: No such file\n")


def test_only_links_to_files_count_in_a_folder_on_the_web(served: str, monkeypatch: pytest.MonkeyPatch) -> None:
    links = ("?C=N;O=D", "#top", "/", "a.pcap", "b.pcap?raw=1", "mailto:root@localhost")
    page = "".join(f'<a href="{link}">link</a>' for link in links).encode()

    def index(handler: _Quiet) -> None:
        handler.send_response(200)
        handler.end_headers()
        handler.wfile.write(page)

    monkeypatch.setattr(_Quiet, "do_GET", index)
    assert expand([f"{served}/"]) == [f"{served}/a.pcap", f"{served}/b.pcap?raw=1"]


def test_patterns_and_folders_elsewhere() -> None:
    names = sorted(path.name for path in PCAPS.glob("v1-*"))
    assert [each.rpartition("/")[2] for each in expand([f"file://{PCAPS}/v1-*"])] == names
    assert f"file://{PCAPS.as_posix()}/{names[0]}" in expand([f"file://{PCAPS}/"])
    with pytest.raises(CaptureError, match="no file matches"):
        expand([f"file://{PCAPS}/nothing*"])


def test_a_storage_that_nobody_knows() -> None:
    with pytest.raises(CaptureError, match="nowhere://a/b: "):
        list(read_messages("nowhere://a/b"))
