# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for the tests of output that loses its reader."""

import io
import os
from typing import BinaryIO, NamedTuple

import pytest

from scapy_chitchat.util.outputs.closed_output import DiscardingWriter


class Pipe(NamedTuple):
    reader: BinaryIO
    writer: DiscardingWriter


@pytest.fixture
def stdout_pipe():
    """A pipe whose writer behaves like a command's standard output. Close the reader to act like ``| head``."""
    read_end, write_end = os.pipe()
    with (
        open(read_end, "rb", buffering=0) as reader,
        DiscardingWriter(io.FileIO(write_end, "w"), is_standard_output=True) as writer,
    ):
        yield Pipe(reader, writer)
