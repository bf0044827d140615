# SPDX-License-Identifier: GPL-2.0-or-later
"""The lab, for each test of live capture that wants one."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.support.lab import Lab


@pytest.fixture
def lab(namespaces: None) -> Iterator[Lab]:
    with ExitStack() as stack:
        yield Lab(stack)
