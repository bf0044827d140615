# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the ``report`` command handles errors and Ctrl-C. test_page.py tests the page that it writes."""

import re
import sys

import pytest

from scapy_chitchat.util.shell import install_command
from tests.support import PCAPS, ROOT
from tests.support.capture_files import pcap_header
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import output_of, run
from tests.support.processes import run_and_interrupt, run_python
from tests.support.systems import needs_linux


def test_empty_capture_exits_1_without_writing_a_page(tmp_path):
    (tmp_path / "empty.pcap").write_bytes(pcap_header())
    result = run("report", tmp_path / "empty.pcap", "-o", tmp_path / "report.html")
    assert result.returncode == 1
    (error,) = result.stderr.splitlines()
    assert "no chitchat messages" in error
    assert not (tmp_path / "report.html").exists()


def test_unknown_cluster_exits_1_without_writing_a_page(tmp_path):
    result = run("report", "--cluster", "nope", THREE_NODES_PCAP, "-o", tmp_path / "report.html")
    assert result.returncode == 1
    (error,) = result.stderr.splitlines()
    assert "nope" in error
    assert not (tmp_path / "report.html").exists()


@pytest.mark.parametrize("output", ["missing/report.html", "."], ids=["in a missing folder", "a folder"])
def test_unwritable_output_is_reported_before_reading_the_capture(tmp_path, output):
    result = run("report", "no-such-capture.pcap", "-o", tmp_path / output)
    assert result.returncode == 2
    assert f"cannot write to {tmp_path / output}" in result.stderr
    assert "no-such-capture.pcap" not in result.stderr


def test_report_refuses_to_overwrite_its_input(tmp_path):
    capture = tmp_path / "capture.pcap"
    capture.write_bytes(THREE_NODES_PCAP.read_bytes())
    assert run("report", capture, "-o", capture).returncode == 1
    assert capture.read_bytes() == THREE_NODES_PCAP.read_bytes()


def test_missing_report_extra_is_reported_with_install_advice(tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "jinja2", None)
    monkeypatch.setitem(sys.modules, "plotly", None)
    result = run("report", THREE_NODES_PCAP, "-o", tmp_path / "report.html")
    assert (result.returncode, result.stdout) == (1, "")
    assert f"needs jinja2 and plotly, from the 'report' extra: run {install_command()}" in result.stderr
    assert list(tmp_path.iterdir()) == []


def test_plotly_and_jinja2_are_only_imported_to_write_a_report(tmp_path):
    """They are optional, and slow to import."""
    script = f"""
import contextlib, sys
from scapy_chitchat.cli import main

for arguments in (["--version"], ["state", {str(THREE_NODES_PCAP)!r}], ["report", "-h"]):
    sys.argv[1:] = arguments
    with contextlib.suppress(SystemExit):
        main()
print("imported:", sorted(sys.modules.keys() & {{"plotly", "jinja2"}}))
"""
    output = run_python(script, tmp_path, PYTHONIOENCODING="ascii:replace")
    assert "node-0" in output
    assert output.splitlines()[-1] == "imported: []"


@needs_linux("/proc")
def test_ctrl_c_writes_what_was_read_so_far(tmp_path):
    page = tmp_path / "report.html"
    exit_code, stderr = run_and_interrupt("report", "-", "-o", page)
    assert exit_code == 130
    assert "interrupted" in stderr
    assert "Traceback" not in stderr
    assert "Reading was interrupted" in page.read_text("utf-8")


def test_since_after_the_last_message_exits_1_even_if_a_node_dies_in_the_last_round(tmp_path):
    capture = ROOT / "tests/diagnosis/captures/one-hosts-view.pcapng.xz"
    result = run("report", "--since", "+6000", capture, "-o", tmp_path / "report.html")
    assert result.returncode == 1
    assert "no messages after --since" in result.stderr


@pytest.mark.parametrize(
    ("period", "is_excerpt"),
    [(["--until", "+6"], True), (["--since", "+2"], True), (["--since", "+0", "--until", "+10m"], False)],
)
def test_excerpt_says_so_next_to_its_verdict(period, is_excerpt):
    page = output_of("report", "-o", "-", *period, PCAPS / "quickwit-metastore-killed.pcap.gz")
    header = page.partition("<header>")[2].partition("</header>")[0]
    assert bool(re.search(r"excerpt of the capture, from \+[0-9.]+ s to \+[0-9.]+ s", header)) == is_excerpt
