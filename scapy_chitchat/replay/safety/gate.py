# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides what replays, the fuzzer and the pytest fixture may send, so that a test node doesn't contact other machines.

A node gossips with every member it hears about, and its application may connect to the hosts in their keys and values.
These are all the rules, and ``--allow-remote`` turns them off:

1. Every member that we can read in a message has to be on loopback.
2. A message that may come from production is only sent if we can read every byte that would go out, and no key or value
   names another machine. Any other message is local or handmade, and may be invalid on purpose.
3. Saving or generating never makes a message look local, because rule 2 wouldn't apply to it afterward.
4. A node with a peer on another machine gets nothing, because it would pass it on. Whenever we have to ask a node for
   its peers, or it first answers after having been silent, ``why_node_is_unsafe`` judges what it has sent. Only a
   SynAck lists all of them, so the fuzzer doesn't send any cases until it has seen one.
5. A replay fails if these rules have held back a part of a capture, because it wouldn't reproduce what happened.

Only loopback addresses are safe in a message. Anything else may reach somebody else: multicast and broadcast addresses,
IPv4 addresses embedded in IPv6 ones, link-local addresses without a zone, and the unspecified address, which other
systems treat differently from Linux. Even this machine's own network addresses are unsafe, because a program listening
there may belong to a larger cluster. The only exception is the address of the node that receives the message.

remote_addresses.py finds the addresses in a message, and net/hosts.py defines what counts as a host.
docs/reference/replay.md lists what the rules can't catch.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass

from scapy_chitchat.capture import Datagram
from scapy_chitchat.capture.decode_cache import RECENT, Contents
from scapy_chitchat.capture.generated_cases import is_generated_case
from scapy_chitchat.net.addresses import join_address, split_address
from scapy_chitchat.net.hosts import HostMover
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.net.udp import Address
from scapy_chitchat.node.cluster_guard import answer_to_syn_ack
from scapy_chitchat.node.requests import risen, try_decode
from scapy_chitchat.records.classes import Ack, Message, NodeDigest, Syn, SynAck
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.sections import delta_of, digest_of, keys_of, named_nodes
from scapy_chitchat.replay.rewrite.rewriter import RewriteError, Rewriter
from scapy_chitchat.replay.safety.remote_addresses import (
    any_remote,
    has_remote_address_before,
    heard_nodes,
    unchecked_streams,
)
from scapy_chitchat.wire.protocol import STREAM_LIMIT

NAMES_ELSEWHERE = "with non-loopback addresses"
"""Skip reason: the message would make a node gossip with another machine."""

UNREAD_BLOCK = "with a compressed block that cannot be checked for addresses"
"""Skip reason: we can't decompress the whole message, but a node might be able to."""

UNREADABLE = "that cannot be read in full"
"""Skip reason: the message may come from production, and we can't tell whether it is damaged, newer or encrypted."""

REMOTE_VALUES = "with other machines in their keys or values"
"""Skip reason: the node's application might connect to another machine."""

# --- Captured messages (rules 1 to 3) ---


@dataclass(frozen=True)
class Sending:
    """The messages go to a node, or into a file that is meant for one."""

    receiver: str = ""
    """That node's IP:PORT. It is empty if there is no single receiver to make an exception for."""


@dataclass(frozen=True)
class Saving:
    """The messages go into a file. They are only checked if a later replay would take them for local ones."""

    ends: Callable[[Datagram], Endpoints]
    """Returns the addresses of the packet in which a captured datagram is saved."""


class Gate:
    """Checks the messages of one replay as they will look after rewriting."""

    def __init__(self, destination: Sending | Saving, rewriter: Rewriter, limit: int = STREAM_LIMIT) -> None:
        self._destination = destination
        self._receiver = destination.receiver if isinstance(destination, Sending) else ""
        self._rewriter = rewriter
        self._limit = limit
        self._allowed_ips: set[str] = set()
        if isinstance(destination, Saving):  # a file may contain the addresses that the user chose with --map-addr
            self._allowed_ips = {split_address(address)[0] for address in rewriter.rewriting.addresses.values()}
        self._unchecked_node_ids: set[str] = set()
        """The members of the messages that we have let into a file without looking at their keys and values."""
        self._hosts = HostMover(self._unless_remote, new_name=lambda _: "localhost")
        """Changes a key or value if it names another machine, even by a bare name such as the db in ``host=db``."""

    def why_held_back(self, datagram: Datagram, message: Message | None, members: list[ChitchatId]) -> str:
        """Return the skip reason for a captured datagram, or an empty string if it may go out. The first row decides::

            the message is   and                                          the result is
            saved            it keeps a remote member or packet address   no reason, since replaying the file checks it
            sent             it has a remote member                       NAMES_ELSEWHERE (rule 1)
            saved or sent    it may come from production                  ``_why_not_clean`` (rules 2 and 3)
            sent             it's invalid                                 ``_why_not_local`` (rule 1)
            anything else                                                 no reason

        ``message``: the message in it, with the hosts in its keys and values already moved, or None if it is invalid.
        ``members``: the members in that message, after rewriting.
        """
        if self._is_checked_on_replay(datagram, members):
            if delta_of(message):
                self._unchecked_node_ids.update(member.node_id for member in members)
            return ""
        if isinstance(self._destination, Sending) and any_remote(members, self._receiver):
            return NAMES_ELSEWHERE

        captured = RECENT[datagram.data, self._limit]
        if self._may_be_production(datagram, captured, message, members):
            return self._why_not_clean(captured, message)
        if captured.refusal and isinstance(self._destination, Sending):
            return _why_not_local(captured, self._receiver)
        return ""

    def why_filled_held_back(self, datagram: Datagram, message: Message) -> str:
        """Return the skip reason for a message that the gap filler has made from a datagram, or an empty string.

        The filler copies keys between messages and splits large ones, which can separate unchecked keys from the remote
        address that would get them checked later. When sending, it only ever gets keys that may go out.
        """
        members = list(map(self._rewriter.new_id, named_nodes(message)))
        if self._unchecked_node_ids.isdisjoint(member.node_id for member in members):
            return ""
        return "" if self._is_checked_on_replay(datagram, members) else self._why_not_clean_keys(message)

    def _is_checked_on_replay(self, datagram: Datagram, members: list[ChitchatId]) -> bool:
        """Return True if a message is saved with a remote member or address, so that replaying the file checks it."""
        if isinstance(self._destination, Sending):
            return False
        return any_remote(members) or is_from_network(self._destination.ends(datagram))

    def _may_be_production(
        self, datagram: Datagram, captured: Contents, message: Message | None, members: list[ChitchatId]
    ) -> bool:
        if is_from_network(datagram):
            return True
        captured_members = named_nodes(captured.message)
        if any_remote(captured_members, self._receiver):
            return True
        if not self._rewriter.rewriting.loopback or is_generated_case(datagram):
            return False
        # With --to-loopback, we assume that even loopback packets may carry production traffic.
        return message is None or message != captured.message or members != captured_members

    def _why_not_clean(self, captured: Contents, message: Message | None) -> str:
        """Return the skip reason if a message breaks rule 2, or else an empty string."""
        if message is None:
            return UNREAD_BLOCK if _why_not_local(captured) == UNREAD_BLOCK else UNREADABLE
        if _valid_part(captured) != captured.data and self._keeps_captured_bytes(captured, message):
            return UNREADABLE
        return self._why_not_clean_keys(message)

    def _keeps_captured_bytes(self, captured: Contents, message: Message) -> bool:
        """Return True if a message would go out as captured. One that changes is encoded without its trailing bytes."""
        try:
            return self._rewriter.rewrite(message) == captured.message
        except RewriteError:  # encoding raises it again, and skips the message
            return False

    def _why_not_clean_keys(self, message: Message) -> str:
        for op in keys_of(delta_of(message)):
            if self._hosts.move(op.key, op.value) != (op.key, op.value):
                return REMOTE_VALUES
        return ""

    def _unless_remote(self, ip: str, port: int) -> tuple[str, int]:
        """Return an address from a key or value as it is, or a loopback address if it isn't allowed."""
        is_allowed = ip in self._allowed_ips or stays_here(ip)
        return ip if is_allowed else "127.0.0.1", port


def is_from_network(ends: Datagram | Endpoints) -> bool:
    """Return True unless both addresses of a packet are loopback. Without a route, Scapy's default source is zero."""
    has_local_source = ends.source in ("0.0.0.0", "::") or stays_here(ends.source)
    return not (has_local_source and stays_here(ends.destination))


def _why_not_local(captured: Contents, receiver: str = "") -> str:
    """Return the skip reason if a node may find a member on another machine in a message, or else an empty string."""
    error = captured.refusal
    if error is None:
        return NAMES_ELSEWHERE if any_remote(named_nodes(captured.message), receiver) else ""
    if unchecked_streams(captured.data, error):
        return UNREAD_BLOCK
    return NAMES_ELSEWHERE if has_remote_address_before(error, receiver) else ""


def readable_part(captured: Datagram | bytes) -> bytes | None:
    """Return the bytes of a captured message that the fuzzer may build cases from, or None if there are none.

    If the message may come from production, it has to be valid, and loses any trailing bytes. That includes one whose
    packet we don't have. The caller still has to move its members and hosts to loopback.
    """
    if not isinstance(captured, Datagram):
        return _valid_part(RECENT[bytes(captured), STREAM_LIMIT])
    contents = RECENT[captured.data, STREAM_LIMIT]
    may_be_production = is_from_network(captured) or _why_not_local(contents) == NAMES_ELSEWHERE
    return _valid_part(contents) if may_be_production else captured.data


def _valid_part(captured: Contents) -> bytes | None:
    """Return a message without any bytes that follow it, or None if it is invalid."""
    return captured.data[: captured.decoded.end] if captured.decoded else None


# --- The receiving node (rule 4) ---


def why_node_is_unsafe(node: Address, sent: bytes, ask_again: Callable[[], bytes | None] | None = None) -> str:
    """Return the sentence that says why a node gets nothing, or an empty string if it hasn't shown a remote peer.

    ``sent``: a message from the node. If that isn't of a type that lists members, we ask with an empty SynAck.
    ``ask_again``: returns its answer to another Syn. Only pass it if ``sent`` is its latest answer to one.
    """
    address = join_address(*node[:2])
    message = try_decode(sent)
    if isinstance(message, SynAck) and ask_again:
        peer = remote_peer(message.digest, lambda: digest_of(try_decode(ask_again() or b"")))
    elif isinstance(message, (Syn, SynAck, Ack)):
        peer = _remote_member(message, address)
    else:
        peer = _remote_member(try_decode(answer_to_syn_ack(node) or b""), address)
    if not peer:
        return ""
    return (
        f"the node at {address} has a peer on another machine ({peer}), and would pass the messages on to it: "
        "use an isolated node, or add --allow-remote"
    )


def remote_peer(digest: Collection[NodeDigest], ask_again: Callable[[], Collection[NodeDigest]]) -> str:
    """Return the address of one of a node's peers that is on another machine, or an empty string if it has none.

    ``digest``: from the node's answer to a Syn. ``ask_again``: returns the digest of another answer, if we need it.
    """
    if len(digest) < 2 or not addresses_elsewhere(digest):  # a node always lists itself
        return ""
    # The node may be behind a container's published port, so its address doesn't tell us which member it is. But each
    # Syn increases its heartbeat. If other heartbeats have increased too, we can't make an exception for any member.
    later = ask_again()
    active = risen(digest, later)
    own_addresses = {active[0].gossip_advertise_addr} if len(active) == 1 else set()
    return min(addresses_elsewhere([*digest, *later]) - own_addresses, default="")


def _remote_member(message: Message | None, address: str) -> str:
    """Do the same for the node at ``address`` if we can't compare heartbeats. Then one address may be its own."""
    members = named_nodes(message)
    elsewhere = addresses_elsewhere(members)
    has_listed_itself = any(member.gossip_advertise_addr == address for member in members)
    return min(elsewhere, default="") if has_listed_itself or len(elsewhere) > 1 else ""


def lists_other_machine(sent: bytes) -> bool:
    """Return True if a node's message has a member, perhaps itself, with an address that this machine doesn't have."""
    return bool(addresses_elsewhere(named_nodes(try_decode(sent))))


def addresses_elsewhere(members: Iterable[NodeDigest | ChitchatId]) -> set[str]:
    """Return the members' addresses that this machine doesn't have. A test cluster may use its network address."""
    addresses = {member.gossip_advertise_addr for member in members}
    return {address for address in addresses if not stays_here(address, own=address)}


# --- The result of a replay (rule 5) ---


def has_held_back_too_much(verdicts: Counter[str]) -> bool:
    """Return True if a replay has to fail. ``verdicts``: how often ``why_held_back`` has given each result."""
    if verdicts[NAMES_ELSEWHERE] or verdicts[REMOTE_VALUES]:
        return True
    return is_too_many(verdicts[UNREADABLE] + verdicts[UNREAD_BLOCK], verdicts.total())


def is_too_many(unusable: int, total: int) -> bool:
    """Return True if a replay has to fail because this many of its ``total`` messages can't be sent.

    A few may just have been damaged or lost on the network, in which case their original receiver has missed them too.
    """
    return unusable > max(1, total / 100)


# --- Test cases, which may be invalid or huge on purpose (rule 1, and the hosts in their values) ---


def is_unsafe_case(data: bytes) -> bool:
    """Return True if either the fuzzer or a replay would hold back a generated message in a loopback packet."""
    heard = heard_nodes(data)
    if heard.elsewhere or heard.nodes:  # the two only differ for an invalid message, in which no nodes are heard
        return heard.elsewhere
    return bool(_why_not_local(RECENT[data, STREAM_LIMIT]))


def names_elsewhere(data: bytes, own: str = "") -> bool:
    """Return True if the message in ``data`` contains an address that may be on another machine, or can't be checked
    for one. It only looks at what today's nodes read, so it is False for a message in an unknown format. See "What gets
    sent" in docs/reference/replay.md for the rest of the rules.

    ``own``: the address of the receiving node, which doesn't count.
    """
    return heard_nodes(data, own).elsewhere
