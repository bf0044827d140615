# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how a report samples phi.

A *pair* is an observer and the subject that it judges. In a large cluster, only some pairs get their own phi curve.
"""

from scapy_chitchat.cluster import Glance, Judged
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.report.bins import FIRST_WIDTH
from scapy_chitchat.report.phi import MAX_PAIRS, PhiSamples

PHI_THRESHOLD = 8.0
NORMAL_PHI, FATAL_PHI = 0.5, 9.0

NODES = [ChitchatId(f"node-{number}", 1, f"10.0.0.{number}:7280") for number in range(100)]
SUSPECT, *OBSERVERS = NODES


def glance(observer, subjects, phi_of_suspect=NORMAL_PHI):
    """Return an observer's verdicts on the other subjects. All of them except SUSPECT have a normal phi."""
    phi_by_subject = {
        subject: phi_of_suspect if subject == SUSPECT else NORMAL_PHI for subject in subjects if subject != observer
    }
    return Glance(observer, [Judged(subject, phi < PHI_THRESHOLD, phi) for subject, phi in phi_by_subject.items()])


def record_death_of_suspect(phis, observer):
    phis.record_death(observer, (SUSPECT.node_id, SUSPECT.generation_id), FATAL_PHI, time=1)


def test_samples_in_one_bin_keep_the_highest_phi():
    observer = OBSERVERS[0]
    phis = PhiSamples(0, PHI_THRESHOLD)
    for phi in (1.0, 6.0, 2.0):
        phis.add_sample(0, [glance(observer, [SUSPECT], phi_of_suspect=phi)])

    (sample,) = phis.samples.all()
    assert sample.largest == {SUSPECT: 6.0}
    assert sample.phi_of == {(observer, SUSPECT): 6.0}


def test_record_death_keeps_a_phi_that_the_samples_missed():
    observer = OBSERVERS[0]
    phis = PhiSamples(0, PHI_THRESHOLD)
    phis.add_sample(0, [glance(observer, [SUSPECT])])
    record_death_of_suspect(phis, observer)

    (sample,) = phis.samples.all()
    assert sample.largest[SUSPECT] == FATAL_PHI
    assert sample.phi_of == {(observer, SUSPECT): FATAL_PHI}


def test_small_cluster_keeps_a_curve_for_every_pair():
    nodes = NODES[:10]
    phis = PhiSamples(0, PHI_THRESHOLD)
    phis.add_sample(0, [glance(observer, nodes) for observer in nodes])
    assert phis.pair_count == 10 * 9
    assert phis.all_kept


def test_large_cluster_keeps_the_curves_of_pairs_with_a_high_phi():
    phis = PhiSamples(0, PHI_THRESHOLD)
    phis.add_sample(0, [glance(observer, NODES) for observer in NODES])
    ordinary_pairs = phis.pair_count
    phis.add_sample(FIRST_WIDTH, [glance(observer, NODES, phi_of_suspect=FATAL_PHI) for observer in NODES])

    assert not phis.all_kept
    assert 0 < ordinary_pairs <= phis.pair_count <= MAX_PAIRS
    assert {observer for observer, subjects in phis.pairs.items() if SUSPECT in subjects} == set(OBSERVERS)
    _, second_sample = phis.samples.all()
    assert second_sample.largest[SUSPECT] == FATAL_PHI


def test_record_death_keeps_no_more_than_max_pairs(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.report.phi.MAX_PAIRS", 3)
    phis = PhiSamples(0, PHI_THRESHOLD)
    phis.add_sample(0, [glance(observer, [SUSPECT], FATAL_PHI) for observer in OBSERVERS[:3]])
    assert phis.pair_count == 3
    assert phis.all_kept

    record_death_of_suspect(phis, OBSERVERS[3])
    assert phis.pair_count == 3
    assert phis.all_kept

    phis.add_sample(2, [glance(observer, [SUSPECT]) for observer in OBSERVERS[:4]])
    assert not phis.all_kept
