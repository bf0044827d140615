# SPDX-License-Identifier: GPL-2.0-or-later
"""A failure of a target, and its kinds."""

from dataclasses import dataclass
from typing import Literal

from scapy_chitchat.fuzz.log import is_in_rusts_library
from scapy_chitchat.fuzz.strategies.registry import CaseMessages

Kind = Literal[
    "panic",
    "exit",
    "silence",
    "poisoned",
    "immortal",
    "amnesia",
    "stuck",
    "growth",
    "slow",
    "amplification",
    "check",
]
"""What went wrong: the node died or hung, its state is corrupt, it uses too many resources, or its check fails."""

FATAL_KINDS = ("panic", "exit", "silence")
"""The kinds of failure that leave no working node behind."""

COST_KINDS = ("growth", "slow")
"""The kinds that are measured in the memory and CPU time of the node's process."""


@dataclass(frozen=True)
class Failure:
    """One way in which a target fails."""

    symptom: str
    """A sentence that is the same in every run."""
    place: str = ""
    """The line of source code at which the target panicked."""
    stderr: str = ""
    kind: Kind = "silence"
    by_design: bool = False
    """True if this isn't the node's fault: chitchat has no authentication, so anybody can cause it."""
    shown_by: CaseMessages = ()
    """Messages that make the failure visible after the case, such as a question whose answer is too large."""
    path: str = ""
    """The source file of a panic, as the log has it."""
    release: str = ""
    """The release of chitchat, if the panic is in a vendored copy of it."""

    @property
    def has_own_place(self) -> bool:
        """True if the location identifies a single bug. Otherwise, different bugs may share this group."""
        return bool(self.place) and not is_in_rusts_library(self.path)

    @property
    def group(self) -> str:
        """The name that reports give to all failures of this kind: the place of a panic, otherwise the symptom."""
        return self.place or self.symptom
