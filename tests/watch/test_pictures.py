# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the manual's pictures of ``watch`` show today's screens."""

import pytest

from tests.support.watching import (
    screenshot_text,
)
from tools import watch_pictures


@pytest.mark.long
def test_watch_screenshots_in_the_docs_are_up_to_date():
    in_docs = {
        path.stem: screenshot_text(path.read_text("utf-8")) for path in watch_pictures.PICTURES.glob("watch-*.svg")
    }
    current = {name: screenshot_text(svg) for name, svg in watch_pictures.screens().items()}
    assert in_docs == current, "run python -m tools.watch_pictures"
