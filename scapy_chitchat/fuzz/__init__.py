# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends hostile messages to a node, watches whether it survives, and reduces what makes it fail.

Read workflows/campaign.py first. Each folder imports only from the lines above it:

    process.py, log.py   run a program, and read the panics in its log
    watchdog.py          stop that program if the fuzzer dies
    strategies/          make cases
    failures/            lists the ways in which a target can fail
    targets/             starts and probes the node, and notices when it stops working
    oracles/             find faults in a node that still answers
    findings/            stores a failure with its case, tries it again and reduces it
    coverage/            keeps the cases that reach new code
    search/              chooses what to send next, and finds the culprit of a failure
    workflows/           does the work of ``fuzz run``, ``reproduce``, ``minimize`` and ``generate``
    reports/             writes the result as JSON, JUnit XML and SARIF

All of them use these terms:

- A **case** is one message or a short sequence. It follows from its strategy, a seed, its number and its **context**,
  which is what is known of the receiver: the same four give the same bytes on every machine.
- A **block** is a piece of a delta, or of a digest in V1. It has a type, a length, and data, which may be compressed.
- An **item** is an entry of a digest, or an operation of a delta.
- A **strategy** makes cases. The strategy ``keys`` attacks the application, and all others attack chitchat.
- A **target** is the node under test. Its **neighbours** are nodes of its cluster that get no cases.
- A **fake node** is a made-up member of the cluster. Most cases are about one or more of them.
- A **lie** is what a section claims about a node: changes, last_gc_version and from_version_excluded.
- A **generation** is a node from one start to the next. Each has a generation_id of its own.
- A **probe** is a Syn that asks the target for all that it holds. The answer also shows that the target lives.
- **patience** is the number of seconds without an answer after which a target counts as dead.
- An **oracle** finds faults in a target that still answers.
- A **campaign** divides a run between the application and chitchat itself.
- A **group** has all failures of one kind. Its name is the place of a panic, or the symptom if there was no panic.
- **wanted**, a parameter of oracles, is a function that gets the name of a group. It returns True if the oracle should
  look for failures of this group. For other groups, the oracle can skip slow checks.
- The **corpus** has cases that reached new code in a target. Other cases are made from them.
- A **finding** is one way in which the target fails, with the smallest case that still has this effect.

From Python, a campaign against a node that is started for it:

    target = watched_target("127.0.0.1:7280", "my-node --listen {listen}")
    campaign = Campaign(target, Plan(seconds=60), Path("findings"))
    campaign.run()
    for finding in campaign.progress.findings:
        print(finding.kind, finding.group, finding.folder)

``Report.of(campaign)`` has the whole result for programs, and ``cases`` yields cases without sending them.
"""

from __future__ import annotations

import sys

from scapy_chitchat.fuzz.findings.finding import CampaignFinding, read_finding
from scapy_chitchat.fuzz.findings.known import Known
from scapy_chitchat.fuzz.oracles import watched_target
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.reports.report import Report
from scapy_chitchat.fuzz.strategies import (
    keys,
    liar,
    lives,
    malformed,
    new_versions,  # noqa: F401
    structured,
    traps,
    variation,
)
from scapy_chitchat.fuzz.strategies.draw import Context
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES, Case, CaseMessages, Strategy, case, cases
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.workflows.campaign import Campaign, CampaignProgress, Plan

__all__ = [
    "STRATEGIES",
    "Campaign",
    "CampaignFinding",
    "CampaignProgress",
    "Case",
    "CaseMessages",
    "Context",
    "Known",
    "Pause",
    "Plan",
    "Report",
    "Strategy",
    "Target",
    "TargetDownError",
    "case",
    "cases",
    "keys",
    "liar",
    "lives",
    "malformed",
    "read_finding",
    "structured",
    "traps",
    "variation",
    "watched_target",
]

# These modules were released directly below this package. As with os.path, an entry in sys.modules keeps each path.
for _module in (keys, liar, lives, malformed, structured, traps, variation):
    sys.modules[_module.__name__.replace(".strategies.", ".")] = _module
