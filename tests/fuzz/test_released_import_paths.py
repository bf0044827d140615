# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the strategy modules can still be imported from where earlier releases had them."""

from tests.support.processes import run_python

MOVED_MODULES = ["keys", "liar", "lives", "malformed", "structured", "traps", "variation"]


def test_fuzz_strategy_modules_keep_their_released_import_paths(tmp_path):
    """This uses a new process, so that it doesn't depend on what other tests have imported."""
    script = "\n".join(f"import scapy_chitchat.fuzz.{name}" for name in MOVED_MODULES)
    assert run_python(f"{script}\nprint('imported')", tmp_path) == "imported\n"
