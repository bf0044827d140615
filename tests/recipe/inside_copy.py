# SPDX-License-Identifier: GPL-2.0-or-later
"""Functions for ``PatchedProject.call``. Most of them use classes or fields that only exist after some recipe."""

import asyncio
import contextlib
import random
from unittest import mock

from msgspec.structs import asdict, replace
from scapy.packet import fuzz

import scapy_chitchat
from scapy_chitchat import Chitchat, ChitchatSynAck, DecodeError, ProbeError, decode, encode, findings, probe
from scapy_chitchat.export.schema import TABLES
from scapy_chitchat.node import requests
from scapy_chitchat.node.cluster_guard import answering_address
from scapy_chitchat.records import classes as records
from scapy_chitchat.records.sections import delta_of
from tests.support.capture_files import pcap_header, pcap_record_at, udp_packet
from tests.support.udp import UdpReceiver
lazy from scapy_chitchat.fuzz.findings.reducer import Reducer
lazy from tests.support.model_applications import KEYS, Application, Bug, campaign_findings, virtual_time
lazy from tests.support.watching import pause_at, running_watch, table_widget  # Textual is slow to import

# --- rewriting a capture so that it uses a new feature ---
#
# Each rewriter takes a message and its position in the capture, and returns the payloads to put in its place.


def write_rewritten(path, datagrams, rewriter):
    """Write a capture of (time, source IP, destination IP, message) tuples."""
    frames = [
        pcap_record_at(round(time * 10**6), udp_packet(payload, source, destination))
        for position, (time, source, destination, message) in enumerate(datagrams)
        for payload in rewriter(message, position)
    ]
    path.write_bytes(pcap_header() + b"".join(frames))
    return path


def add_authors(message, position):
    if not delta_of(message):
        return [encode(message)]
    delta = [replace(op, author="me") if isinstance(op, records.KeyValueOp) else op for op in message.delta]
    data = encode(replace(message, delta=delta))
    assert [getattr(op, "author", None) for op in Chitchat(data).delta] == [getattr(op, "author", None) for op in delta]
    return [data]


def add_leave_messages(message, position):
    leave = bytes(Chitchat(version=1) / scapy_chitchat.ChitchatLeave(node_id="node-1"))
    assert decode(leave).node_id == "node-1"
    return [encode(message), leave] if position % 10 == 0 else [encode(message)]


def add_forget_ops(message, position):
    if not delta_of(message):
        return [encode(message)]
    data = encode(replace(message, version=1, delta=(*message.delta, records.ForgetOp("old"))))
    assert decode(data).delta[-1].key == Chitchat(data).delta[-1].key == "old"
    return [data]


def add_ttls(message, position):
    if delta_of(message):
        ttl = 60 if position % 2 else None
        delta = [replace(op, ttl=ttl) if isinstance(op, records.KeyValueOp) else op for op in message.delta]
        message = replace(message, delta=tuple(delta))
    return encode_in_version_2(message, position)


def add_wanted_keys(message, position):
    if isinstance(message, records.Syn):
        message = replace(message, wanted=(records.WantedKey("leader"), records.WantedKey(""))[: position % 3])
    return encode_in_version_2(message, position)


def add_identities(message, position):
    if isinstance(message, records.Syn):
        message = replace(message, node_id="sender", generation_id=position, gossip_advertise_addr="[::1]:7281")
    if isinstance(message, records.Ack):
        neighbors = (records.Neighbor("next-door", 1, "127.0.0.9:7280"), records.Neighbor("", 2, "[::1]:1"))
        message = replace(message, neighbors=neighbors[: position % 3])
    return encode_in_version_2(message, position)


def encode_in_version_2(message, position):
    data = encode(replace(message, version=2))
    packet = Chitchat(data)
    for name, value in asdict(message).items():
        if isinstance(value, tuple):
            setattr(packet, name, value)  # the layers have to build the same bytes from the records
    assert bytes(packet) == data
    return [data]


def revoke_instead_of_delete(message, position):
    if not delta_of(message):
        return [encode(message)]
    delta = [replace(op, status="Revoked") if getattr(op, "status", "") == "Delete" else op for op in message.delta]
    data = encode(replace(message, delta=delta))
    assert Chitchat(data).payload.trouble is None
    return [data]


def to_old_version(message, version):
    packet = Chitchat(encode(message))
    packet.version = version
    decoded = str(decode(packet).as_dict())
    assert [field for field in ("zone", "timestamp", "sender_load") if f"'{field}'" in decoded] == []
    return bytes(packet)


def to_version_1(message, position):
    return [to_old_version(message, 1)]


def to_version_2(message, position):
    packet = Chitchat(encode(message))
    packet.version = 2
    for index, entry in enumerate(getattr(packet, "digest", ())):
        entry.zone = "eu" * ((position + index) % 3)  # the varying length moves the fields after it
    for op in getattr(packet, "delta", ()):
        if op.name == "KeyValueOp":
            op.timestamp = 2**40 + op.version
    if isinstance(message, records.SynAck):
        packet.sender_load = position
    assert encode(decode(packet)) == bytes(packet)
    return [bytes(packet)]


def mix_versions(message, position):
    version = (0, 1, 2, 2)[position % 4]
    return to_version_2(message, position) if version == 2 else [to_old_version(message, version)]


# --- observations ---


def error_codes(data):
    """Return the codes with which the fast decoder and the Scapy layers reject a message."""
    packet = Chitchat(data)
    return findings(data)[0].code, (packet.trouble or packet.payload.trouble).code


def requested_syn(version):
    return decode(requests.syn(version, "c")).as_dict()


def star_imported_names():
    return [name for name in scapy_chitchat.__all__ if hasattr(scapy_chitchat, name)]


def column_meaning(table, name):
    (meaning,) = (column.meaning for column in TABLES[table] if column.name == name)
    return meaning


def members_in_watch(capture):
    """Return the node IDs that ``watch`` lists five seconds into a capture."""

    async def read_table():
        async with running_watch(capture) as pilot:
            await pause_at(pilot, 5)
            return [row.plain[0] for row in table_widget(pilot, "members").shown]

    return asyncio.run(read_table())


def fuzzed_syn_acks(version, count):
    """Build messages with Scapy's ``fuzz()``, and return the valid ones as dicts."""
    random.seed(1)
    messages = []
    for _ in range(count):
        with contextlib.suppress(DecodeError):
            messages.append(decode(bytes(Chitchat(version=version) / fuzz(ChitchatSynAck()))).as_dict())
    return messages


def reduce_while_it_has_a_section(data):
    """Return what the fuzzer reduces a message to, if any message of its version with a section makes the node fail."""

    def fails(messages):
        with contextlib.suppress(DecodeError):
            message = decode(messages[0])
            return message.version == decode(data).version and bool(delta_of(message))
        return False

    (reduced,) = Reducer((data,), fails, keep_going=lambda: True).reduce()
    return reduced


def probed_versions(answered_versions, **options):
    """Probe a node that only answers its first request in one of these versions. Return each request's version."""
    requests = []

    def ask(line, request, _timeout, merge_datagram):
        version = decode(request).version
        is_first_answer = version in answered_versions and not set(requests) & answered_versions
        requests.append(version)
        answer = records.SynAck(version, digest=(records.NodeDigest("a", 1, "127.0.0.1:9", 1, 0, 0),))
        return merge_datagram(encode(answer), line.address) if is_first_answer else None

    with (
        UdpReceiver() as node,
        mock.patch("scapy_chitchat.node.probing.probe.ask", ask),
        contextlib.suppress(ProbeError),
    ):
        probe(node.endpoint, "c", **options)
    return requests


def versions_asked_after_a_late_answer():
    """Probe a V1 node whose first answer only arrives during a Syn in V2. Return the versions of later requests."""
    requests = []

    def ask(line, request, _timeout, merge_datagram):
        requests.append(decode(request).version)
        answer = records.SynAck(1, digest=(records.NodeDigest("a", 1, "127.0.0.1:9", 1, 0, 0),))
        return merge_datagram(encode(answer), line.address) if 2 in requests else None

    with UdpReceiver() as node, mock.patch("scapy_chitchat.node.probing.probe.ask", ask):
        probe(node.endpoint, "c", watch=0.001)
    return set(requests[requests.index(2) + 1 :])


def versions_asked_before_verifying():
    """Return the versions in which ``replay --verify`` looks for a V0 node whose SynAck is too large to send."""
    requests = []

    def ask(line, request, _timeout, wanted):
        message = decode(request)
        requests.append(message.version)
        is_rejected = message.version == 0 and message.cluster_id != "c"
        return wanted(encode(records.BadCluster()), line.address) if is_rejected else None

    with UdpReceiver() as node, mock.patch("scapy_chitchat.node.cluster_guard.ask", ask):
        assert answering_address(node.address, "c") == node.address
    return requests


def fuzz_application_that_hangs_on_a_stale_return():
    """Fuzz a model application that hangs when a member comes back after its next generation has died."""

    class StaleReturn(Bug):
        def is_triggered(self, before, now, ever, time):
            dead, joined = ever - now.keys(), now.keys() - before.keys()
            return any(member._replace(generation_id=member.generation_id + 1) in dead for member in joined)

    with virtual_time() as clock:
        application = Application((StaleReturn("", "hang"),), KEYS)
        return [(finding.subject, finding.cause) for finding in campaign_findings(application, clock, 1, 300)]
