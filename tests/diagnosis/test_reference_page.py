# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/reference/diagnosis.md has to keep up with the kinds of problems in the code."""

import re

from scapy_chitchat.diagnosis.problem import KINDS
from tests.support import ROOT


def test_reference_page_table_links_to_every_kind_of_problem():
    page = (ROOT / "docs" / "reference" / "diagnosis.md").read_text("utf-8")
    _, _, after_heading = page.partition("## Kinds of problems")
    section, _, _ = after_heading.partition("\n## ")
    linked_kinds = re.findall(r"\[`([\w-]+)`\]\(#\1\)", section)  # such as [`dead`](#dead)
    assert sorted(linked_kinds) == sorted(KINDS)
