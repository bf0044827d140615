# SPDX-License-Identifier: GPL-2.0-or-later
"""Lists the ways in which a target can fail, with everything that reports, ``--known`` and the manual need.

To add one, define it here, and report it from the code that can detect it: an oracle (oracles/) if the node still
answers, or targets/classifier.py if it doesn't. Then run ``python -m tools.regenerate``, which adds the failure to
docs/reference/fuzzing.md, using the string below its definition as the explanation.

Panics with a location and exits don't need an entry, because they are named after the location or the exit code. Nor
does a new reason for a crash: add that to ``_CRASHES`` in fuzz/log.py. Users who accept a group with ``--known``
automatically accept any new reasons for it, but not a new entry.
"""

from typing import Literal, NamedTuple

from scapy_chitchat.fuzz.failures.failure import Failure, Kind

Need = Literal["", "witness", "neighbours"]


class CatalogueEntry(NamedTuple):
    """What is known about a group of failures."""

    failure: Failure
    title: str
    """The sentence that names it in reports."""
    of_crate: bool
    """True if the published chitchat crate fails in this way, so that ``--known crate`` accepts it."""
    needs: Need
    """What a target must have for the failure to be visible. Without that, passing a case proves nothing."""


ENTRIES: dict[str, CatalogueEntry] = {}
"""The entry of each group, in the order of this file."""


def _define(
    group: str,
    *,
    kind: Kind,
    title: str,
    by_design: bool = False,
    of_crate: bool = False,
    needs: Need = "",
) -> Failure:
    """Add an entry, and return its failure.

    Never reword a ``group`` or a ``title``. Users' ``--known`` files match on both, with wildcards. The group is also
    stored in findings and in SARIF fingerprints, and the title names the finding's folder and its JUnit test.
    """
    failure = Failure(group, kind=kind, by_design=by_design)
    ENTRIES[group] = CatalogueEntry(failure, title, of_crate, needs)
    return failure


def groups_needing(need: Need) -> set[str]:
    """Return the groups whose failures are visible only if the target has the witness, or neighbours."""
    return {group for group, entry in ENTRIES.items() if entry.needs == need}


# --- the node has stopped working (targets/classifier.py) ---

SILENCE = _define("no longer answers a Syn", kind="silence", title="The node no longer answers a Syn")
"""The node has stopped responding, although it hasn't panicked or exited."""

PANICKED = _define("panicked", kind="panic", title="The node panics")
"""The log shows a panic, but not where it happened."""

PANICKED_BUT_ANSWERS = _define("panicked, and still answers", kind="panic", title="The node panics, but still answers")
"""The log shows a panic without a location, in a task that gossip doesn't depend on."""

CHECK_FAILS = _define("fails its check", kind="check", title="The node's check keeps failing")
"""The node still gossips, but your `--check` command reports that the application isn't working."""

# --- the node's own generation (oracles/generations.py) ---

OWN_WRITTEN = _define(
    "a node's own keys are written from outside",
    kind="poisoned",
    title="A message overwrites the node's own keys",
    of_crate=True,
)
"""The node accepts forged values for keys that only the node itself should write."""

OWN_VERSION = _define(
    "a node's own version is put far ahead from outside",
    kind="poisoned",
    title="A message sets the node's own max_version far ahead",
    of_crate=True,
)
"""The node accepts a forged, very high number as its own max_version. The node's peers then ignore the node's key
updates."""

OWN_COLLECTED = _define(
    "a node's own last_gc_version is put far ahead from outside",
    kind="poisoned",
    title="A message sets the node's own last_gc_version far ahead",
    of_crate=True,
)
"""The node accepts a forged, very high number as its own last_gc_version. The node's peers then discard their copies of
the node's keys."""

OWN_DROPPED = _define(
    "a node drops its own keys when it is told to",
    kind="amnesia",
    title="A message makes the node drop its own keys",
    of_crate=True,
)
"""After receiving a forged last_gc_version, the node discards its own keys."""

# --- the node's copy of an honest member (oracles/witness.py) ---

WRITTEN = _define(
    "anybody writes another member's keys",
    kind="poisoned",
    title="Any sender can write the keys of another member",
    by_design=True,
    needs="witness",
)
"""The node accepts values for a member's keys without checking who sent them."""

KEPT_ALIVE = _define(
    "anybody keeps a member alive that is silent itself",
    kind="immortal",
    title="Any sender can keep a silent member live",
    by_design=True,
    needs="witness",
)
"""The node accepts forged heartbeats for a member that has stopped, so it appears to still be running."""

HEARTBEAT = _define(
    "a living member is dead for ever after one heartbeat far ahead of its own",
    kind="stuck",
    title="After one forged high heartbeat, the node ignores all later heartbeats of that member",
    of_crate=True,
    needs="witness",
)
"""A running member appears to have stopped, because its real heartbeats are lower than the forged one."""

VERSION = _define(
    "nothing that a member writes is taken after one version far ahead of its own",
    kind="stuck",
    title="After one forged high version, the node ignores all later updates of that member",
    of_crate=True,
    needs="witness",
)
"""The node treats a member's real key updates as outdated, because their versions are lower than the forged one."""

COLLECTED = _define(
    "a member's last_gc_version far ahead of its own is kept for ever",
    kind="stuck",
    title="The node keeps a forged high last_gc_version of a member",
    of_crate=True,
    needs="witness",
)
"""The node passes a member's forged last_gc_version on to other nodes. Those nodes then discard their copies of the
member's keys."""

IGNORED = _define(
    "a member's next versions are not taken any more",
    kind="stuck",
    title="The node ignores new versions of a member",
    needs="witness",
)
"""The node ignores a member's key updates, even though they are newer than its own copy."""

DROPPED = _define(
    "keys are dropped that their owner still has",
    kind="amnesia",
    title="The node drops keys that their owner still has",
    of_crate=True,
    needs="witness",
)
"""Keys disappear from the node's copy of a member's state, even though the member hasn't deleted them."""

# --- members that only a case has named (oracles/generations.py) ---

MADE_UP = _define(
    "anybody brings in members that never were",
    kind="poisoned",
    title="Any sender can add forged members",
    by_design=True,
)
"""The node adds every member that a message lists, even if no such member exists."""

OTHER_GENERATION = _define(
    "anybody brings in a younger run of a living member",
    kind="poisoned",
    title="Any sender can add a newer generation of a live member",
    by_design=True,
)
"""A forged message makes a running member appear to have restarted. Applications then use the forged generation instead
of the real one."""

# --- memory and CPU time (oracles/costs.py, oracles/delayed_failures.py) ---

TAKES_MUCH = _define(
    "takes more than 64 MB of memory to read one message",
    kind="growth",
    title="The node needs more than 64 MB of memory to read one message",
    of_crate=True,
)
"""A small message can use a lot of memory, because the node decompresses all of it before checking the contents."""

TAKES_GIGABYTE = _define(
    "takes more than a gigabyte of memory to read one message",
    kind="growth",
    title="The node needs more than 1 GB of memory to read one message",
    of_crate=True,
)
"""One datagram full of highly compressed data makes the node allocate more than 1 GB of memory."""

KEEPS_MUCH = _define(
    "keeps more than 64 MB of memory that its state does not explain",
    kind="growth",
    title="The node keeps more than 64 MB of memory that its state does not explain",
)
"""One second after receiving the cases, the node still uses much more memory than the stored members and keys need."""

SLOW = _define(
    "computes for half a second and more over a few messages",
    kind="slow",
    title="A few messages cost the node 0.5 s of CPU time or more",
    of_crate=True,
)
"""The node cannot answer its peers during that time."""

SPINS = _define(
    "keeps computing after the last message",
    kind="slow",
    title="The node keeps computing after the last message",
)
"""The application is still keeping a core busy several seconds after the `keys` strategy's members have joined."""

# --- the size of answers (oracles/amplification.py) ---

ANSWERS_SYN = _define(
    "answers a Syn with 500 times its size and more",
    kind="amplification",
    title="The answer to a Syn is more than 500 times as large as the Syn",
    by_design=True,
)
"""An attacker can forge the source address of a small Syn, so that the large answer goes to a victim."""

ANSWERS_SYN_ACK = _define(
    "answers a SynAck, of whichever cluster, with 500 times its size and more",
    kind="amplification",
    title="The answer to a SynAck of any cluster is more than 500 times as large as the SynAck",
    by_design=True,
)
"""The same attack works with a SynAck, for which the attacker doesn't need to know the cluster ID."""

# --- a crash that a supervisor hides (oracles/generations.py) ---

RESTARTED = _define(
    "ends, and something starts it again",
    kind="exit",
    title="The node exits, and a supervisor restarts it",
)
"""The node answers, but the generation or heartbeat in the answer shows that the node's process was restarted."""

# --- damage at a neighbour, which got no case (oracles/neighbours.py); the manual expects these last ---

SPREADS_WRITTEN = _define(
    "a message to one node rewrites the keys of another, there too",
    kind="poisoned",
    title="A message to one node overwrites another node's own keys",
    of_crate=True,
    needs="neighbours",
)
"""Forged values for a second node's keys reach it through gossip, and replace its real values."""

SPREADS_VERSION = _define(
    "a message to one node puts the version of another far ahead, there too",
    kind="poisoned",
    title="A message to one node sets another node's own max_version far ahead",
    of_crate=True,
    needs="neighbours",
)
"""A second node adopts a forged max_version that has reached it through gossip."""

SPREADS_COLLECTED = _define(
    "a message to one node puts the last_gc_version of another far ahead, there too",
    kind="poisoned",
    title="A message to one node sets another node's own last_gc_version far ahead",
    of_crate=True,
    needs="neighbours",
)
"""A second node adopts a forged last_gc_version that has reached it through gossip."""

SPREADS_DROPPED = _define(
    "a message to one node makes another drop its own keys",
    kind="amnesia",
    title="A message to one node makes another node drop its own keys",
    of_crate=True,
    needs="neighbours",
)
"""Forged data about a second node spreads through gossip. When it arrives, the second node discards its own keys."""

SPREADS_HEARTBEAT = _define(
    "one heartbeat far ahead makes a living member dead for all nodes",
    kind="stuck",
    title="One forged high heartbeat makes all nodes take a live member for dead",
    of_crate=True,
    needs="neighbours",
)
"""A member's forged heartbeat spreads through gossip. The nodes then ignore the member's real heartbeats, which are
lower."""

SPREADS_MADE_UP = _define(
    "members that never were spread to nodes that got no case",
    kind="poisoned",
    title="Forged members spread to other nodes",
    by_design=True,
    needs="neighbours",
)
"""The tested node tells its peers about nonexistent members, and the peers add those members."""

SPREADS_PANIC = _define(
    "a message to one node makes another panic that never got it",
    kind="panic",
    title="A message to one node makes another node panic",
    needs="neighbours",
)
"""The tested node passes forged data on to a second node, which panics."""
