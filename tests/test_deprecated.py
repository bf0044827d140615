# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the old names in scapy_chitchat/deprecated.py, which must keep working and warn about their replacements."""

from contextlib import contextmanager

import pytest

from scapy_chitchat import Member, Membership
from scapy_chitchat.fuzz import STRATEGIES, Strategy, Target
from scapy_chitchat.fuzz.strategies.traps import TRAPS
from scapy_chitchat.node.probe import Answer
from scapy_chitchat.node.probe_answers import ToldMember

MEMBER = Member("indexer-0", "127.0.0.1:7280")


@contextmanager
def warns_once_about(replacement):
    """Expect a single warning, which must point at the caller's code rather than at the package."""
    with pytest.warns(DeprecationWarning, match=replacement) as warnings:
        yield
    assert [warning.filename for warning in warnings] == [__file__]


class StubTarget(Target):
    """Opens no socket. Each method returns its own name and its arguments."""

    def __init__(self):
        pass

    def ask_all(self):
        return ("ask_all",)

    def ask_about(self, run):
        return "ask_about", run

    def may_send(self, messages):
        return "may_send", messages


def test_member_identity_returns_chitchat_id():
    with warns_once_about("Member.chitchat_id"):
        assert MEMBER.identity == MEMBER.chitchat_id


def test_answer_untold_lists_the_members_whose_keys_are_all_missing():
    members = [
        ToldMember("all keys received", "127.0.0.1:1", max_version=3, told_up_to=3),
        ToldMember("some keys received", "127.0.0.1:2", max_version=3, told_up_to=2, complete=False),
        ToldMember("no keys received", "127.0.0.1:3", max_version=3, complete=False),
        ToldMember("has no keys", "127.0.0.1:4"),
    ]
    answer = Answer(
        address="", version=1, seconds=0, answers=1, size=9, watched=0, cluster=Membership("prod", members), trouble=""
    )
    with warns_once_about("told_up_to"):
        assert answer.untold == ("no keys received",)


def test_strategy_different_attribute_returns_single_cases():
    with warns_once_about("Strategy.single_cases"):
        assert STRATEGIES["traps"].different == len(TRAPS)


def test_strategy_different_argument_sets_single_cases():
    with warns_once_about("single_cases"):
        strategy = Strategy("name", "description", share=1, structured=True, make=print, different=3)
    assert strategy.single_cases == 3


@pytest.mark.parametrize(
    ("old_name", "new_name", "arguments"),
    [
        ("look", "ask_all", ()),
        ("look_at", "ask_about", (MEMBER.chitchat_id,)),
        ("may_hear", "may_send", ([b"message"],)),
    ],
)
def test_old_target_method_calls_its_replacement(old_name, new_name, arguments):
    with warns_once_about(f"Target.{new_name}"):
        assert getattr(StubTarget(), old_name)(*arguments) == (new_name, *arguments)
