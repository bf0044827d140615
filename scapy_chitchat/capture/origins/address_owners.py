# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out which node sent each message and which one it went to, even if addresses pass from node to node.

A message doesn't say who sent it, but digests list every generation with its address. They go on listing a generation
long after it has exited, so an address that has been reused appears with several. Heartbeats tell us which one is the
*owner*, meaning the one that is running there now:

1. A node lists itself in its digests, and increases its heartbeat before each one. So the sender of a digest is the
   entry at the packet's source address whose heartbeat has increased.
2. Until an address sends a digest, we go by what other nodes say. It belongs to the generation whose heartbeat last
   increased, or else to the one that started last, if the generation IDs show that.
3. An address loses its owner if it sends a complete digest without the owner. A truncated digest doesn't show that,
   and neither does a BadCluster, because the owner may have restarted with the wrong cluster ID.

For example, 10.0.0.2:7280 sends a digest that lists both bob and dave at that address. In its previous digest their
heartbeats were 90 and 4, and now they are 90 and 5. So dave is the sender, and bob used to have the address.

If the evidence fits several nodes, we name them all until a later message settles it, so that filters lose nothing.
We never look ahead, so a file gives the same result as a live capture. The Wireshark dissector has similar rules
(wireshark/lua/nodes/names.lua), and also identifies senders behind NAT, which we don't.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from scapy_chitchat.capture.origins.owner_clues import Clues
from scapy_chitchat.net.addresses import as_in_packets
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.wire.protocol import MessageType

type Owner = str | frozenset[str] | None
"""The node ID at one end of a message. It is a set if there are several candidates, and None if there are none."""

type Names = tuple[Owner, Owner]
"""A message's sender and receiver."""

MAX_REMEMBERED = 200_000
"""Limits memory use. A table with more generations, digest entries or handshakes than this is emptied and rebuilt."""

_MAX_CANDIDATES = 64
"""Limits the work per message. A fuzzer's capture can have thousands of generations at one address."""
_MAX_REPEATS = 5
"""How many digests may repeat their sender's heartbeat. Only the Syns of one round do that."""
_LONGEST_TURN = 30
"""A node that sends this many digests in a row, which takes several rounds, no longer shares its address."""
_PLAUSIBLE_STARTS = range(1_420_070_400 * SECOND, 4_102_444_800 * SECOND)
"""A generation ID is taken to be a start time if it is between the years 2015 and 2100."""
_TIME_UNITS = (1, 10**3, 10**6, SECOND)

# Looking up an enum member is slow, and these are needed for every message.
_SYN, _SYN_ACK, _ACK, _BAD_CLUSTER = MessageType.Syn, MessageType.SynAck, MessageType.Ack, MessageType.BadCluster


@dataclass(slots=True, eq=False)
class _Generation:
    """One run of a node."""

    node_id: str
    generation_id: int
    address: _Address
    heartbeat: int = 0
    """Its highest heartbeat so far. Other nodes' digests only count once its address is contested."""
    own_heartbeat: int = 0
    """Its heartbeat in the last digest that came from its address, or 0 if none has listed it."""
    has_sent: bool = False
    is_ruled_out: bool = False
    """Whether something else has been seen at its address. If so, only its own digest can make it the owner again."""
    shares_address: bool = False
    """Whether it takes turns with another generation to send from the address, as when two networks both use it.

    One that merely replaced the other can look the same, if the messages come from hosts whose clocks differ."""
    has_peers: bool = False
    """Whether it has sent a complete digest with nodes at other addresses, so it has heard what the cluster knows."""
    known_rivals: frozenset[_Generation] = frozenset()
    """The generations at its address that its own digests have listed, if there were any besides itself."""

    def came_before(self, other: _Generation) -> bool:
        """Return True if ``other`` took over the address afterwards. Nodes that run together hear of each other."""
        return self.has_peers and other not in self.known_rivals and self in other.known_rivals


@dataclass(slots=True, eq=False)
class _Address:
    """An IP address and port that at least one generation advertises."""

    owner: _Generation | None = None
    sender: _Generation | None = None
    """The generation that sent the last digest from here. It finishes its handshakes whatever other nodes say."""
    digests_in_a_row: int = 0
    """How many digests ``sender`` has sent since another generation sent one."""
    repeats: int = 0
    """How many truncated digests in a row have had the same heartbeat for their apparent sender."""
    is_contested: bool = False
    """Whether more than one generation advertises it."""
    generations: list[_Generation] = field(default_factory=list)
    """All the generations that advertise it, including those that have exited."""
    candidates: list[_Generation] = field(default_factory=list)
    """The generations that may be running here: the last known sender, and any that have turned up since."""

    @property
    def is_shared(self) -> bool:
        """Whether several generations are still taking turns to send from here."""
        return self.sender is not None and self.sender.shares_address and self.digests_in_a_row < _LONGEST_TURN

    def add_candidate(self, generation: _Generation) -> None:
        """Record that a generation may be running here."""
        if generation not in self.candidates:
            self.candidates.append(generation)
            del self.candidates[:-_MAX_CANDIDATES]

    def possible_owners(self) -> Owner:
        """Return the node IDs of the candidates."""
        node_ids = frozenset(generation.node_id for generation in self.candidates)
        return node_ids if len(node_ids) > 1 else next(iter(node_ids), None)

    def vacate(self) -> None:
        """Record that an unknown node has the address."""
        for generation in self.candidates:
            generation.is_ruled_out = True
        self.candidates = []
        self.owner = self.sender = None

    def hand_to(self, sender: _Generation) -> None:
        """Record that a generation has sent a digest from here."""
        previous = self.sender
        if previous and previous is not sender:
            self.digests_in_a_row = 0
            previous.is_ruled_out = True
            if sender.has_sent:
                sender.shares_address = previous.shares_address = True
        self.digests_in_a_row += 1
        sender.has_sent = True
        sender.is_ruled_out = False
        self.owner = self.sender = sender
        if sender.shares_address and self.is_shared:
            self.add_candidate(sender)
        else:
            self.candidates = [sender]


type _Entry = tuple[int, _Generation]
"""A position in a digest, and the generation that is listed there."""


@dataclass(slots=True)
class _Index:
    """The entries of a digest, arranged so that we don't have to look at all of them for every message."""

    members: tuple[ChitchatId, ...]
    """Keeps the tuple alive, because the index is cached under its ``id``."""
    by_address: dict[_Address, list[_Entry]] = field(default_factory=dict)
    contested: list[_Entry] = field(default_factory=list)


class AddressOwners:
    """Tracks which node has each address."""

    def __init__(self) -> None:
        self._addresses: dict[str, _Address] = {}
        self._generations: dict[ChitchatId, _Generation] = {}
        self._indexes: dict[int, _Index] = {}
        self._indexed_entries = 0
        self._expected_acks: dict[tuple[str, str, str], Names] = {}
        """Who will send the next Ack to whom, by source, destination and network. Only needed for shared addresses."""

    def identify(self, clues: Clues) -> Names:
        """Return the node IDs of a message's sender and receiver. Call this for every message, in order."""
        index = self._index(clues) if clues.members else None
        source = self._addresses.get(clues.source)
        destination = self._addresses.get(clues.destination)
        kind = clues.kind
        if index:
            if source:
                _note_own_digest(source, index.by_address.get(source, ()), clues)
            if index.contested:
                _note_heartbeats(index.contested, clues.heartbeats)
        elif kind is _ACK and self._expected_acks:
            expected = self._expected_acks.pop((clues.source, clues.destination, clues.network), None)
            if expected:
                return expected

        sender = receiver = None
        sender_name: Owner = None
        receiver_name: Owner = None
        if source:
            if kind is not _BAD_CLUSTER:
                sender = source.sender or source.owner
            elif not source.is_shared:
                sender = source.owner
            sender_name = sender.node_id if sender else source.possible_owners()
        if destination:
            receiver = destination.owner if kind is _SYN else destination.sender or destination.owner
            if index and receiver and receiver.shares_address:
                receiver = _addressee(receiver, index)
            receiver_name = receiver.node_id if receiver else destination.possible_owners()

        if kind is _SYN_ACK and ((sender and sender.shares_address) or (receiver and receiver.shares_address)):
            self._expect_ack(clues, (receiver_name, sender_name))
        return sender_name, receiver_name

    def _expect_ack(self, syn_ack: Clues, names: Names) -> None:
        if len(self._expected_acks) > MAX_REMEMBERED:
            self._expected_acks.clear()
        self._expected_acks[syn_ack.destination, syn_ack.source, syn_ack.network] = names

    def _index(self, clues: Clues) -> _Index:
        """Return the index of a message's digest, and register any new generations in it."""
        if len(self._generations) > MAX_REMEMBERED:
            self._generations.clear()
            self._addresses.clear()
            self._drop_indexes()
        key = id(clues.members)
        index = self._indexes.get(key)
        if index is None:
            index = self._build_index(clues)
            if self._indexed_entries > MAX_REMEMBERED:
                self._drop_indexes()
            if not clues.is_partial:  # each partial digest has a tuple of its own
                self._indexes[key] = index
                self._indexed_entries += len(clues.members)
        return index

    def _build_index(self, clues: Clues) -> _Index:
        generations = [self._generations.get(member) or self._register(member) for member in clues.members]
        index = _Index(clues.members)
        for position, generation in enumerate(generations):
            index.by_address.setdefault(generation.address, []).append((position, generation))
            if generation.address.is_contested:
                index.contested.append((position, generation))
        return index

    def _drop_indexes(self) -> None:
        self._indexes.clear()
        self._indexed_entries = 0

    def _register(self, member: ChitchatId) -> _Generation:
        """Record a generation that no digest has listed before, and give it its address if it is the newest there."""
        advertised = as_in_packets(member.gossip_advertise_addr)
        is_new_address = advertised not in self._addresses
        address = self._addresses.setdefault(advertised, _Address())
        generation = self._generations[member] = _Generation(member.node_id, member.generation_id, address)
        address.generations.append(generation)
        address.add_candidate(generation)
        if is_new_address:
            address.owner = generation
            return generation

        if not address.is_contested:
            address.is_contested = True
            self._drop_indexes()  # their lists of contested entries are out of date
        if address.owner:
            address.owner = _newest([address.owner, generation])
        return generation


def _note_own_digest(address: _Address, entries: Sequence[_Entry], clues: Clues) -> None:
    """Work out who sent a digest from ``address``. ``entries`` are the ones in it that advertise this address."""
    if clues.is_partial:
        # The last entry may have been cut off before its heartbeat.
        entries = [(position, generation) for position, generation in entries if clues.heartbeats[position]]
        sender = _sender_of_partial_digest(address, entries, clues.heartbeats)
    elif not entries:
        _note_digest_without_address(address, clues.members)
        return
    elif len(entries) == 1:
        _, sender = entries[0]
    else:
        sender = _likeliest_sender(address, entries, clues.heartbeats)

    for position, generation in entries:
        heartbeat = clues.heartbeats[position]
        generation.own_heartbeat = heartbeat
        if heartbeat > generation.heartbeat:
            generation.heartbeat = heartbeat
        if sender:
            generation.is_ruled_out = True  # hand_to reverses this for the sender

    if sender is None:
        address.owner = address.sender = None
        return
    address.hand_to(sender)
    if len(entries) > 1:
        sender.known_rivals = sender.known_rivals.union(generation for _, generation in entries)
    if not sender.has_peers and not clues.is_partial:
        sender.has_peers = len(clues.members) > len(entries)


def _note_digest_without_address(address: _Address, members: Sequence[ChitchatId]) -> None:
    """Handle a complete digest from a node that doesn't advertise the address that it sends from."""
    listed = {member.node_id for member in members}
    may_have_restarted = any(generation.node_id in listed for generation in address.candidates)
    if not may_have_restarted:
        address.vacate()


def _likeliest_sender(address: _Address, entries: Sequence[_Entry], heartbeats: Sequence[int]) -> _Generation | None:
    """Choose the sender of a digest among the entries at its source address. Return None if we can't tell."""
    strongest = 0
    candidates: list[_Generation] = []
    for position, generation in entries:
        evidence = _evidence(generation, heartbeats[position])
        if evidence > strongest:
            strongest, candidates = evidence, [generation]
        elif evidence == strongest:
            candidates.append(generation)
    # Unless a heartbeat is entirely new, we may have gone back in time, which makes old heartbeats seem to increase.
    if strongest < 2 and (successor := _successor([generation for _, generation in entries])):
        return successor
    if len(candidates) == 1:
        return candidates[0]

    # A tie means that the digest is a repeat, or that it also brings late news of a generation that has exited.
    previous = address.sender
    if previous is None or previous not in candidates:
        return _newest(candidates)
    newcomers = [generation for generation in candidates if not generation.own_heartbeat]
    if strongest == 0 or not newcomers:
        return previous
    return _newest([previous, *newcomers]) or _newest(newcomers)


def _evidence(generation: _Generation, heartbeat: int) -> int:
    """Rate, from 0 to 2, how strongly a heartbeat in a digest from a generation's address suggests that it sent it."""
    if heartbeat <= generation.own_heartbeat:
        return 0
    # Any node can repeat a heartbeat that is going around, but the sender's own is higher than anyone else has seen.
    return 2 if heartbeat > generation.heartbeat else 1


def _sender_of_partial_digest(
    address: _Address, entries: Sequence[_Entry], heartbeats: Sequence[int]
) -> _Generation | None:
    """Choose the sender of a digest that may be missing the sender's own entry. Return None if we can't tell."""
    shown = {generation: heartbeats[position] for position, generation in entries}
    if all(candidate in shown for candidate in address.candidates):
        sender = _likeliest_sender(address, entries, heartbeats)
        is_repeat = sender is not None and shown[sender] == sender.own_heartbeat
        address.repeats = address.repeats + 1 if is_repeat else 0
        if address.repeats <= _MAX_REPEATS:
            return sender
        # It is only being quoted. Any node that has had this address may be back, as a generation that we can't see.
        address.candidates = address.generations[-_MAX_CANDIDATES:]
        return None

    running = [
        generation
        for generation, heartbeat in shown.items()
        if heartbeat > generation.heartbeat > 0 and generation in address.candidates
    ]
    if running:
        return _newest(running)
    return address.candidates[0] if len(address.candidates) == 1 else None


def _note_heartbeats(entries: Sequence[_Entry], heartbeats: Sequence[int]) -> None:
    """Give each contested address to a generation whose heartbeat has increased."""
    for position, generation in entries:
        heartbeat = heartbeats[position]
        if heartbeat <= generation.heartbeat:
            continue
        is_sign_of_life = generation.heartbeat > 0  # the first heartbeat that we see may be from a long-dead node
        generation.heartbeat = heartbeat
        if is_sign_of_life and not generation.is_ruled_out:
            generation.address.owner = generation
            generation.address.add_candidate(generation)


def _addressee(owner: _Generation, index: _Index) -> _Generation | None:
    """Return the generation that receives a digest at a shared address, or None if we can't tell."""
    address = owner.address
    listed = [generation for _, generation in index.by_address.get(address, ()) if generation.shares_address]
    if len(listed) == 1:
        return listed[0]  # the sender only knows the one in its own cluster
    if successor := _successor(listed):
        return successor
    is_duplicate_ip = len(listed) > 1 and address.digests_in_a_row < _LONGEST_TURN
    return None if is_duplicate_ip else owner


def _successor(generations: Sequence[_Generation]) -> _Generation | None:
    """Return the generation that took over an address from all the others, or None if there isn't one."""
    for generation in generations:
        if all(other.came_before(generation) for other in generations if other is not generation):
            return generation
    return None


def _newest(generations: Sequence[_Generation]) -> _Generation | None:
    """Return the generation that started last, or None if their IDs don't show that."""
    if len({generation.node_id for generation in generations}) == 1:
        return max(generations, key=lambda generation: generation.generation_id)
    # The IDs of different nodes can only be compared if they are timestamps.
    if not all(map(_start_time, generations)):
        return None
    latest = max(map(_start_time, generations), default=0)
    newest = [generation for generation in generations if _start_time(generation) == latest]
    return newest[0] if len(newest) == 1 else None


def _start_time(generation: _Generation) -> int:
    """Return a generation's ID as nanoseconds since 1970, or 0 if it doesn't look like a time."""
    times = (generation.generation_id * unit for unit in _TIME_UNITS)
    return next((time for time in times if time in _PLAUSIBLE_STARTS), 0)
