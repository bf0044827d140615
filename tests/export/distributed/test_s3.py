# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``export`` with captures and tables in S3 buckets, using moto as a local S3 server."""

import re
import signal
import subprocess
import sys

import pytest

from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import output_of
from tests.support.distributed import EXPORT_COMMAND
from tests.support.exports import read_tables
from tests.support.rotated import split_capture
from tests.support.waiting import wait_until, wait_until_at_least

pytestmark = pytest.mark.long

# The same URLs as in the manual.
CAPTURES_URL = "s3://captures/monday/*.pcap.gz"
TABLES_URL = "s3://tables/monday"

EXPORT_TIMEOUT = 240


@pytest.fixture(scope="module")
def server_url(tmp_path_factory):
    pytest.importorskip("moto.server")
    log = tmp_path_factory.mktemp("moto") / "log"
    command = [sys.executable, "-m", "moto.server", "--host", "127.0.0.1", "--port", "0"]
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as server:
        try:
            yield wait_until(lambda: re.search(r"Running on (\S+:\d+)\s", log.read_text()), evidence=log.read_text)[1]
        finally:
            server.kill()


@pytest.fixture
def s3(server_url, monkeypatch):
    """A client for the server, which has two empty buckets. Processes that start afterwards use that server too."""
    s3fs = pytest.importorskip("s3fs")
    environment = {
        "AWS_ENDPOINT_URL": server_url,
        "FSSPEC_S3_ENDPOINT_URL": server_url,
        "AWS_ACCESS_KEY_ID": "dummy",
        "AWS_SECRET_ACCESS_KEY": "dummy",
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "no_proxy": "127.0.0.1",
    }
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    client = s3fs.S3FileSystem(endpoint_url=server_url, use_listings_cache=False, skip_instance_cache=True)
    for bucket in ("captures", "tables"):
        if client.exists(bucket):
            client.rm(bucket, recursive=True)
        client.mkdir(bucket)
    return client


@pytest.fixture(scope="module")
def rotated_files(tmp_path_factory):
    return split_capture(STORY_PCAP, tmp_path_factory.mktemp("rotated"), 8)


@pytest.fixture(scope="module")
def expected_tables(rotated_files, tmp_path_factory):
    folder = tmp_path_factory.mktemp("plain")
    output_of("export", "--jobs", 1, *rotated_files, "-o", folder)
    return read_tables(folder)


@pytest.fixture
def uploaded_captures(s3, rotated_files):
    for file in rotated_files:
        s3.put_file(str(file), f"captures/monday/{file.stem}.pcap.gz")


def run_export(*arguments, cwd=None):
    return subprocess.run([*EXPORT_COMMAND, *arguments], capture_output=True, text=True, cwd=cwd)


def wait_for_finished_parts(s3, count):
    wait_until_at_least(lambda: len(s3.glob(f"{TABLES_URL}/_parts/rows-*")), count, timeout=EXPORT_TIMEOUT)


def download_tables(s3, folder):
    for key in s3.find(TABLES_URL):
        path = folder / key.removeprefix("tables/monday/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(s3.cat_file(key))
    assert not (folder / "_parts").exists(), "a finished export should remove its progress files"
    return read_tables(folder)


def test_folder_placeholders_are_ignored_and_subfolders_are_skipped_with_a_note(s3):
    """When you create a folder in the S3 console, it stores an empty object under the folder's name."""
    s3.call_s3("put_object", Bucket="captures", Key="in/")
    s3.call_s3("put_object", Bucket="tables", Key="new/")
    s3.put_file(str(THREE_NODES_PCAP), "captures/in/a.pcap")
    s3.put_file(str(THREE_NODES_PCAP), "captures/in/old/a.pcap")
    result = run_export("s3://captures/in/", "-o", "s3://tables/new")
    assert result.returncode == 0
    (note,) = result.stderr.splitlines()
    assert "skipped s3://captures/in/old/" in note
    assert " 564 " in result.stdout  # the number of messages in one copy of the capture


def test_export_between_buckets_survives_a_killed_worker(s3, uploaded_captures, expected_tables, dask, tmp_path):
    command = [*EXPORT_COMMAND, "--scheduler", dask.address, CAPTURES_URL, "-o", TABLES_URL]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as export:
        wait_for_finished_parts(s3, 2)
        dask.workers[0].kill()
        assert export.poll() is None, "the worker should be killed in the middle of the export"
        _, stderr = export.communicate(timeout=EXPORT_TIMEOUT)
    assert (export.returncode, stderr) == (0, "")
    assert download_tables(s3, tmp_path / "download") == expected_tables


def test_export_to_a_bucket_resumes_after_ctrl_c(s3, uploaded_captures, expected_tables, tmp_path):
    command = [*EXPORT_COMMAND, CAPTURES_URL, "-o", TABLES_URL]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, cwd=tmp_path) as export:
        wait_for_finished_parts(s3, 1)
        export.send_signal(signal.SIGINT)
        _, stderr = export.communicate(timeout=EXPORT_TIMEOUT)
    assert "run the same command again" in stderr

    result = run_export(CAPTURES_URL, "-o", TABLES_URL, cwd=tmp_path)
    assert result.returncode == 0, result.stderr
    assert list(tmp_path.iterdir()) == [], "the URL should not be mistaken for a local path"
    assert download_tables(s3, tmp_path / "download") == expected_tables


def test_captures_in_a_bucket_can_be_exported_to_a_local_folder(uploaded_captures, expected_tables, tmp_path):
    result = run_export(CAPTURES_URL, "-o", tmp_path)
    assert result.returncode == 0, result.stderr
    assert read_tables(tmp_path) == expected_tables


@pytest.mark.parametrize("options", [[], ["--scheduler", "local", "--jobs", "1"]], ids=["plain", "with a scheduler"])
def test_missing_bucket_is_reported_with_its_url(s3, options):
    result = run_export(*options, THREE_NODES_PCAP, "-o", "s3://missing/monday")
    assert result.returncode == 1
    assert result.stderr.startswith("scapy-chitchat: s3://missing/monday")
    assert result.stderr.endswith("bucket does not exist\n")
