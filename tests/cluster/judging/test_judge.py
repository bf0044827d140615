# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the ``Judge`` that test_engine_accuracy.py relies on, with a fake engine that answers from the truth.

The fake should get a perfect score. When we plant an error in its answers, the judge should find it.
"""

import pytest

from tests.support.captures import STORY_PCAP
from tests.support.engine_runs import cached_messages
from tests.support.judging.score import UNEXPLAINED, Judge
from tests.support.judging.traffic import CAPTURE_VARIANTS
from tests.support.truth import read_truth, truth_file_of


class CheatingEngine:
    """An engine that ignores the messages, and answers from the truth.

    ``tamper`` is called with each state before it is returned. ``final_event`` is the kind of the only event.
    """

    def __init__(self, truth, tamper, final_event):
        self._views = {view.answered: view for view in (*truth.samples, *truth.states)}
        self._tamper = tamper
        self._final_event = final_event

    def feed(self, message):
        return []

    def finish(self):
        return [{"event": self._final_event}]

    def states(self, time, observer):
        view = self._views[time]
        replicas = [true_replica(view, subject) for subject in view.live | view.dead | view.nodes.keys()]
        state = {"predicted": 1.0, "observers": [{**view.observer._asdict(), "replicas": replicas}]}
        self._tamper(state)
        return [state]


def true_replica(view, subject):
    """Return the JSON for what a node said about ``subject``. Until the end, it only says whether that is alive."""
    held = view.nodes.get(subject)
    key_values = held.key_values if held else {}
    return {
        **subject._asdict(),
        "heartbeat": held and held.heartbeat,
        "last_gc_version": held and held.last_gc_version,
        "max_version": held and held.max_version,
        "alive": subject in view.live,
        "key_values": {key: {**value._asdict(), "certain": True} for key, value in key_values.items()},
    }


@pytest.fixture(scope="module")
def truth():
    return read_truth(truth_file_of(STORY_PCAP))


@pytest.fixture(scope="module")
def messages():
    return cached_messages(STORY_PCAP)


@pytest.fixture(scope="module")
def score_with(truth, messages):
    """A function that scores a ``CheatingEngine``."""
    # The judge only uses the messages to excuse differences, so the end of the capture is enough, and much quicker.
    last_messages = messages[-1000:]

    def score(tamper=lambda state: None, final_event="gap"):
        return Judge(CheatingEngine(truth, tamper, final_event), truth, last_messages, last_messages).run()

    return score


def replicas_in(state):
    return [replica for observer in state["observers"] for replica in observer["replicas"]]


def values_in(state):
    return [value for replica in replicas_in(state) for value in replica["key_values"].values()]


def certain_value(*, version):
    return {"value": "", "version": version, "status": "Set", "certain": True}


def test_engine_that_copies_the_truth_gets_a_perfect_score(score_with):
    score = score_with()
    # The lower bounds show that plenty was compared.
    assert score.pairs_equal == score.pairs > 40
    assert score.key_values_equal == score.certain == score.key_values > 400
    assert score.samples_equal == score.samples > 200
    assert score.false == 0
    assert score.later == 0
    assert score.contradictions == 0
    assert score.reasons == {}


# --- key-values ---


def change_values(state):
    for value in values_in(state):
        value["value"] += "?"


def lower_versions(state):
    for value in values_in(state):
        value["version"] -= 1


def invent_keys(state):
    for replica in replicas_in(state):
        if replica["max_version"]:
            replica["key_values"]["never set"] = certain_value(version=replica["max_version"])


def invent_a_node(state):
    for observer in state["observers"]:
        invented = {"node_id": "invented", "alive": None, "key_values": {"k": certain_value(version=1)}}
        observer["replicas"].append({**observer["replicas"][0], **invented})


@pytest.mark.parametrize("tamper", [change_values, lower_versions, invent_keys, invent_a_node])
def test_wrong_value_marked_as_certain_is_counted_as_false(score_with, truth, tamper):
    assert score_with(tamper).false >= len(truth.states) > 10


def mark_replicas_presumed(state):
    for replica in replicas_in(state):
        replica["presumed"] = True


def mark_values_uncertain(state):
    for value in values_in(state):
        value["certain"] = False


@pytest.mark.parametrize("add_caveat", [mark_replicas_presumed, mark_values_uncertain])
def test_wrong_value_marked_as_uncertain_is_not_counted_as_false(score_with, add_caveat):
    def tamper(state):
        change_values(state)
        add_caveat(state)

    score = score_with(tamper)
    assert score.certain == 0
    assert score.false == 0
    assert score.key_values_equal == 0


def test_max_version_that_is_too_high_is_counted_as_unexplained(score_with):
    def raise_max_versions(state):
        for replica in replicas_in(state):
            if replica["max_version"]:
                replica["max_version"] += 1

    score = score_with(raise_max_versions)
    assert score.pairs_equal < score.pairs / 4
    assert score.reasons["max_version", UNEXPLAINED] == score.pairs - score.pairs_equal


# --- liveness and events ---


def test_dead_node_shown_as_alive_is_counted_as_unexplained(truth, messages):
    def make_all_alive(state):
        for replica in replicas_in(state):
            replica["alive"] = True

    # This needs all the messages, because the judge excuses wrong verdicts if it hasn't heard from the observer.
    score = Judge(CheatingEngine(truth, make_all_alive, final_event="gap"), truth, messages, messages).run()
    samples_with_dead_nodes = sum(bool(view.dead) for view in truth.samples)
    assert samples_with_dead_nodes > 20
    assert score.samples_equal == score.samples - samples_with_dead_nodes
    assert score.reasons["liveness", UNEXPLAINED] == samples_with_dead_nodes


def test_unknown_liveness_is_counted_as_open_rather_than_equal(score_with):
    def make_one_unknown(state):
        replicas_in(state)[0]["alive"] = None

    score = score_with(make_one_unknown)
    assert score.samples_open == score.samples
    assert score.samples_equal == 0


def test_only_contradiction_events_are_counted_as_contradictions(score_with):
    assert score_with(final_event="contradiction").contradictions == 1
    assert score_with(change_values).contradictions == 0


# --- the incomplete variants of a capture ---


def test_capture_variants_drop_the_messages_that_their_names_say(messages):
    kept = {name: select(messages) for name, select in CAPTURE_VARIANTS.items()}
    assert kept["whole"] == messages
    assert len(kept["5 % missing"]) / len(messages) == pytest.approx(0.95, abs=0.02)
    assert len(kept["30 % missing"]) / len(messages) == pytest.approx(0.70, abs=0.04)
    assert kept["from the middle"] == messages[len(messages) // 2 :]
    assert 0 < len(kept["one node's"]) < len(messages)


@pytest.mark.parametrize("variant", CAPTURE_VARIANTS)
def test_capture_variant_selects_the_same_messages_every_time(messages, variant):
    select = CAPTURE_VARIANTS[variant]
    assert select(messages) == select(messages)
