# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Times``, which combines --utc and --local, and the callbacks that check -w and --cluster-id."""

import pytest

from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.cli.options.clusters import Times
from scapy_chitchat.cli.options.shared import check_cluster_id, check_output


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
