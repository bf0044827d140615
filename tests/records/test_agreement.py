# SPDX-License-Identifier: GPL-2.0-or-later
"""The fast codec and the layers agree on random messages. This needs no Hypothesis, so ``.ci/run core`` runs it."""

from itertools import islice
from unittest import mock

from scapy_chitchat import Chitchat
from scapy_chitchat.wire.lists.items_field import READERS
from tests.support.mutator import Mutator
from tools import mutations


def test_records_generated_code_and_plain_fields_agree_on_random_messages():
    small = (data for _strategy, data in Mutator(3) if 0 < len(data) < 600)
    outcomes = set()
    for data in islice(small, 200):
        outcome = mutations.check_input(data)  # raises if the records and the layers disagree
        outcomes.add(outcome)
        message = Chitchat(data)
        with mock.patch.dict(READERS, clear=True):
            assert Chitchat(data).command() == message.command()
        if outcome == mutations.ACCEPTED:
            for item in (*getattr(message, "digest", ()), *getattr(message, "delta", ())):
                assert item.item_bytes() == item.build()
    assert mutations.ACCEPTED in outcomes
    assert len(outcomes) > 5
