# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the strategy modules can still be imported from where earlier releases had them."""

import subprocess
import sys

MOVED_MODULES = ["keys", "liar", "lives", "malformed", "structured", "traps", "variation"]


def test_fuzz_strategy_modules_keep_their_released_import_paths():
    """This uses a new process, so that it doesn't depend on what other tests have imported."""
    script = "\n".join(f"import scapy_chitchat.fuzz.{name}" for name in MOVED_MODULES)
    result = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
