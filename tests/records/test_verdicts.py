# SPDX-License-Identifier: GPL-2.0-or-later
"""Records and findings against the verdicts of real nodes."""

from __future__ import annotations

import re
from typing import Any

import pytest
import zstandard

from scapy_chitchat import DecodeError, decode, findings
from tests.support import debug_text
from tests.support.debug_text import CODES_BY_CRATE_ERROR
from tools import mutations


def test_installed_libzstd_is_a_version_that_we_have_compared_with_nodes() -> None:
    # that of the crate, and a later one that differs on crafted blocks; earlier ones write other bytes
    assert zstandard.ZSTD_VERSION in {(1, 5, 7), (1, 6, 0)}


def test_decode_and_findings_agree_with_the_recorded_verdicts(verdicts: list[dict[str, Any]]) -> None:
    taken = 0
    for row in verdicts:
        data = bytes.fromhex(row["hex"])
        if row["0.13"] is None:
            with pytest.raises(DecodeError) as caught:
                decode(data)
            meanings = [codes for reason, codes in CODES_BY_CRATE_ERROR.items() if re.match(reason, row["0.13_error"])]
            assert [caught.value.code in codes for codes in meanings] == [True], row["0.13_error"]
            assert [each.code for each in findings(data)] == [caught.value.code]
        else:
            message = decode(data).as_dict()
            assert debug_text.to_debug_form(message) == debug_text.parse(row["0.13"])
            assert not any(each.severity == "error" for each in findings(data))
            taken += 1
    assert 1000 < taken < len(verdicts)


@pytest.mark.long
def test_records_and_layers_agree_on_mutated_messages() -> None:
    outcomes = mutations.run(3000, seed=2)
    taken = sum(count for (_, outcome), count in outcomes.items() if outcome == "taken")
    assert 1000 < taken < 2500
    assert len({outcome for _, outcome in outcomes}) > 14
