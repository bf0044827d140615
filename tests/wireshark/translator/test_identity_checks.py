# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that only an ``is`` in a layer's source counts as one, whatever Python's compiler makes of that source."""

import pytest
from scapy.packet import Padding, Raw

from scapy_chitchat.wireshark.translator.dispatch import layers_made_by
from scapy_chitchat.wireshark.translator.watching import UnreadableError, checks_for_none


@pytest.mark.parametrize(
    "function",
    [lambda items: all(x for x in items), lambda items: any(x for x in items), lambda items: tuple(x for x in items)],
    ids=["all", "any", "tuple"],
)
def test_a_generator_expression_is_not_taken_for_an_identity_check(function):
    def choose(data, **_):
        return (Padding if function([1]) and data[0] == 7 else Raw)(data)

    assert not checks_for_none(function.__code__)
    assert layers_made_by(choose, is_payload=True).layers == {7: Padding}


def test_an_identity_check_next_to_a_generator_expression_is_noticed():
    def choose(data, **_):
        return (Padding if all(x for x in [1]) and type(data) is bytes else Raw)(data)

    assert checks_for_none(choose.__code__)
    with pytest.raises(UnreadableError, match="`is`"):
        layers_made_by(choose, is_payload=True)


def test_a_match_against_true_is_an_identity_check():
    def size(is_long):
        match is_long:
            case True:
                return 4
            case other:
                return 2 + other

    assert checks_for_none(size.__code__)
