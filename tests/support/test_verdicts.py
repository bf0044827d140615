# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which recorded verdicts are left out while the protocol is being extended."""

import pytest

from tests.support.releases import NEWEST
from tests.support.verdicts import comparable


def refusal(message_hex, error):
    return {"hex": message_hex, NEWEST: None, f"{NEWEST}_error": error}


@pytest.mark.parametrize(
    ("of_our_number", "of_unknown_number"),
    [
        (refusal("53b00103", "invalid protocol version"), refusal("53b0ff03", "invalid protocol version")),
        (refusal("53b00003", "invalid message type"), refusal("53b000ff", "invalid message type")),
        (refusal("", "Unknown tag: 2"), refusal("", "Unknown tag: 255")),
        (refusal("", "Invalid deletion status code 2"), refusal("", "Invalid deletion status code 255")),
    ],
    ids=["version", "type", "operation", "status"],
)
def test_only_the_refusal_of_a_number_that_we_define_is_left_out(of_our_number, of_unknown_number):
    assert comparable([of_our_number, of_unknown_number]) == [of_unknown_number]
