# SPDX-License-Identifier: GPL-2.0-or-later
"""The cluster engine: messages in, events and states out. It does no I/O and has no clock but that of the messages.

    cluster = Cluster()
    for message in read_messages("capture.pcap"):
        for event in cluster.feed(message):
            print(event.as_json().decode())
    for state in cluster.at():
        print(state.as_json().decode())

Read engine.py first, and then inference/tracker.py. Each folder imports only those above it in this list:

- base/ has the settings, the clock and the events.
- traffic/ knows messages and addresses: who sent what, what waits to be read, and what was answered.
- nodes/ models each node: its life, its replicas and its failure detector.
- inference/ draws conclusions about a cluster, such as losses, verdicts and partitions.
- results/ answers queries, such as the state at some time.

The words of the engine, in the order in which they build on each other:

- *tracker*: follows one cluster. The class ``Cluster`` has all clusters of a capture.
- *generation*: a node from its start to its end, named by one ChitchatId. In the code, it is a small number. A
  *life* (nodes/life.py) is what is known about it. ``Cluster.runs`` and ``NodeState.run`` call it a "run".
- *subject*: a generation that others keep a copy of; *replica*: the copy; *observer*: the generation that keeps it.
- *digest*: the part of a Syn or SynAck that states the numbers of all replicas of its sender: heartbeat,
  last_gc_version and max_version.
- *section*: the part of a delta, in a SynAck or Ack, that has the key-values of one subject above a version.
- *sender_version*: the max_version at which the sender of a section has the subject. The section may end below it.
- *history*: all versions of a subject's key-values that were sent. A replica's numbers select its key-values there.
- *gaps*: the versions of a replica whose key-values are unknown, mostly because the capture lacks a message.
- *rules*: what a node does with a section. They differ between the versions of the crate.
- *dropped*: a subject that an observer considers dead and no longer names in its digests. Later it is *forgotten*.
- *inbox*: the messages to a node that it has not read yet, as far as is known.
- *round*: a node sends Syns to a few others, and then judges who is alive, usually once per second.
- *request*: a Syn or SynAck, which wants an answer.
- *peer*: an address that messages come from or go to. A *pair* has the messages from one peer to another.

Unless a text says otherwise, times are in nanoseconds since 1970, and lengths of time in nanoseconds, too. The
parameter ``interval`` is the gossip interval of the cluster.

Theory of operation:

1. **Who sends** (traffic/peers.py): the entry of the digest that has the packet's source address.
2. **What the sender has read** (traffic/inbox.py). A node's heartbeat rises by one for each message that it reads and
   for each round. So the difference between two of its digests counts the messages that it has read in between. An
   answer also names its request (traffic/requests.py). These messages change the sender's replicas
   (nodes/replica_model.py, nodes/delta_rules.py).
3. **What the sender has** (nodes/replica_model.py). Its digest corrects these predictions, and shows how good they
   were. The sections add to the histories (nodes/key_history.py).
4. **Who considers whom alive** (inference/verdicts.py): each observer's failure detector is calculated from the
   heartbeats that the observer has read. An observer that sends nothing any more judges nobody.
5. **Who is alive** (nodes/life.py). Every digest repeats the heartbeats of all nodes. A generation is alive if its
   heartbeat rises in any digest. If two claim the same node_id or address, it belongs to the live one
   (nodes/owners.py). When an output calls a node dead is in nodes/liveness_rules.py.
6. **Who reaches whom** (inference/partitions.py, traffic/requests.py, results/reachability.py). A node does not hear
   another one if the other's heartbeat stops in its digests and rises elsewhere. And each request was answered, was
   lost, or that is unknown.

An event that something did not happen needs a proof, because a capture rarely has all messages:

- ``unanswered``: the capture has all that the sender has read, also after the request, and no answer fits.
- ``not-read``: the capture has all that the receiver reads, and its heartbeat rose by less than what reached it.
- ``silent``: the capture has the node's traffic, and no node knows a higher heartbeat. Or the next heartbeat is too low
  for the time that has passed.
- ``restarted``: the new generation speaks from the address of the earlier one, or that one's heartbeat has stopped.
- ``same-name``: the heartbeats of both generations rise for several rounds.
- ``contradiction``: no order of delayed datagrams explains it.

Point 2 shows whether the capture has all that a node reads: inference/loss_accounting.py has the rules.
results/coverage.py says in one sentence what is missing.

Limits:

- Which of several waiting messages was read is a guess until an answer proves it. If the capture lacks messages, one
  that it has may count as read instead.
- If the capture lacks a node's traffic, a node that stalls looks like one that is cut off.
- A node that restarts with the same generation_id within ten seconds looks like late datagrams for a second.
- No message has the settings of the failure detector. They are estimated (inference/timing.py), or those of the crate.
- Two nodes with the same ChitchatId, including generation_id and address, are one generation here.
"""

from scapy_chitchat.cluster.base.events import Event
from scapy_chitchat.cluster.base.settings import Settings
from scapy_chitchat.cluster.engine import Cluster
from scapy_chitchat.cluster.inference.propagation import Rung, Step
from scapy_chitchat.cluster.results.coverage import Coverage, PairCoverage
from scapy_chitchat.cluster.results.estimates import Estimate, Estimates
from scapy_chitchat.cluster.results.state import ClusterState, KeyValueState, NodeState, ObserverState, ReplicaState
from scapy_chitchat.cluster.results.summaries import ClusterFigures, Glance, Judged, NodeFigures
from scapy_chitchat.cluster.traffic.cluster_ids import Exchanges

__all__ = [
    "Cluster",
    "ClusterFigures",
    "ClusterState",
    "Coverage",
    "Estimate",
    "Estimates",
    "Event",
    "Exchanges",
    "Glance",
    "Judged",
    "KeyValueState",
    "NodeFigures",
    "NodeState",
    "ObserverState",
    "PairCoverage",
    "ReplicaState",
    "Rung",
    "Settings",
    "Step",
]
