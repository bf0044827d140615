# SPDX-License-Identifier: GPL-2.0-or-later
"""What file names say about rotation.

Files are in one *series* if their names differ only in a counter or a time, as with ``tcpdump -G``. They are in one
*ring* if the counter follows the extension, as with ``tcpdump -C``.
"""

import pytest

from scapy_chitchat.capture.files.series import is_named_as_next, likeness, ring_of, series_of


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("gossip-1.pcap", "gossip-2.pcap"),
        ("gossip.pcap", "gossip.pcap1"),
        ("gossip-1.pcap.gz", "gossip-2.pcap"),
        ("gossip-19-18-50.pcap", "gossip-20-19-15.pcap"),
        ("eth0_00001_20261231235959.pcapng", "eth0_00002_20270101000059.pcapng"),
    ],
)
def test_series_of_is_equal_for_names_that_differ_in_a_counter_or_time(first, second):
    assert series_of(first) == series_of(second)


@pytest.mark.parametrize(
    ("first", "second"),
    [("a-1.pcap", "b-2.pcap"), ("host1-1.pcap", "host2-2.pcap"), ("one/a-1.pcap", "two/a-2.pcap")],
)
def test_series_of_differs_if_anything_else_in_the_path_differs(first, second):
    assert series_of(first) != series_of(second)


@pytest.mark.parametrize(
    ("path", "ring"),
    [("eth0.pcap", "eth0.pcap"), ("eth0.pcap07", "eth0.pcap"), ("a.pcapng3.zst", "a.pcapng"), ("dump7", "dump7")],
)
def test_ring_of_removes_the_counter_after_the_extension(path, ring):
    assert ring_of(path) == ring


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        ("a.pcap", "a.pcap1"),
        ("a.pcap9.gz", "a.pcap10"),
        ("a.pcap7", "a.pcap0"),
        ("a.pcap7", "a.pcap"),
        ("a-20261230-1200.pcap", "a-20261230-1300.pcap"),
        ("a-19-18-50.pcap", "a-19-19-15.pcap"),
    ],
)
def test_is_named_as_next_accepts_the_next_counter_a_wrap_around_or_a_later_time(earlier, later):
    assert is_named_as_next(earlier, later)


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        ("a.pcap1", "a.pcap3"),
        ("a.pcap2", "a.pcap1"),
        ("a.pcap1", "b.pcap2"),
        ("host1.pcap", "host2.pcap"),
        ("a-20261230-1300.pcap", "a-20261230-1200.pcap"),
        ("a-20261230-1200.pcap", "b-20261230-1300.pcap"),
        ("a-20261230.dump.gz", "a-20261230.dump"),
    ],
)
def test_is_named_as_next_rejects_gaps_other_hosts_and_times_that_do_not_increase(earlier, later):
    assert not is_named_as_next(earlier, later)


def test_likeness_is_empty_for_files_that_share_neither_a_ring_nor_a_series():
    assert likeness("a-1.pcap", "b-2.pcap") == ()


def test_likeness_is_higher_within_a_ring_than_within_a_series():
    assert likeness("eth0.pcap", "eth0.pcap1") > likeness("eth0.pcap", "eth1.pcap") > ()


def test_likeness_is_higher_if_the_host_number_matches_than_if_the_time_does():
    file = "20261230-1200-host1.pcap"
    assert likeness(file, "20261230-1300-host1.pcap") > likeness(file, "20261230-1200-host2.pcap")
