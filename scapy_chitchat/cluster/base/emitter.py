# SPDX-License-Identifier: GPL-2.0-or-later
"""Creates events, filling in the cluster's current time and the IDs of the generations involved."""

from collections.abc import Callable

from scapy_chitchat.cluster.base.clock import ClusterClock
from scapy_chitchat.cluster.base.events import Event, Kind
from scapy_chitchat.records.identity import ChitchatId

Emit = Callable[..., None]
"""The type of ``EventEmitter.emit``. The parts of the engine only get this function, so a test can pass its own."""


class EventEmitter:
    """Appends one cluster's events to the ``events`` queue, which all clusters share."""

    def __init__(self, cluster_id: str, ids: list[ChitchatId], clock: ClusterClock, events: list[Event]) -> None:
        self._cluster_id = cluster_id
        self._ids = ids
        self._clock = clock
        self._events = events

    def emit(self, event: Kind, subject: int | None, observer: int | None = None, **fields: object) -> None:
        """Add an event about a subject. ``observer``: the generation whose verdict or replica it is about, if any."""
        node_id = generation_id = None
        if subject is not None:
            node_id, generation_id, _ = self._ids[subject]
        self._events.append(
            Event(
                time=self._clock.time,
                decimals=self._clock.decimals,
                frame=self._clock.frame,
                event=event,
                cluster_id=self._cluster_id,
                observer=self._ids[observer] if observer is not None else None,
                node_id=node_id,
                generation_id=generation_id,
                **fields,  # type: ignore[arg-type]
            )
        )
