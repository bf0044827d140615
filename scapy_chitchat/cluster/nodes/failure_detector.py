# SPDX-License-Identifier: GPL-2.0-or-later
"""Models the failure detector of one observer, which has a window of intervals (phi_window.py) for each subject.

In a large cluster, every message raises hundreds of heartbeats, and every round judges hundreds of subjects. Two
shortcuts keep this fast:

- Heartbeats are queued, in one *batch* per message, and only added to the windows when someone needs those.
- A subject is only judged when its verdict may have changed. If it can stay silent for 16 s and still be alive, each
  heartbeat simply postpones its next verdict by 16 s. These deadlines are a column of the observer's ``Replicas``.

The queue refers to subjects by their *place*, which is their index in those columns. For example, if a message at time
10 raises the heartbeats at places 0 and 2, and one at time 11 raises that at place 2::

    _risen   = [0, 2, 2]
    _batches = [(10, 2), (11, 3)]

Places change when replicas are removed or rearranged, so call ``flush`` before doing either.
"""

from array import array
from collections import defaultdict
from collections.abc import Iterable

from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings, Window
from scapy_chitchat.cluster.traffic.digests import FOREVER, Digest, Replicas

_MAX_BATCHES = 64
"""How many messages to queue before updating the windows. A longer queue means fewer updates, but ``Window.patience``
has to allow for this many unseen heartbeats, so subjects come up for judging sooner."""


class FailureDetector:
    """The heartbeats that one generation has read, and when it has to judge each subject again."""

    def __init__(self, generation: int, replicas: Replicas) -> None:
        self._generation = generation
        self._replicas = replicas
        self._windows: dict[int, Window] = {}
        self._risen = array("I")
        """The queue: the place of the subject of each heartbeat that hasn't been added to its window yet."""
        self._batches: list[tuple[int, int]] = []
        """The time of each queued message, and the index in ``_risen`` at which its heartbeats end."""
        self._proven = 0
        """How many entries at the start of ``_risen`` the observer's own digests have confirmed."""
        self._settings: DetectorSettings
        """The settings at the time of the last batch."""

    @property
    def windows(self) -> dict[int, Window]:
        """The window of each subject. Reading this property brings the windows up to date first."""
        if self._risen:
            self._fill_windows()
        return self._windows

    def window_of(self, subject: int) -> Window:
        """Return a subject's window, creating an empty one if its heartbeat has never increased."""
        return self.windows.setdefault(subject, Window())

    def expect_unknown_intervals(self, digest: Digest, now: int) -> None:
        """Record that the observer knew the subjects of its first digest before the capture began.

        The digest came at ``now``. A verdict is unknown as long as intervals from before the capture could change it.
        """
        self._clear_batches()
        self._windows = {subject: Window(now) for subject in digest}

    def forget(self, subjects: Iterable[int]) -> None:
        """Remove the windows of subjects. Call it before their replicas are removed."""
        self.flush()
        for subject in subjects:
            self._windows.pop(subject, None)

    # --- heartbeats ---

    def heartbeats_rose(self, places: list[int], now: int, settings: DetectorSettings) -> None:
        """Record that one message has raised the heartbeats of the subjects at these places."""
        if places:
            self._risen.fromlist(places)
            self._batches.append((now, len(self._risen)))
            self._settings = settings

    def correct(
        self, digest: Digest, previous: Digest, differing: Iterable[int], now: int, settings: DetectorSettings
    ) -> None:
        """Add the heartbeats that came in uncaptured messages, and take back those that the observer never read.

        ``differing`` are the subjects for which the observer's own ``digest`` isn't what we predicted, and ``previous``
        is its digest before that. Call this before correcting the replicas.
        """
        replicas = self._replicas
        risen = []
        unread = set()
        for subject in differing:
            heartbeat = digest.heartbeat_of(subject)
            predicted = replicas.heartbeat_of(subject)
            # A heartbeat of 0 means that the replica is new or was reset. Neither is a sign of life.
            if heartbeat > predicted > 0:
                risen.append(replicas.postpone_verdict(subject, now))
            elif predicted > heartbeat > 0 and previous.heartbeat_of(subject) == heartbeat:
                unread.add(replicas.places[subject])
                replicas.judge_next_round(subject)
        if unread:
            self._remove_unread(unread)
        self.heartbeats_rose(risen, now, settings)
        if len(self._batches) >= _MAX_BATCHES:
            self._fill_windows()
        self._proven = len(self._risen)

    def flush(self) -> None:
        """Add the queued heartbeats to the windows."""
        if self._risen:
            self._fill_windows()

    def _fill_windows(self) -> None:
        """Empty the queue into the windows. Handling all of a subject's heartbeats at once is what saves the time."""
        settings = self._settings
        begin = 0
        times_of: defaultdict[int, list[int]] = defaultdict(list)
        for now, end in self._batches:
            for place in self._risen[begin:end]:
                times_of[place].append(now)
            begin = end
        self._clear_batches()
        windows = self._windows
        judge_later = self._replicas.judge_later
        subject_at = dict(zip(self._replicas.places.values(), self._replicas.places, strict=True))
        for place, times in times_of.items():
            subject = subject_at[place]
            window = windows.get(subject)
            if window is None:
                window = windows[subject] = Window()
            window.report_all(times, settings)
            patience = window.patience(settings, _MAX_BATCHES)
            judge_later(place, patience, times[-1] + patience)

    def _clear_batches(self) -> None:
        self._risen = array("I")
        self._batches = []
        self._proven = 0

    def _remove_unread(self, places: set[int]) -> None:
        """Remove the unconfirmed heartbeats of the subjects at ``places`` from the queue."""
        risen = array("I")
        batches = []
        begin = 0
        for now, end in self._batches:
            for index in range(begin, end):
                if index < self._proven or self._risen[index] not in places:
                    risen.append(self._risen[index])
            batches.append((now, len(risen)))
            begin = end
        self._risen, self._batches = risen, batches

    # --- when to judge ---

    def judge_all_again(self) -> None:
        """Have the observer judge every subject in its next round. Call this when the settings have changed."""
        self.flush()
        for subject in self._replicas:
            self._replicas.judge_next_round(subject)

    def subjects_to_judge(self, now: int) -> list[int]:
        """Return the subjects about which the observer's verdict may have changed by the time ``now``."""
        due = self._replicas.subjects_to_judge(now)
        if due and self._risen:
            # The queued heartbeats may extend some of the deadlines.
            self._fill_windows()
            due = self._replicas.subjects_to_judge(now)
        return due

    def schedule_verdict(self, subject: int, settings: DetectorSettings) -> None:
        """Decide when the observer judges a subject again. Call it after each verdict about the subject."""
        place = self._replicas.places[subject]
        window = self._windows.get(subject)
        if window is None or window.alive is False or subject == self._generation:
            # A dead subject stays dead until its next heartbeat, and an observer never judges itself.
            self._replicas.judge_later(place, -1, FOREVER)
        elif window.alive:
            until = window.last + window.patience(settings, 0)
            self._replicas.judge_later(place, window.patience(settings, _MAX_BATCHES), until)
        else:
            self._replicas.judge_next_round(subject)
