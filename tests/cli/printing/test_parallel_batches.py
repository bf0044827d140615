# SPDX-License-Identifier: GPL-2.0-or-later
"""The batches and the output buffer of ``read --jobs``, without worker processes."""

from __future__ import annotations

import io

from scapy_chitchat.cli.options.shared import ReadOptions
from scapy_chitchat.cli.printing.message_output import Output
from scapy_chitchat.cli.printing.parallel import _batches, _OutputBuffer
from scapy_chitchat.cli.reading.captures import Sources
from tests.support.captures import THREE_NODES_PCAP


def test_a_small_capture_is_one_batch() -> None:
    options = ReadOptions()
    output = Output(options)
    sources = Sources([str(THREE_NODES_PCAP)], output.counters, as_given=False, silent=True)
    (batch,) = _batches(sources, output, options, [])
    assert len(batch.datagrams) > 10


def test_output_buffer_uses_the_encoding_and_error_handler_of_stdout() -> None:
    written, terminal = io.BytesIO(), io.TextIOWrapper(io.BytesIO(), encoding="latin-1", errors="backslashreplace")
    page = _OutputBuffer(written, terminal)
    print("é日", file=page, flush=True)
    assert written.getvalue() == b"\xe9\\u65e5\n"
    assert not page.isatty()
