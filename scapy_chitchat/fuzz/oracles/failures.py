# SPDX-License-Identifier: GPL-2.0-or-later
"""All failures that oracles can find, with their groups. docs/fuzzing.md lists each.

The groups never change, because users list them as known findings. titles.py has the sentences for reports.
"""

from __future__ import annotations

from scapy_chitchat.fuzz.finding import RESTART
from scapy_chitchat.fuzz.target import Failure

# the node's own generation
RESTARTED = Failure(RESTART, kind="exit")
"""The generation_id or the heartbeat shows it, even if a supervisor hides the failure."""
OWN_WRITTEN = Failure("a node's own keys are written from outside", kind="poisoned")
"""The node accepts sections about itself."""
OWN_VERSION = Failure("a node's own version is put far ahead from outside", kind="poisoned")
"""At 2^64 - 1 the node's next write fails. Until then, other nodes ignore what it writes."""
OWN_COLLECTED = Failure("a node's own last_gc_version is put far ahead from outside", kind="poisoned")
"""The node then makes its peers drop their copies."""
OWN_DROPPED = Failure("a node drops its own keys when it is told to", kind="amnesia")
"""A section with a last_gc_version above the node's own version resets the node."""

# the target's copy of the witness, an honest member
WRITTEN = Failure("anybody writes another member's keys", kind="poisoned", by_design=True)
"""Nodes accept gossip about any member from any sender."""
KEPT_ALIVE = Failure("anybody keeps a member alive that is silent itself", kind="immortal", by_design=True)
"""Nodes accept a heartbeat from any sender."""
HEARTBEAT = Failure("a living member is dead for ever after one heartbeat far ahead of its own", kind="stuck")
"""The member's real heartbeats are lower, so they are ignored."""
VERSION = Failure("nothing that a member writes is taken after one version far ahead of its own", kind="stuck")
"""The versions that the member really writes are lower."""
COLLECTED = Failure("a member's last_gc_version far ahead of its own is kept for ever", kind="stuck")
"""The node also sends it to others, and resets their copies."""
IGNORED = Failure("a member's next versions are not taken any more", kind="stuck")
"""They are above all versions that the node holds of the member."""
DROPPED = Failure("keys are dropped that their owner still has", kind="amnesia")
"""They come back only when their owner writes them again."""
OF_WITNESS = {each.group for each in (WRITTEN, KEPT_ALIVE, HEARTBEAT, VERSION, COLLECTED, IGNORED, DROPPED)}
"""The groups that can be checked only if the target knows the witness."""

# members that only a case has named
MADE_UP = Failure("anybody brings in members that never were", kind="poisoned", by_design=True)
"""A digest that names them is enough."""
OTHER_GENERATION = Failure("anybody brings in a younger run of a living member", kind="poisoned", by_design=True)
"""Programs that use the newest generation of a node_id then use the wrong one."""

# costs
TAKES_GIGABYTE = Failure("takes more than a gigabyte of memory to read one message", kind="growth")
"""Blocks that grow a thousandfold are all unpacked before anything is checked."""
TAKES_MUCH = Failure("takes more than 64 MB of memory to read one message", kind="growth")
"""The same with fewer blocks."""
KEEPS_MUCH = Failure("keeps more than 64 MB of memory that its state does not explain", kind="growth")
"""Measured a second after the cases."""
SLOW = Failure("computes for half a second and more over a few messages", kind="slow")
"""Time of the processor, so that other load does not matter."""
SPINS = Failure("keeps computing after the last message", kind="slow")
"""For two seconds, after members with the application's keys."""
ANSWERS_SYN = Failure("answers a Syn with 500 times its size and more", kind="amplification", by_design=True)
"""The answer goes to the sender's address, which can be forged."""
ANSWERS_SYN_ACK = Failure(
    "answers a SynAck, of whichever cluster, with 500 times its size and more", kind="amplification", by_design=True
)
"""The same, and the sender need not know the cluster_id."""

# the same faults at a neighbour, which got no case
SPREADS = {
    OWN_WRITTEN.group: Failure("a message to one node rewrites the keys of another, there too", kind="poisoned"),
    OWN_VERSION.group: Failure(
        "a message to one node puts the version of another far ahead, there too", kind="poisoned"
    ),
    OWN_COLLECTED.group: Failure(
        "a message to one node puts the last_gc_version of another far ahead, there too", kind="poisoned"
    ),
    OWN_DROPPED.group: Failure("a message to one node makes another drop its own keys", kind="amnesia"),
}
"""For the group of a failure of a node's own generation: the same failure at a neighbour."""
SPREADS_HEARTBEAT = Failure("one heartbeat far ahead makes a living member dead for all nodes", kind="stuck")
"""As HEARTBEAT."""
SPREADS_MADE_UP = Failure("members that never were spread to nodes that got no case", kind="poisoned", by_design=True)
"""As MADE_UP."""
SPREADS_PANIC = Failure("a message to one node makes another panic that never got it", kind="panic")
"""The second node fails when it reads what the first one holds."""
OF_NEIGHBOURS = {each.group for each in (*SPREADS.values(), SPREADS_HEARTBEAT, SPREADS_MADE_UP, SPREADS_PANIC)}
"""The groups that can be checked only with neighbours."""
