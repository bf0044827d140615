# SPDX-License-Identifier: GPL-2.0-or-later
"""Conclude from the names that Kubernetes gives to pods which ones were replaced or scaled down."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from functools import lru_cache
from typing import NamedTuple

from scapy_chitchat.cluster.lifetimes import Absence
from scapy_chitchat.cluster.liveness import SECOND

_RANDOM = "[bcdfghjklmnpqrstvwxz2456789]"
_POD = re.compile(rf"(?P<deployment>.+)-(?P<replica_set>{_RANDOM}{{6,10}})-{_RANDOM}{{5}}")
"""The name of a pod of a Deployment: the name of the Deployment, the hash of the ReplicaSet, and five characters."""
_CUT_POD = re.compile(rf"(?=.{{63}}$)(?P<deployment>.+?)(-(?P<replica_set>{_RANDOM}{{,10}}))?{_RANDOM}{{5}}")
"""The same if the name is long: Kubernetes cuts it to 58 characters before it adds the five."""
_MEMBER = re.compile(r"(?P<set>.+)-(?P<number>\d+)")
"""The name of a pod of a StatefulSet. The pods with the highest numbers are removed first."""
_STARTS_BEFORE = 45 * SECOND
"""The longest time by which a successor starts before a pod ends: Kubernetes gives the pod 30 s to end."""
_UPDATE_BEFORE = 600 * SECOND
"""The same during an update of the Deployment, when the successor has to be ready first."""
_STARTS_AFTER = 600 * SECOND
"""The longest time from the end of a pod to its successor's start. Kubernetes waits five minutes for a lost machine."""
_SIBLINGS = 10 * SECOND
"""The time within which the pods of one ReplicaSet start together. None of them is the successor of another."""


class Pod(NamedTuple):
    """A pod of a Deployment."""

    started: int
    name: str


@lru_cache(maxsize=4096)
def _parts_of(name: str) -> re.Match[str] | None:
    return _POD.fullmatch(name) or _CUT_POD.fullmatch(name)


def deployment_of(name: str) -> str | None:
    """Return the name of a pod's Deployment; None if the name is not that of such a pod."""
    parts = _parts_of(name)
    return parts["deployment"] if parts else None


def pods_in(starts: Iterable[tuple[int, str]]) -> list[Pod]:
    """Return the pods of Deployments among the sorted ``starts`` of generations, each with its first start."""
    pods: dict[str, Pod] = {}
    for started, name in starts:
        if deployment_of(name):
            pods.setdefault(name, Pod(started, name))
    return list(pods.values())


def succeeds(pod: Pod, gone: Absence) -> bool:
    """Return whether a pod may have replaced a node that is gone."""
    new, old = _parts_of(pod.name), _parts_of(gone.node_id)
    if new is None or old is None or new["deployment"] != old["deployment"]:
        return False
    before, earliest = _UPDATE_BEFORE, gone.started
    if new["replica_set"] == old["replica_set"]:
        before, earliest = _STARTS_BEFORE, gone.started + _SIBLINGS
    is_in_time = not gone.lived or gone.since - before <= pod.started <= gone.since + _STARTS_AFTER
    return pod.started > earliest and is_in_time and pod.name != gone.node_id


def may_be_scaled_down(gone: Iterable[str], live: Collection[str]) -> bool:
    """Return whether the ``gone`` nodes are pods of one StatefulSet whose live pods count from 0, without a gap."""
    name, *others = {member["set"] if (member := _MEMBER.fullmatch(node)) else "" for node in gone}
    left = {pod for pod in live if pod.rpartition("-")[0] == name}
    return bool(name and left) and not others and left == {f"{name}-{number}" for number in range(len(left))}
