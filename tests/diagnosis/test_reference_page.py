# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/reference/diagnosis.md explains every kind of problem."""

import re

from scapy_chitchat.diagnosis.problem import KINDS
from tests.support import ROOT


def test_reference_page_table_links_to_every_kind_of_problem() -> None:
    page = (ROOT / "docs" / "reference" / "diagnosis.md").read_text("utf-8")
    table = page.partition("## Kinds of problems")[2].partition("\n## ")[0]
    assert sorted(re.findall(r"\[`([\w-]+)`\]\(#\1\)", table)) == sorted(KINDS)
