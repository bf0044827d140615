# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks which nodes can stand in for a metastore, and when a whole role counts as crash-looping."""

import pytest

from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.outage.roles import Roles
from scapy_chitchat.util.units import SECOND

NOW = 500


def generation(node, first=1, last=NOW, **fields):
    """Return one run of a node, which is given as NAME, or as NAME=SERVICES if its keys were captured."""
    name, _, services = node.partition("=")
    return Lifetime(name, services=services, first=first * SECOND, last=last * SECOND, is_gone=last < NOW, **fields)


@pytest.mark.parametrize(
    ("lost", "survivor", "is_last"),
    [
        ("metastore-2", "metastore-1", False),
        ("metastore-2=metastore", "metastore-1", False),
        ("metastore-2", "vm1=metastore,searcher", False),
        ("metastore-east-0", "metastore-west-0", False),
        ("metastore-1", "searcher-1", True),
        ("vm1=metastore", "vm2", True),
        ("vm1=metastore", "metastore-2=searcher", True),
        ("vm1=metastore", "vm2=metastore_read_replica", True),
        ("metastore-5d8f7c9b6-x2k4p", "metastore-ro-7c6b5f4d8-m9qzt", True),
        ("vm1=metastore_read_replica", "metastore-ro-0", False),
        ("metastore-paris-0", "metastore-rome-0", False),
        ("metastore-test-metastore-0", "metastore-test-indexer-0", True),
    ],
)
def test_metastore_is_the_last_one_unless_another_is_known_by_its_keys_or_name(lost, survivor, is_last):
    member = generation(lost, last=100)
    roles = Roles([member, generation(survivor)])
    assert roles.is_last_metastore(member, 100 * SECOND, NOW * SECOND) == is_last


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        pytest.param(generation("b=searcher"), [(100, NOW)], id="only another role is up"),
        pytest.param(generation("b=indexer", last=150), [(150, NOW)], id="the other node died later"),
        pytest.param(generation("a=indexer", first=450), [(100, 450)], id="just restarted"),
        pytest.param(generation("a=indexer", first=400), [], id="recovered"),
        pytest.param(generation("b=indexer,searcher"), [], id="another node has the service"),
        pytest.param(generation("b"), [], id="another node may have the service"),
    ],
)
def test_crash_loop_of_a_role_lasts_while_none_of_its_nodes_stays_up(other, expected):
    crashing = [generation("a=indexer", first, last) for first, last in ((1, 100), (110, 120), (200, 210))]
    loops = Roles([*crashing, other]).crash_loops(NOW * SECOND)
    assert [(since // SECOND, until // SECOND) for since, until in loops] == expected


@pytest.mark.parametrize(("names", "is_loop"), [("abcdefgh", False), ("abababab", True)], ids=["rollouts", "restarts"])
def test_short_runs_that_overlap_are_only_a_crash_loop_if_the_nodes_restart(names, is_loop):
    runs = [generation(f"{name}=indexer", 1 + 60 * number, 80 + 60 * number) for number, name in enumerate(names)]
    assert bool(list(Roles(runs).crash_loops(NOW * SECOND))) == is_loop


@pytest.mark.parametrize(
    ("hosts", "uptime", "is_loop"),
    [
        pytest.param("12345678", 80, False, id="new addresses"),
        pytest.param("12341234", 80, False, id="addresses are reused later"),
        pytest.param("12345678", 40, True, id="no pod serves in between"),
        pytest.param("12343434", 80, True, id="the new pods crash"),
        pytest.param("12345656", 80, True, id="they have only just begun to crash"),
    ],
)
def test_repeated_rollouts_of_a_stateful_set_are_not_a_crash_loop_while_a_pod_serves(hosts, uptime, is_loop):
    runs = [
        generation(f"searcher-{turn % 2}", 1 + 60 * turn, uptime + 60 * turn, address=f"10.0.0.{host}:7280")
        for turn, host in enumerate(hosts)
    ]
    assert bool(list(Roles(runs).crash_loops(NOW * SECOND))) == is_loop


@pytest.mark.parametrize(("now", "is_loop"), [(NOW, True), (900, False)])
def test_crash_loop_of_new_pods_counts_until_no_restart_can_be_expected(now, is_loop):
    runs = [generation("a=indexer", 1, 100), generation("b=indexer", 110, 120), generation("c=indexer", 200, 210)]
    assert bool(list(Roles(runs).crash_loops(now * SECOND))) == is_loop


@pytest.mark.parametrize(
    ("services", "expected"),
    [
        pytest.param(",".join(map(str, range(1000))), set(map(str, range(16))), id="many services"),
        pytest.param("s" * 1000, {"s" * 256}, id="one long service"),
    ],
)
def test_pods_only_inherit_the_start_of_a_huge_list_of_services(services, expected):
    pod = generation("pod-1")
    assert Roles([generation(f"pod-0={services}"), pod]).of(pod) == expected
