# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``DiscardingWriter``, which lets a command continue after the reader of its output has gone."""

import io
from unittest.mock import Mock

import pytest

from scapy_chitchat.util.outputs.closed_output import DiscardingWriter, on_closed_output, only_printing
from tests.support.folders import file_size_limit
from tests.support.systems import needs_linux


def write_and_flush(writer, data=b"text"):
    writer.write(data)
    writer.flush()


def test_discarding_writer_passes_data_on_while_it_has_a_reader(stdout_pipe):
    write_and_flush(stdout_pipe.writer, b"text")
    assert stdout_pipe.reader.read(100) == b"text"
    assert not stdout_pipe.writer.has_lost_reader()


@pytest.mark.parametrize("size", [1, 1_000_000], ids=["buffered", "larger than the buffer"])
def test_discarding_writer_accepts_all_data_after_the_reader_has_gone(stdout_pipe, size):
    stdout_pipe.reader.close()
    assert stdout_pipe.writer.write(bytes(size)) == size
    stdout_pipe.writer.flush()
    assert stdout_pipe.writer.has_lost_reader()


@needs_linux("reliable poll() for closed pipes")
def test_has_lost_reader_is_true_before_any_write_has_failed(stdout_pipe):
    stdout_pipe.reader.close()
    assert stdout_pipe.writer.has_lost_reader()


def test_on_closed_output_calls_only_the_innermost_action_and_only_once(stdout_pipe):
    outer_action, inner_action = Mock(), Mock()
    stdout_pipe.reader.close()
    with on_closed_output(outer_action), on_closed_output(inner_action):
        write_and_flush(stdout_pipe.writer)
        write_and_flush(stdout_pipe.writer)
    inner_action.assert_called_once_with()
    outer_action.assert_not_called()


def test_on_closed_output_postpones_its_action_while_an_exception_is_being_handled(stdout_pipe):
    action = Mock()
    stdout_pipe.reader.close()
    with on_closed_output(action):
        try:
            raise ValueError("the action must not hide this error")
        except ValueError:
            write_and_flush(stdout_pipe.writer)
        action.assert_not_called()
        write_and_flush(stdout_pipe.writer)
    action.assert_called_once_with()


def test_on_closed_output_ignores_a_closed_stderr(stdout_pipe):
    action = Mock()
    stdout_pipe.writer.is_standard_output = False
    stdout_pipe.reader.close()
    with on_closed_output(action):
        write_and_flush(stdout_pipe.writer)
    action.assert_not_called()


def test_only_printing_exits_with_the_given_code_when_the_reader_has_gone(stdout_pipe):
    stdout_pipe.reader.close()
    with pytest.raises(SystemExit) as raised, only_printing(lambda: 3):
        write_and_flush(stdout_pipe.writer)
    assert raised.value.code == 3


def test_full_disk_raises_for_stdout(tmp_path):
    with (
        DiscardingWriter(io.FileIO(tmp_path / "stdout", "w"), is_standard_output=True) as writer,
        file_size_limit(),
        pytest.raises(OSError, match="File too large"),
    ):
        write_and_flush(writer, bytes(2000))


def test_full_disk_drops_text_for_stderr_until_there_is_room_again(tmp_path):
    path = tmp_path / "stderr"
    with DiscardingWriter(io.FileIO(path, "w"), is_standard_output=False) as writer:
        with file_size_limit():
            write_and_flush(writer, b"x" * 2000)
        write_and_flush(writer, b"later")
    assert path.read_bytes() == b"x" * 1000 + b"later"
