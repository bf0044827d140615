# SPDX-License-Identifier: GPL-2.0-or-later
"""A report that the tests share, because it takes a few seconds to generate."""

import pytest

from tests.support.captures import STORY_PCAP
from tests.support.commands import output_of


@pytest.fixture(scope="session")
def story_report(tmp_path_factory):
    """The path of the report about story.pcap.gz. pcaps/README.md lists what goes wrong in that capture."""
    path = tmp_path_factory.mktemp("story") / "report.html"
    output_of("report", STORY_PCAP, "-o", path)
    return path
