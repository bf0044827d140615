# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading and listing captures by URL. A local HTTP server and fsspec's memory:// stand in for remote storage."""

import errno
import random
import sys
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

pytest.importorskip("fsspec")

from fsspec.implementations.memory import MemoryFileSystem

from scapy_chitchat import CaptureError, read_messages
from scapy_chitchat.capture import CaptureFile, expand
from scapy_chitchat.capture.files.remote import cause_of, remote_entries, storage_and_path
from tests.support.capture_files import write_datagrams
from tests.support.commands import run
from tests.support.packets import SYN


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        """Keep the server's log out of the standard error that the tests check."""


@pytest.fixture
def base_url(tmp_path):
    """The URL of an HTTP server that serves ``tmp_path``."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def store(monkeypatch):
    """A function that creates empty files under memory://, for the length of one test."""
    monkeypatch.setattr(MemoryFileSystem, "store", {})

    def store(*paths):
        for path in paths:
            MemoryFileSystem().touch(path)

    return store


def expand_in_memory(pattern):
    return [url.removeprefix("memory://") for url in expand([f"memory://{pattern}"])]


def test_read_prints_the_same_for_an_http_url_as_for_the_local_file(base_url, tmp_path):
    path = write_datagrams(tmp_path / "a.pcap", [SYN] * 3)
    local = run("read", "--json", path)
    assert len(local.stdout.splitlines()) == 3
    assert run("read", "--json", f"{base_url}/a.pcap") == local


def test_read_of_a_missing_http_url_exits_1_with_one_line(base_url):
    result = run("read", f"{base_url}/missing.pcap")
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr == f"scapy-chitchat: {base_url}/missing.pcap: No such file\n"


def test_expand_ignores_links_in_an_index_page_that_are_not_files(base_url, tmp_path):
    links = ["?C=N;O=D", "#top", "/", "a.pcap", "b.pcap?raw=1", "mailto:root@localhost"]
    (tmp_path / "index.html").write_text("".join(f'<a href="{link}">link</a>' for link in links))
    assert expand([f"{base_url}/"]) == [f"{base_url}/a.pcap", f"{base_url}/b.pcap?raw=1"]


@pytest.mark.parametrize("pattern", ["/ring/", "/ring/*"])
def test_expand_lists_remote_files_but_not_subfolders_or_hidden_files(store, pattern):
    store("/ring/b.pcap", "/ring/a.pcap", "/ring/.c.pcap", "/ring/old/d.pcap")
    assert expand_in_memory(pattern) == ["/ring/a.pcap", "/ring/b.pcap"]


def test_expand_matches_wildcards_in_remote_folder_names(store):
    store("/host1/a.pcap", "/host2/a.pcap", "/host3/a.pcap")
    assert expand_in_memory("/host[12]/*.pcap") == ["/host1/a.pcap", "/host2/a.pcap"]


@pytest.mark.parametrize(("folder", "pattern"), [("/run[1]", "/run[1]/*.pcap"), ("/run*", "/run*/")])
def test_expand_takes_the_name_of_an_existing_remote_folder_literally(store, folder, pattern):
    store(f"{folder}/a.pcap", "/run1/b.pcap")
    assert expand_in_memory(pattern) == [f"{folder}/a.pcap"]


def test_expand_raises_if_a_remote_pattern_matches_nothing(store):
    store("/ring/a.pcap")
    with pytest.raises(CaptureError, match="no file matches"):
        expand_in_memory("/ring/b*")


def test_expand_raises_if_a_remote_folder_is_missing(store):
    with pytest.raises(CaptureError, match="memory:///ring/: No such file"):
        expand_in_memory("/ring/")


def test_remote_entries_treats_s3_marker_objects_as_folders(monkeypatch):
    """S3 has no real folders. Its console represents one by an empty object whose name ends in a slash."""
    objects = [{"name": name, "type": "file"} for name in ("/ring/", "/ring/a.pcap", "/ring/old/")]
    monkeypatch.setattr(MemoryFileSystem, "ls", lambda *_, **__: objects)
    assert remote_entries("memory:///ring/") == ["memory:///ring/a.pcap", "memory:///ring/old/"]


def test_unknown_url_scheme_raises_capture_error():
    with pytest.raises(CaptureError, match=r"^nowhere://a/b: "):
        list(read_messages("nowhere://a/b"))


def test_url_without_the_fsspec_package_says_what_to_install(monkeypatch):
    monkeypatch.setitem(sys.modules, "fsspec.core", None)
    with pytest.raises(CaptureError, match=r"needs fsspec: .*pip install"):
        CaptureFile("memory:///a.pcap")


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        pytest.param(OSError(errno.EACCES, "Access denied"), "Access denied", id="strerror"),
        pytest.param(ValueError("no\n  credentials"), "no credentials", id="several lines"),
        pytest.param(TimeoutError(), "TimeoutError", id="no message"),
    ],
)
def test_cause_of_describes_any_storage_error_in_one_line(error, cause):
    assert cause_of(error) == cause


def test_remote_folder_includes_an_lz4_capture_whose_first_compressed_block_is_large(base_url, tmp_path):
    lz4 = pytest.importorskip("lz4.frame")
    noise = [random.Random(seed).randbytes(50_000) + bytes(5000) for seed in range(40)]
    path = write_datagrams(tmp_path / "gossip.1.lz4", [SYN, *noise])
    path.write_bytes(lz4.compress(path.read_bytes(), block_size=lz4.BLOCKSIZE_MAX4MB))
    assert expand([f"{base_url}/"]) == [f"{base_url}/gossip.1.lz4"]


@pytest.mark.parametrize("folder", ["http://127.0.0.1", "https://127.0.0.1", "memory://captures"])
def test_two_colons_in_a_url_stay_part_of_the_file_name(folder):
    _, path = storage_and_path(f"{folder}/gossip-fd00::2.pcap")
    assert path.endswith("/gossip-fd00::2.pcap")
