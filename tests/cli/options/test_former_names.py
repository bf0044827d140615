# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that options which have been renamed still work under their former names."""

from dataclasses import replace
from functools import wraps
from importlib import import_module

import pytest

from scapy_chitchat.cli import COMMANDS_PACKAGE
from tests.support.commands import output_of


def parsed_arguments(command, arguments):
    """Return the keyword arguments that a command would be called with, without running it."""
    module = import_module(".".join([COMMANDS_PACKAGE, *command.split()]))
    parsed = {}

    @wraps(module.COMMAND.run)  # The options come from the function's signature.
    def record(**keywords):
        parsed.update(keywords)

    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(module, "COMMAND", replace(module.COMMAND, run=record))
        output_of(*command.split(), *arguments.split())
    return parsed


@pytest.mark.parametrize(
    ("command", "required", "former", "current"),
    [
        ("fuzz run", "--to NODE", "--time 2m", "--seconds 2m"),
        ("fuzz run", "--to NODE", "-n 7", "-c 7"),
        ("fuzz run", "--to NODE", "--patience 500ms", "--timeout 500ms"),
        ("fuzz generate", "--json", "-n 7", "--count 7"),
        ("fuzz reproduce", "FOLDER", "-n 7", "--tries 7"),
        ("fuzz reproduce", "FOLDER", "--patience 2", "--timeout 2"),
        ("fuzz minimize", "FOLDER", "--time 2", "--seconds 2"),
        ("fuzz corpus", "FOLDER --to NODE --spawn COMMAND", "--time 0", "--seconds 0"),
        ("replay", "FILE --to NODE", "--version 0", "--protocol 0"),
        ("timeline", "FILE", "--from +1", "--since +1"),
        ("timeline", "FILE", "--to +1", "--until +1"),
    ],
)
def test_former_option_name_is_parsed_like_the_current_one(command, required, former, current, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    expected = parsed_arguments(command, f"{required} {current}")
    assert expected != parsed_arguments(command, required)
    assert parsed_arguments(command, f"{required} {former}") == expected
