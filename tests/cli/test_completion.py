# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for shell completion."""

import os

import pytest
from typer.main import get_command

from scapy_chitchat.cli.typer_app import application
from tests.support.commands import run


def completions(command_line):
    """Return what bash would offer for the last word."""
    words = ["scapy-chitchat", *command_line.split()]
    request = {
        "_SCAPY_CHITCHAT_COMPLETE": "complete_bash",
        "COMP_WORDS": " ".join(words),
        "COMP_CWORD": str(len(words) - 1),
    }
    return set(run(env=os.environ | request).stdout.split())


@pytest.mark.parametrize(
    ("command_line", "expected"),
    [
        ("re", {"read", "replay", "report"}),
        ("fuzz re", {"reproduce"}),
        ("read --st", {"--stats", "--status", "--stream-limit"}),
        ("read --type Syn", {"Syn", "SynAck"}),
        ("fuzz run --strategy se", {"sequences"}),
    ],
)
def test_completion_offers_commands_options_and_values(command_line, expected):
    assert completions(command_line) == expected


@pytest.mark.parametrize("command_line", ["read -w", "report -o", "export -o", "fuzz run --junit"])
def test_completing_after_an_output_option_creates_no_file(command_line, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert "--help" in completions(f"{command_line} new --")
    assert os.listdir() == []


def all_commands(group):
    for name, command in getattr(group, "commands", {}).items():
        yield name, command
        yield from all_commands(command)


def test_value_completion_runs_for_every_option_and_offers_the_known_choices():
    options_with_choices = set()
    for name, command in all_commands(get_command(application())):
        context = command.context_class(command, info_name=name)
        for option in command.params:
            if option.shell_complete(context, ""):
                options_with_choices.add(f"{name} {option.opts[0]}")
    expected = {"export --tables", "read --type", "read --status", "run --strategy", "probe --protocol"}
    assert expected <= options_with_choices
