# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that output is coloured on a terminal, unless the user or the terminal rules it out."""

import pytest

from tests.support.capture_files import write_datagrams
from tests.support.fake_terminal import NO_TERMINAL, printed_by_command
from tests.support.packets import SYN
from tests.support.processes import run_on_terminal
from tests.support.systems import needs_unix

pytestmark = needs_unix("terminals that always use escape codes for colours")

ESCAPE = "\x1b"
each_coloured_command = pytest.mark.parametrize(
    "command", ["read", "read -v -c 1", "read --findings", "read --summary", "timeline --kind joined"]
)


@pytest.fixture
def output_on(short_capture, tmp_path):
    """A function that runs a command on a small capture, with the given terminal settings."""
    with_finding = write_datagrams(tmp_path / "trailing-bytes.pcap", [SYN + b"x"])

    def output_on(command, columns=100, **terminal):
        capture = with_finding if command.startswith("read") else short_capture
        return printed_by_command(*command.split(), capture, columns=columns, **terminal)

    return output_on


@each_coloured_command
def test_output_is_coloured_on_a_terminal_but_not_in_a_pipe(output_on, command):
    assert ESCAPE in output_on(command, no_color="")
    assert ESCAPE not in output_on(command, columns=NO_TERMINAL, no_color="")


@each_coloured_command
def test_no_color_and_dumb_terminal_both_disable_colours(output_on, command):
    with_no_color = output_on(command, columns=80, no_color="1")
    assert ESCAPE not in with_no_color
    assert output_on(command, columns=80, no_color="", term="dumb") == with_no_color
    assert with_no_color.strip() != ""


@pytest.mark.long
def test_read_is_coloured_on_a_real_terminal_unless_no_color_is_set(short_capture):
    assert ESCAPE in run_on_terminal(100, "read", short_capture)
    assert ESCAPE not in run_on_terminal(100, "read", short_capture, NO_COLOR="1")
