# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the rules in diagnosis/finders/links.py, which find lossy and slow links from the outcomes of requests.

The nodes have one-letter names, and "ab" is the link for requests from a to b. Each link has one request per second,
written as its response time in milliseconds, or LOST.
"""

from statistics import median_low

import pytest
from msgspec.structs import replace

from scapy_chitchat.analysis.conditions.faults import _status_of
from scapy_chitchat.cluster.results.reachability import Link
from scapy_chitchat.cluster.traffic.requests import Outcome
from scapy_chitchat.diagnosis.finders.links import failing_links
from scapy_chitchat.diagnosis.finders.log import EpisodeLog
from scapy_chitchat.diagnosis.incidents import incidents_of
from scapy_chitchat.util.units import MILLISECOND, SECOND
from tests.support.diagnosing import cluster_facts

NOW = 100
"""The time of ``cluster_facts``, in seconds."""
LOST = None
FAST = 0.4
HEALTHY_MINUTE = [FAST] * 60
BURSTY_MINUTE = [FAST, FAST, 250, FAST] * 15


def link(ends, requests, *, slow_ones_are_large=False, lost_ones_are_v1=False):
    """Return a link whose last request was sent a second before NOW."""
    outcomes = []
    for index, milliseconds in enumerate(requests):
        is_lost = milliseconds is LOST
        outcome = Outcome(
            time=(NOW - len(requests) + index) * SECOND,
            response_time=None if is_lost else int(milliseconds * MILLISECOND),
            is_timed=not is_lost and milliseconds != 1000,  # like the engine, distrust exactly one second
            is_large=slow_ones_are_large and not is_lost and milliseconds > FAST,
            is_v1_syn=lost_ones_are_v1 and is_lost,
            returned=index,  # messages keep arriving in the other direction
            is_lost=is_lost,
            is_unread=is_lost,
        )
        outcomes.append(outcome)
    recent = [outcome.response_time for outcome in outcomes[-15:] if outcome.response_time is not None]
    source, destination = ends
    return Link(source, destination, outcomes, response_time=median_low(recent) if recent else None)


def full_mesh(nodes, requests):
    return [link(source + destination, requests) for source in nodes for destination in nodes if source != destination]


def healthy_links():
    """Return links between four other nodes, which show the rules what is normal."""
    return full_mesh("wxyz", HEALTHY_MINUTE)


def episodes(*links, **facts):
    return list(failing_links(cluster_facts(links=links, **facts)))


def findings(*links, **facts):
    """Return the kind and the blamed nodes of each episode, such as "lossy ab"."""
    return [f"{episode.kind} {''.join(episode.nodes)}" for episode in episodes(*links, **facts)]


# --- lost requests ---


@pytest.mark.parametrize(
    ("deaf_at", "direction"),
    [
        pytest.param(0, "from b to a", id="never deaf"),
        pytest.param(89, "from b to a", id="deaf until ten rounds before the last loss"),
        pytest.param(90, "from a to b", id="deaf since then"),
    ],
)
def test_silent_receiver_is_only_blamed_for_not_reading_if_it_was_recently_deaf(deaf_at, direction):
    outcomes = [replace(outcome, returned=0, is_unread=False) for outcome in link("ab", [LOST] * 60).outcomes]
    (episode,) = episodes(Link("a", "b", outcomes, deaf_at=deaf_at * SECOND), *healthy_links())
    assert direction in episode.words(episode).text


@pytest.mark.parametrize(
    ("requests", "expected"),
    [
        pytest.param([LOST, FAST, FAST] * 10, ["lossy ab"], id="ten losses"),
        pytest.param([LOST, FAST, FAST] * 9, [], id="nine losses"),
        pytest.param([LOST] * 8, [], id="short outage"),
        pytest.param([LOST, FAST] * 10 + HEALTHY_MINUTE, [], id="ten losses a minute ago"),
    ],
)
def test_link_is_lossy_after_ten_recent_losses(requests, expected):
    assert findings(link("ab", requests), *healthy_links()) == expected


def test_loss_rate_below_10_percent_is_not_reported():
    one_in_twelve = ([FAST] * 11 + [LOST]) * 8
    assert findings(link("ab", one_in_twelve), link("ac", one_in_twelve)) == []


def test_single_losses_are_weighed_against_a_nodes_healthy_links():
    """In a large cluster, each link has so few requests that one loss is a large fraction of them."""
    peers = [f"peer-{number}" for number in range(60)]
    with_one_loss = [link(("a", peer), [LOST] + [FAST] * age) for age, peer in enumerate(peers[:12])]
    without_losses = [link(("a", peer), [FAST] * 6) for peer in peers[12:]]
    assert findings(*with_one_loss) == ["lossy a"]
    assert findings(*with_one_loss, *without_losses) == []


def test_node_with_losses_from_all_its_peers_is_blamed_alone():
    lossy_links = [link(peer + "a", [LOST, FAST] * 20) for peer in "wxyz"]
    assert findings(*lossy_links, *healthy_links()) == ["lossy a"]


def test_link_that_loses_only_v1_syns_is_reported_as_ignored():
    assert findings(link("ab", [LOST, FAST] * 20, lost_ones_are_v1=True)) == ["ignored b"]


def test_link_that_loses_v1_syns_and_answers_nothing_else_is_lossy():
    assert findings(link("ab", [LOST] * 20, lost_ones_are_v1=True)) == ["lossy ab"]


@pytest.mark.parametrize(
    ("ends", "facts"),
    [
        pytest.param("ab", {"lags": {"b": 9}}, id="its keys do not reach its peers"),
        pytest.param("ba", {"starved": frozenset("b")}, id="its peers' keys do not reach it"),
    ],
)
def test_lossy_link_is_blamed_on_the_end_whose_keys_are_not_spreading(ends, facts):
    assert findings(link(ends, [LOST] * 20), *healthy_links(), **facts) == ["lossy b"]


@pytest.mark.parametrize(("requests_are_large", "direction"), [(True, "from a to b"), (False, "from b to a")])
def test_lost_large_messages_are_the_answers_if_the_requests_were_small(requests_are_large, direction):
    lossy = link("ab", [LOST] * 20)
    # Four small requests are lost in either case, so the simpler rule for "only large requests fail" doesn't apply.
    for outcome in lossy.outcomes[:8] + lossy.outcomes[12:]:
        outcome.is_large = requests_are_large
    (episode,) = episodes(lossy, starved=frozenset("a"))
    assert f"Large messages {direction} are being lost (heartbeats" in episode.words(episode).text


def test_late_large_requests_are_lossy_only_if_they_last_8_seconds():
    for_4_seconds = HEALTHY_MINUTE + [800] * 5
    assert "lossy ab" not in findings(link("ab", for_4_seconds, slow_ones_are_large=True))
    for_12_seconds = [2] + [FAST, FAST, 800] * 5  # an earlier large request still got through in 2 ms
    assert findings(link("ab", for_12_seconds, slow_ones_are_large=True)) == ["lossy ab"]


@pytest.mark.parametrize(
    ("requests", "label"),
    [([LOST, FAST] * 20, "packet loss"), ([LOST] * 20, "link blocked"), ([FAST, 800] * 20, "messages delayed")],
)
def test_loss_a_total_block_and_delay_have_different_labels(requests, label):
    (episode,) = episodes(link("ab", requests, slow_ones_are_large=True))
    assert _status_of(episode, "warning").label == label


# --- loss on all links ---

LOSSY_MINUTE = [LOST, FAST, FAST] * 20


@pytest.mark.parametrize("nodes", ["abc", "abcd", "abcdefghij"])
def test_equal_loss_on_all_links_is_one_episode_about_all_nodes(nodes):
    assert findings(*full_mesh(nodes, LOSSY_MINUTE)) == [f"lossy {nodes}"]


def test_loss_on_all_links_does_not_linger_on_some_after_it_has_ended():
    assert findings(*full_mesh("abcd", LOSSY_MINUTE + [FAST] * 10)) == []


def test_large_messages_failing_on_all_links_is_one_episode():
    links = [link(ends, [FAST, 800] * 20, slow_ones_are_large=True) for ends in ("ab", "bc", "ca")]
    (episode,) = episodes(*links)
    assert episode.words(episode).text.startswith("Large messages among 3 nodes")


def test_bad_node_is_still_blamed_if_all_links_lose_a_little():
    bad_links = [link(peer + "a", LOSSY_MINUTE) for peer in "wxyz"]
    assert findings(*bad_links, *full_mesh("wxyz", [*HEALTHY_MINUTE, LOST])) == ["lossy a"]


@pytest.mark.parametrize(("site", "marked"), [("abcd", "abcdwxyz"), ("abc", "abcwxyz"), ("ab", "ab")])
def test_loss_between_two_sites_marks_both_unless_one_is_much_smaller(site, marked):
    between = [link(near + far, LOSSY_MINUTE) for near in site for far in "wxyz"]
    (episode,) = episodes(*between, *full_mesh(site, HEALTHY_MINUTE), *healthy_links())
    assert "".join(episode.nodes) == marked
    assert not episode.is_widespread


@pytest.mark.parametrize(
    ("blocked", "expected"),
    [
        pytest.param(["be"], ["lossy abcdef", "lossy be"], id="one link"),
        pytest.param(["ab", "cd"], ["lossy abcdef", "lossy ab", "lossy cd"], id="two links"),
        pytest.param(["ab", "ac", "ad", "ae", "af"], ["lossy bcdef", "lossy a"], id="one node"),
    ],
)
def test_loss_on_all_links_is_not_blamed_on_other_nodes_if_some_links_are_worse(blocked, expected):
    pairs = set(map(frozenset, blocked))
    lossy = [other for other in full_mesh("abcdef", LOSSY_MINUTE) if other.ends not in pairs]
    assert findings(*lossy, *(link(ends, [LOST] * 60) for ends in blocked)) == expected


@pytest.mark.parametrize("is_really_widespread", [True, False])
def test_first_impression_of_a_loss_gives_way_to_the_lasting_one(is_really_widespread):
    (widespread,) = episodes(*full_mesh("abcde", LOSSY_MINUTE))
    (local,) = episodes(link("ab", LOSSY_MINUTE))
    first, lasting = (local, widespread) if is_really_widespread else (widespread, local)
    both = [replace(first, until=first.since + 10 * SECOND), replace(lasting, last_found=NOW * SECOND)]
    assert [incident.main.nodes for incident in incidents_of(both, NOW * SECOND, (0, NOW * SECOND))] == [lasting.nodes]


def test_loss_on_all_links_is_not_a_repeat_of_an_earlier_fault_on_some():
    (widespread,) = episodes(*full_mesh("abc", LOSSY_MINUTE))
    (local,) = episodes(link("ab", LOSSY_MINUTE))
    earlier = replace(local, since=SECOND, until=10 * SECOND)
    assert len(list(incidents_of([earlier, widespread], NOW * SECOND, (0, NOW * SECOND)))) == 2


def test_loss_on_all_links_continues_when_one_link_gets_worse():
    links = full_mesh("abcde", LOSSY_MINUTE)
    facts, log = cluster_facts(links=links), EpisodeLog()
    log.update(episodes(*links), facts)
    assert [episode.until for episode in log.episodes(episodes(link("ab", [LOST] * 20)), facts)] == [None, None]


# --- when losses begin and end ---


@pytest.mark.parametrize(
    ("earlier_requests", "may_be_older"),
    [pytest.param([], True, id="lossy from the start"), pytest.param(HEALTHY_MINUTE, False, id="healthy at first")],
)
def test_losses_may_be_older_than_the_capture_unless_the_link_was_healthy(earlier_requests, may_be_older):
    (episode,) = episodes(link("ab", earlier_requests + [FAST, LOST] * 15))
    assert episode.may_be_older == may_be_older


@pytest.mark.parametrize(
    ("later_requests", "ending"),
    [
        pytest.param([], "unknown", id="no more requests"),
        pytest.param([LOST], "unknown", id="another loss"),
        pytest.param([FAST], "recovered", id="an answer"),
    ],
)
def test_lossy_link_counts_as_recovered_only_after_an_answer(later_requests, ending):
    lossy = link("ab", [LOST] * 20)
    lossy.outcomes.pop()  # leave the last second free for the later request
    log = EpisodeLog()
    log.update(episodes(lossy), cluster_facts())

    (episode,) = log.episodes([], cluster_facts(links=[link("ab", later_requests), *healthy_links()]))
    assert episode.ending == ending


@pytest.mark.parametrize(
    ("later_requests", "is_over"),
    [
        pytest.param([FAST] * 5 + [LOST] + [FAST] * 2, False, id="one more loss"),
        pytest.param([FAST] * 25, True, id="no more losses"),
    ],
)
def test_lossy_episode_stays_open_while_occasional_losses_continue(later_requests, is_over):
    requests = [FAST, LOST] * 20 + later_requests
    link_back_then = link("ab", requests)
    del link_back_then.outcomes[-len(later_requests) :]
    facts_back_then = cluster_facts(links=[link_back_then])._replace(now=(NOW - len(later_requests)) * SECOND)
    log = EpisodeLog()
    log.update(failing_links(facts_back_then), facts_back_then)

    (episode,) = log.episodes([], cluster_facts(links=[link("ab", requests)]))
    assert (episode.until is not None) == is_over


# --- slow answers ---


def test_slow_warning_names_only_the_peers_whose_answers_were_slow():
    slow_links = [link("a" + peer, [90] * 9) for peer in "bc"]
    fast_links = [link("a" + peer, HEALTHY_MINUTE) for peer in "xyz"]
    (episode,) = episodes(*slow_links, *fast_links)
    assert episode.words(episode).text.startswith("Answers from 2 nodes (b and c) to a are slow")


@pytest.mark.parametrize(
    ("bursty", "healthy", "expected"),
    [
        pytest.param(["ab"], ["ac", "ad"], "slow b", id="a's other links are fine"),
        pytest.param(["ab", "ac", "ad"], [], "slow a", id="all of a's links are late"),
        pytest.param(["ab"], ["ac", "bc"], "slow ab", id="both have a link that is fine"),
    ],
)
def test_bursts_of_late_answers_are_blamed_on_what_the_links_have_in_common(bursty, healthy, expected):
    links = [link(ends, BURSTY_MINUTE) for ends in bursty] + [link(ends, HEALTHY_MINUTE) for ends in healthy]
    assert findings(*links) == [expected]


@pytest.mark.parametrize(
    ("slow", "fast", "expected"),
    [
        pytest.param(["aw", "ax", "ay", "az"], "wa", "slow a", id="all links of a node"),
        pytest.param(["ab"], "ba", "slow ab", id="one link"),
    ],
)
def test_link_is_reported_even_if_only_one_direction_is_slow(slow, fast, expected):
    """A capture on a node's host sees that node's own answers at once, however slow the network is."""
    slow_links = [link(ends, [200] * 9) for ends in slow]
    assert findings(*slow_links, link(fast, HEALTHY_MINUTE), *healthy_links()) == [expected]


def test_bursts_on_every_link_are_not_reported():
    """The capturing host may simply be busy."""
    assert findings(*full_mesh("abcde", BURSTY_MINUTE)) == []


@pytest.mark.parametrize(
    ("requests", "other_link"),
    [
        pytest.param([0, 1000] * 30, HEALTHY_MINUTE, id="timestamps in whole seconds"),
        pytest.param([0, 100] * 30, HEALTHY_MINUTE, id="timestamps in tenths of a second"),
        pytest.param([90, 180] * 30, [90], id="all nodes are far apart"),
        pytest.param([FAST, 250] * 9, HEALTHY_MINUTE, id="only nine late answers"),
        pytest.param([40] * 60, HEALTHY_MINUTE, id="below 50 ms"),
    ],
)
def test_harmless_or_inconclusive_delays_are_not_reported_as_slow(requests, other_link):
    assert findings(link("ab", requests), link("ac", other_link)) == []
