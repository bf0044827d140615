# SPDX-License-Identifier: GPL-2.0-or-later
"""Connects our cluster engine to the judge, and finds the captures that it can be judged on."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import Cluster, Settings
from scapy_chitchat.records.identity import id_of
from tests.support import PCAPS
from tests.support.truth import FAILURE_DETECTOR, NodeRun, Truth, truth_file_of

NOT_TOLD = {"initial_interval": 0.1}
"""The settings to assume if a truth file has none. The crate's default of 5 s doesn't fit those recordings, but any
value from 0.1 to 0.25 s reproduces all their nodes' verdicts."""


class EngineAdapter:
    """Wraps a ``Cluster``, and returns its results in the form of its JSON output.

    The engine is given the failure detector's settings, because no message shows them. It has to work out everything
    else.
    """

    def __init__(self, truth: Truth) -> None:
        settings = {**FAILURE_DETECTOR, **(truth.settings or NOT_TOLD)}
        self._now = 0
        self._cluster = Cluster(
            Settings(
                initial_interval=settings["initial_interval"],
                threshold=settings["phi_threshold"],
                window=int(settings["sampling_window"]),
                max_interval=settings["max_interval"],
            )
        )

    def feed(self, message: CapturedMessage) -> Iterator[Mapping[str, Any]]:
        """Feed a message, and yield the resulting events."""
        self._now = message.datagram.time * 10 ** (9 - message.datagram.decimals)
        for event in self._cluster.feed(message):
            yield event.as_dict()

    def finish(self) -> Iterator[Mapping[str, Any]]:
        """Yield the events that are only known at the end of the capture."""
        for event in self._cluster.finish():
            yield event.as_dict()

    def states(self, time: float, observer: NodeRun) -> Iterator[Mapping[str, Any]]:
        """Yield the state of each cluster. Only this observer is included, because converting all of them is slow."""
        for state in self._cluster.at(max(self._now, round(time * 10**9))):
            wanted = [view for view in state.observers if id_of(view) == observer]
            yield msgspec.structs.replace(state, nodes=[], observers=wanted).as_dict()


def captures_with_truth(folders: Iterable[Path]) -> Iterator[tuple[Path, Path]]:
    """Yield each capture in pcaps/ and these folders that has a truth file, along with that file.

    Captures named old-* are skipped, because their format is older than the protocol versions that we can read.
    """
    seen: set[str] = set()
    for folder in (PCAPS, *folders):
        for capture in sorted(folder.glob("*.pcap*")):
            name, truth = capture.name.partition(".pcap")[0], truth_file_of(capture)
            if truth and name not in seen and not name.startswith("old-"):
                seen.add(name)
                yield capture, truth
