# SPDX-License-Identifier: GPL-2.0-or-later
"""``export`` from and to a real S3 server on loopback."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
from contextlib import suppress

import pytest

from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.distributed import EXPORT_COMMAND
from tests.support.exports import read_tables
from tests.support.rotated import split_capture
from tests.support.waiting import wait_until, wait_until_at_least

pytestmark = pytest.mark.long
CAPTURES, TABLES = "s3://captures/monday/*.pcap.gz", "s3://tables/monday"


@pytest.fixture
def s3(monkeypatch):
    """A server with the buckets of the manual. Commands and workers that start afterwards use it."""
    s3fs = pytest.importorskip("s3fs")
    pytest.importorskip("moto.server")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    url = f"http://127.0.0.1:{port}"
    variables = dict.fromkeys(("AWS_ENDPOINT_URL", "FSSPEC_S3_ENDPOINT_URL"), url)
    variables |= dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "dummy")
    variables |= {"AWS_DEFAULT_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true", "no_proxy": "127.0.0.1"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)

    def listens():
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            return True

    command = [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            wait_until(listens)
            files = s3fs.S3FileSystem(endpoint_url=url, use_listings_cache=False, skip_instance_cache=True)
            files.mkdir("captures")
            files.mkdir("tables")
            yield files
        finally:
            server.kill()


@pytest.fixture
def expected(s3, tmp_path):
    """The rows of a local export of the captures in the bucket."""
    files = split_capture(STORY_PCAP, tmp_path / "ring", 8)
    for file in files:
        s3.put_file(str(file), f"captures/monday/{file.stem}.pcap.gz")
    subprocess.run([*EXPORT_COMMAND, *files, "-o", tmp_path / "plain"], check=True, capture_output=True)
    return read_tables(tmp_path / "plain")


def in_bucket(s3, folder):
    for path in s3.find("tables/monday"):
        (target := folder / path.removeprefix("tables/monday/")).parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(s3.cat_file(path))
    assert not (folder / "_parts").exists()
    return read_tables(folder)


def test_folder_placeholder_objects_and_subfolders_are_ignored(s3):
    """S3's console makes an empty object with the folder's name."""
    for bucket, key in (("captures", "in/"), ("tables", "new/")):
        s3.call_s3("put_object", Bucket=bucket, Key=key)
    for key in ("in/a.pcap", "in/old/a.pcap"):
        s3.put_file(str(THREE_NODES_PCAP), f"captures/{key}")
    done = subprocess.run(
        [*EXPORT_COMMAND, "s3://captures/in/", "-o", "s3://tables/new"], capture_output=True, text=True
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert " 564 " in done.stdout


def parts_done(s3):
    return len(s3.glob("tables/monday/_parts/rows-*"))


def test_export_between_buckets_survives_a_killed_worker(s3, expected, dask, tmp_path):
    command = [*EXPORT_COMMAND, "--scheduler", dask.address, CAPTURES, "-o", TABLES]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as export:
        wait_until_at_least(lambda: parts_done(s3), 2, timeout=200)
        dask.workers[0].kill()
        assert export.poll() is None
        _, told = export.communicate(timeout=240)
    assert (export.returncode, told) == (0, b"")
    assert in_bucket(s3, tmp_path / "got") == expected


def test_export_to_a_bucket_resumes_after_ctrl_c(s3, expected, tmp_path):
    command = [*EXPORT_COMMAND, CAPTURES, "-o", TABLES]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, cwd=tmp_path) as export:
        wait_until_at_least(lambda: parts_done(s3), 1, timeout=200)
        export.send_signal(signal.SIGINT)
        assert "run the same command again" in export.communicate(timeout=240)[1]
    subprocess.run(command, check=True, capture_output=True, cwd=tmp_path)
    assert in_bucket(s3, tmp_path / "got") == expected
    assert not (tmp_path / "s3:").exists()
    subprocess.run([*EXPORT_COMMAND, CAPTURES, "-o", tmp_path / "local"], check=True, capture_output=True)
    assert read_tables(tmp_path / "local") == expected


@pytest.mark.parametrize("options", [[], ["--scheduler", "local", "--jobs", "1"]])
def test_missing_bucket_is_reported_with_its_url(s3, options):
    command = [*EXPORT_COMMAND, *options, THREE_NODES_PCAP, "-o", "s3://missing/monday"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.startswith("scapy-chitchat: s3://missing/monday")
    assert done.stderr.endswith("bucket does not exist\n")
