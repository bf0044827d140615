# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests small helpers that the commands use to check their options and to print counts and problems."""

import re
from collections import Counter

import pytest

from scapy_chitchat.cli.commands.probe import _print_omitted
from scapy_chitchat.cli.common import WrongUsage, counted
from scapy_chitchat.cli.options.clusters import Times
from scapy_chitchat.cli.options.shared import check_cluster_id, check_output
from scapy_chitchat.cli.printing.problems import count_by_severity, print_worst
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.replay.summary import summary
from scapy_chitchat.replay.tally import Tally

# --- options ---


def test_times_zone_is_start_unless_utc_or_local_is_given():
    assert Times().zone == "start"
    assert Times(utc=True).zone == "utc"
    assert Times(local=True).zone == "local"


def test_times_rejects_utc_together_with_local():
    with pytest.raises(WrongUsage):
        Times(utc=True, local=True)


def test_check_output_and_check_cluster_id_return_valid_values_unchanged():
    assert check_output("a.pcap") == "a.pcap"
    assert check_cluster_id("prod") == "prod"
    assert check_cluster_id(None) is None


# --- counts ---


def test_counted_uses_the_plural_except_for_one():
    assert counted(0, "key") == "0 keys"
    assert counted(1, "key") == "1 key"
    assert counted(2, "entry", "entries") == "2 entries"


@pytest.mark.parametrize(("count", "printed_numbers"), [(0, []), (1, ["1"]), (1200, ["1,200"])])
def test_print_omitted_prints_a_line_with_the_count_unless_it_is_0(count, printed_numbers):
    lines = []
    _print_omitted(lines.append, count, "key")
    assert [re.search(r"\d[\d,]*", line)[0] for line in lines] == printed_numbers


def test_replay_summary_counts_both_syns_and_syn_acks_as_requests():
    lines = summary(Tally(sent=Counter(Syn=2, SynAck=1)), to_file=False, to_node=True, is_timed=True)
    answered_and_requests = ["0", "3"]
    assert answered_and_requests in [re.findall(r"\d+", line) for line in lines], lines


# --- problems ---


def problem(node_id, severity, *, until=None):
    return Problem(
        kind="dead", severity=severity, nodes=[node_id], since=1, until=until, text=node_id, evidence=[], next=""
    )


PAST_PROBLEM = problem("dora", "problem", until=5)
PROBLEMS = [PAST_PROBLEM, problem("anna", "problem"), problem("bert", "warning")]


def test_print_worst_prints_the_worst_ongoing_problem_and_counts_the_others(capsys):
    print_worst("", PROBLEMS, "a.pcap")
    output = capsys.readouterr().out
    assert re.findall("anna|bert|dora", output) == ["anna"]
    assert "1 more" in output


def test_print_worst_prints_nothing_if_all_problems_are_over(capsys):
    print_worst("", [PAST_PROBLEM], "a.pcap")
    assert capsys.readouterr().out == ""


def test_count_by_severity_counts_problems_and_warnings_separately():
    assert count_by_severity(PROBLEMS) == "2 problems, 1 warning"
