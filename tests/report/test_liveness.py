# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how a report samples phi and the observers' verdicts.

A *pair* is an observer and the subject that it judges. In a large cluster, only some pairs get their own phi curve.
"""

from scapy_chitchat.cluster import Glance, Judged
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.report.bins import FIRST_WIDTH
from scapy_chitchat.report.liveness import MAX_PAIRS, Liveness, SubjectLiveness

PHI_THRESHOLD = 8.0
NORMAL_PHI, FATAL_PHI = 0.5, 9.0

NODES = [ChitchatId(f"node-{number}", 1, f"10.0.0.{number}:7280") for number in range(100)]
SUSPECT, *OBSERVERS = NODES


def glance(observer, subjects, phi_of_suspect=NORMAL_PHI):
    """Return an observer's verdicts on the other subjects. All of them except SUSPECT have a normal phi."""
    phis = {
        subject: phi_of_suspect if subject == SUSPECT else NORMAL_PHI for subject in subjects if subject != observer
    }
    return Glance(observer, [Judged(subject, phi < PHI_THRESHOLD, phi) for subject, phi in phis.items()])


def record_death_of_suspect(liveness, observer):
    liveness.record_death(observer, (SUSPECT.node_id, SUSPECT.generation_id), FATAL_PHI, time=1)


def test_worse_combines_the_fewest_alive_verdicts_with_the_highest_phi():
    fewer_alive = SubjectLiveness(alive=3, judged=4, phi=1.0)
    higher_phi = SubjectLiveness(alive=4, judged=4, phi=6.0)
    expected = SubjectLiveness(alive=3, judged=4, phi=6.0)
    assert fewer_alive.worse(higher_phi) == expected
    assert higher_phi.worse(fewer_alive) == expected


def test_record_death_keeps_a_phi_that_the_samples_missed():
    observer = OBSERVERS[0]
    liveness = Liveness(0, PHI_THRESHOLD)
    liveness.add_sample(0, [glance(observer, [SUSPECT])])
    record_death_of_suspect(liveness, observer)

    (sample,) = liveness.samples.all()
    assert sample.subjects[SUSPECT].phi == FATAL_PHI
    assert sample.phi_of == {(observer, SUSPECT): FATAL_PHI}


def test_small_cluster_keeps_a_curve_for_every_pair():
    nodes = NODES[:10]
    liveness = Liveness(0, PHI_THRESHOLD)
    liveness.add_sample(0, [glance(observer, nodes) for observer in nodes])
    assert liveness.pair_count == 10 * 9
    assert liveness.all_kept


def test_large_cluster_keeps_the_curves_of_pairs_with_a_high_phi():
    liveness = Liveness(0, PHI_THRESHOLD)
    liveness.add_sample(0, [glance(observer, NODES) for observer in NODES])
    ordinary_pairs = liveness.pair_count
    liveness.add_sample(FIRST_WIDTH, [glance(observer, NODES, phi_of_suspect=FATAL_PHI) for observer in NODES])

    assert not liveness.all_kept
    assert 0 < ordinary_pairs <= liveness.pair_count <= MAX_PAIRS
    assert {observer for observer, subjects in liveness.pairs.items() if SUSPECT in subjects} == set(OBSERVERS)
    _, second_sample = liveness.samples.all()
    assert second_sample.subjects[SUSPECT].phi == FATAL_PHI


def test_liveness_keeps_no_more_than_max_pairs(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.report.liveness.MAX_PAIRS", 3)
    liveness = Liveness(0, PHI_THRESHOLD)
    liveness.add_sample(0, [glance(observer, [SUSPECT], FATAL_PHI) for observer in OBSERVERS[:3]])
    assert liveness.pair_count == 3
    assert liveness.all_kept

    record_death_of_suspect(liveness, OBSERVERS[3])
    assert liveness.pair_count == 3
    assert liveness.all_kept

    liveness.add_sample(2, [glance(observer, [SUSPECT]) for observer in OBSERVERS[:4]])
    assert not liveness.all_kept
