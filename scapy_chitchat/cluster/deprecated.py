# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps old code working: ``Cluster`` used to be the name of ``Membership``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scapy_chitchat.deprecated import warn

if TYPE_CHECKING:
    from scapy_chitchat.node.members import Membership


class MembershipAsCluster:
    """The base class that lets ``Cluster`` still create a ``Membership``, as it did in earlier versions.

    A Membership is a cluster_id and its members.
    """

    def __new__(cls, *arguments: Any, **named: Any) -> Any:
        """Return an instance of the class. If a cluster_id is given, return a Membership: this is deprecated."""
        has_cluster_id = "cluster_id" in named or (arguments and isinstance(arguments[0], str))
        is_user_subclass = MembershipAsCluster not in cls.__bases__  # its arguments could mean anything
        if is_user_subclass or not has_cluster_id:
            return super().__new__(cls)
        from scapy_chitchat.node.members import Membership

        warn("Cluster(cluster_id, members)", "Membership(cluster_id, members)")
        return Membership(*arguments, **named)

    @classmethod
    def from_json(cls, text: str | bytes) -> Membership:
        """Return the Membership that JSON describes. Deprecated."""
        from scapy_chitchat.node.members import Membership

        warn("Cluster.from_json", "Membership.from_json")
        return Membership.from_json(text)
