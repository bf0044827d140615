# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the parts of ``read --jobs`` that can run without worker processes."""

import io

from scapy_chitchat.cli.options.shared import ReadOptions
from scapy_chitchat.cli.printing import parallel
from scapy_chitchat.cli.printing.message_output import Output
from scapy_chitchat.cli.reading.captures import Sources


def batch_sizes(capture):
    options = ReadOptions()
    output = Output(options)
    sources = Sources([str(capture)], as_given=False)
    return [len(batch.datagrams) for batch in parallel._batches(sources, output, options, unprinted=[])]


def test_small_capture_fits_in_one_batch(short_capture):
    assert batch_sizes(short_capture) == [90]


def test_batch_is_closed_once_it_exceeds_max_bytes(short_capture, monkeypatch):
    monkeypatch.setattr(parallel, "MAX_BYTES", 1)
    assert batch_sizes(short_capture) == [1] * 90


def test_output_is_split_into_pieces_only_between_lines(monkeypatch):
    monkeypatch.setattr(parallel, "PIECE_BYTES", 5)
    pieces = parallel._pieces(b"a\nb\nc\nlong line\nd\n")
    assert [bytes(piece) for piece in pieces] == [b"a\nb\n", b"c\n", b"long line\n", b"d\n"]


def test_output_buffer_copies_the_encoding_error_handler_and_isatty_of_stdout():
    stdout = io.TextIOWrapper(io.BytesIO(), encoding="latin-1", errors="backslashreplace")
    written = io.BytesIO()
    buffer = parallel._OutputBuffer(written, stdout)
    print("é日", file=buffer, flush=True)
    assert written.getvalue() == b"\xe9\\u65e5\n"
    assert not buffer.isatty()
