# SPDX-License-Identifier: GPL-2.0-or-later
"""What Linux or Unix alone has is used by nothing but live capture, replays and fuzzing."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from tools.platforms import COMMANDS


@pytest.mark.long
def test_every_module_is_imported_and_commands_read_captures_on_other_systems() -> None:
    done = subprocess.run([sys.executable, "-m", "tools.platforms"], capture_output=True, text=True, check=True)
    found = json.loads(done.stdout)
    assert found["missing"] == {}
    for words, (code, said) in zip(COMMANDS, found["outcomes"], strict=True):
        assert code == 0, (words, code, said)
        assert said or words[0] == "report"
