# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares ``decode()`` and ``findings()`` with what a real node made of thousands of valid and invalid messages.

The verdicts were recorded from a real node, so these tests don't need one. test_differential.py asks a live node.
"""

import re

import zstandard

from scapy_chitchat import decode, findings
from tests.records.samples import decode_error, finding_codes
from tests.support.debug_text import CODES_BY_CRATE_ERROR, parse, to_debug_form
from tests.support.releases import NEWEST
from tests.support.verdicts import codes_that_a_node_may_report, comparable


def codes_for(node_error):
    """Return our finding codes that mean the same as a node's error message."""
    (codes,) = [codes for pattern, codes in CODES_BY_CRATE_ERROR.items() if re.match(pattern, node_error)]
    return codes


def test_installed_libzstd_is_a_version_that_we_have_compared_with_nodes():
    """The address guard only knows how this one differs from 1.5.7, which nodes may have too."""
    assert zstandard.ZSTD_VERSION == (1, 6, 0)


def test_messages_that_a_node_accepted_decode_to_the_same_values(verdicts):
    accepted = [verdict for verdict in verdicts if verdict[NEWEST]]
    assert len(accepted) > 1000
    for verdict in accepted:
        data = bytes.fromhex(verdict["hex"])
        assert to_debug_form(decode(data).as_dict()) == parse(verdict[NEWEST]), verdict["hex"]
        assert [finding for finding in findings(data) if finding.severity == "error"] == [], verdict["hex"]


def test_messages_that_a_node_dropped_raise_the_equivalent_error(verdicts):
    dropped = [verdict for verdict in comparable(verdicts) if not verdict[NEWEST]]
    assert len(dropped) > 1000
    for verdict in dropped:
        data = bytes.fromhex(verdict["hex"])
        error = decode_error(data)
        assert codes_that_a_node_may_report(error) & codes_for(verdict[f"{NEWEST}_error"]), verdict
        assert finding_codes(data) == [error.code], verdict
