# SPDX-License-Identifier: GPL-2.0-or-later
"""Looks up what the nodes in a simulation really did, thought and knew. Times are seconds from its start."""

from bisect import bisect_left
from collections import defaultdict
from functools import cached_property
from itertools import chain

from scapy_chitchat.records.codec import decode
from tests.support.trust.simulation import address_of
from tests.support.trust.stories import WARM_UP

_SPREAD = 3
"""For how many seconds a version may still count as news."""
_SYN = b"\0"


class NodeTruth:
    """Answers from the story, the nodes' own views and their datagrams, without using the cluster engine."""

    def __init__(self, simulation):
        self._views = simulation.views
        self.pods = [pod for machine in simulation.story.machines for pod in machine.pods]
        self._pauses = [fault for fault in simulation.story.faults if fault.kind == "pause"]
        self._sent = defaultdict(list)
        for datagram in sorted(simulation.datagrams):
            self._sent[address_of(datagram.source)].append(datagram)

    def named(self, name):
        return [pod for pod in self.pods if pod.name == name]

    def running(self, since, until):
        """Return the pods that ran for the whole of a period."""
        return [pod for pod in self.pods if pod.since <= since and until < pod.until]

    def sent_by(self, pod, since, until):
        sent = self._sent[pod.host]
        return sent[bisect_left(sent, (max(since, pod.since),)) : bisect_left(sent, (min(until, pod.until),))]

    def holders(self, verdict, name, since, until):
        """Return the other pods that considered a node "alive" or "dead" at some point in a period."""
        # Views only have names, so they don't show that one generation is dead while another is alive.
        has_other_generation = sum(pod.since < until for pod in self.named(name)) > 1
        holders = []
        for pod in self.pods:
            if pod.until < since or until < pod.since or (pod.name == name and not has_other_generation):
                continue
            views = [view for view in self._views[pod.host] if pod.since <= view["at"] <= min(until, pod.until)]
            earlier = sum(view["at"] < since for view in views)
            held = {"alive" if name in view["live"] else "dead" for view in views[max(earlier - 1, 0) :]}
            if has_other_generation or self._may_have_unreported_death(pod, name, since, until):
                held.add("dead")
            if verdict in held:
                holders.append(pod)
        return holders

    def _may_have_unreported_death(self, observer, name, since, until):
        """Views are reported once a second, so they miss a pod's last round, and the instant after it was paused."""
        if observer.until < until and not any(pod.name == name for pod in self.running(since, observer.until)):
            return True
        pauses = [span for fault in self._pauses if observer in fault.machines[0].pods for span in fault.spans]
        return any(since <= end <= until for _, end in pauses)

    def is_missing(self, pod, name, version, time):
        """Return whether a pod's next digest shows that it doesn't have a version of a node's keys."""
        for datagram in self.sent_by(pod, time, time + 2):
            if digest := getattr(decode(datagram.payload), "digest", None):
                return not any(entry.node_id == name and entry.max_version >= version for entry in digest)
        return False

    def is_old(self, name, version, time):
        """Return whether a version of a node's keys, seen at ``time``, was set well before the capture began."""
        announced = self._announced(name, version, time)
        return bool(announced) and max(announced) < WARM_UP - _SPREAD

    def is_news(self, name, version, time):
        """Return whether a version of a node's keys was set during the capture, and only just before ``time``."""
        announced = self._announced(name, version, time)
        return bool(announced) and min(announced) > max(WARM_UP + _SPREAD, time - _SPREAD)

    def _announced(self, name, version, time):
        """Return when a Syn first listed a version, for each generation of the node that had it by ``time``."""
        times = []
        for first_listed in self._first_listed[name].values():
            listed = [sent for number, sent in first_listed.items() if number >= version]
            if listed and min(listed) < time + _SPREAD:
                times.append(min(listed))
        return times

    @cached_property
    def _first_listed(self):
        """When a Syn first listed each max_version, by node_id and then by generation_id."""
        first_listed, previous_syn = defaultdict(lambda: defaultdict(dict)), {}
        for sent, _, source, _, payload in sorted(chain.from_iterable(self._sent.values())):
            if payload[3:4] == _SYN and previous_syn.get(source) != payload:
                previous_syn[source] = payload
                for entry in decode(payload).digest:
                    first_listed[entry.node_id][entry.generation_id].setdefault(entry.max_version, sent)
        return first_listed
