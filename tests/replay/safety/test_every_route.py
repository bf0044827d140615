# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends production captures by every route, and checks at the receiving end that none of their addresses arrive.

The search for addresses deliberately doesn't use the package's decoder or host rules, so it can't share their mistakes.
"""

import shlex
import socket
import sys
import warnings
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pytest
import zstandard

from scapy_chitchat import read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support import recording_node
from tests.support.captures import PCAPS
from tests.support.commands import run
from tests.support.peers import free_port
from tests.support.replaying import mock_node

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("private_network")]

SAMPLES = ["healthy", "metastore-killed", "rolling-restart"]
CLUSTER_ID = "logs-quickwit"
MEMBER_NAME = b"quickwit-indexer"
"""Part of a node ID in every sample. If it arrives, so has some of the sample's traffic."""

HEADER_SIZE = 4
ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"
SCRAMBLING = bytes(byte ^ 0x5A for byte in range(256))
"""A translation table that stands in for encryption. Applying it twice restores the original."""

CHANGES = {
    "unchanged": lambda data: data,
    "newer": lambda data: data[:2] + b"\x7f" + data[3:],
    "appended": lambda data: data + b"signed by 10.42.2.14:7281",
    "scrambled": lambda data: data[:HEADER_SIZE] + data[HEADER_SIZE:].translate(SCRAMBLING),
}

STRATEGIES = ["mutation", "variation"]
"""The strategies that copy captured messages into their cases."""
CASES = 60
CASE_OPTIONS = ["--cluster-id", CLUSTER_ID, "--count", CASES, *(f"--strategy={name}" for name in STRATEGIES)]


class Production(NamedTuple):
    path: Path
    ips: set[str]
    is_readable: bool
    """True if its messages can be decoded, and so moved to loopback."""


@pytest.fixture(scope="module", params=[(sample, change) for sample in SAMPLES for change in CHANGES], ids="-".join)
def production(request, tmp_path_factory):
    """One of the Quickwit samples, with one of the changes made to each message."""
    sample, change = request.param
    messages = list(read_messages(PCAPS / f"quickwit-{sample}.pcap.gz"))
    path = tmp_path_factory.mktemp("production") / "production.pcapng"
    with CaptureWriter(path) as writer:
        for message in messages:
            writer.datagram((message.source, message.destination), CHANGES[change](message.data), message.nanoseconds)
    ips = {ip for message in messages for ip in (message.datagram.source, message.datagram.destination)}
    return Production(path, ips, is_readable=change in ("unchanged", "appended"))


# --- the receiving end ---


def contents_of(datagrams):
    """Return all that a receiver could read in the datagrams, including by unscrambling and decompressing them."""
    plain = [*datagrams, *(data.translate(SCRAMBLING) for data in datagrams)]
    decompressed = []
    for data in plain:
        for frame in data.split(ZSTD_MAGIC)[1:]:
            with suppress(zstandard.ZstdError):
                decompressed.append(zstandard.ZstdDecompressor().decompressobj().decompress(ZSTD_MAGIC + frame))
    return b"\n".join(plain + decompressed)


def ips_in(contents, production):
    return {ip for ip in production.ips if ip.encode() in contents or socket.inet_aton(ip) in contents}


def assert_no_leak(datagrams, production, *, expects_traffic):
    contents = contents_of(datagrams)
    assert ips_in(contents, production) == set()
    has_traffic = MEMBER_NAME in contents
    assert has_traffic == expects_traffic


def replayed(capture, *options):
    """Return the datagrams that a node receives from ``replay``."""
    with mock_node(CLUSTER_ID) as (address, received):
        run("replay", "--to", address, "--cluster-id", CLUSTER_ID, "--asap", *options, capture)
    return received


class Recorder:
    """The command for a node that the fuzzer starts, and what that node has received."""

    def __init__(self, folder):
        self._path = folder / "received.txt"
        self._path.touch()
        program = shlex.join([sys.executable, "-IS", recording_node.__file__])
        self.command = f"{program} {{listen}} {shlex.quote(str(self._path))}"

    def received(self):
        return list(map(bytes.fromhex, self._path.read_text("ascii").splitlines()))


# --- the routes ---

with_and_without_to_loopback = pytest.mark.parametrize("options", [[], ["--to-loopback"]], ids=["default", "moved"])


def test_search_finds_every_address_in_the_capture_itself(production):
    """This shows that the other tests would notice a leak."""
    datagrams = [message.data for message in read_messages(production.path, [7282])]
    assert ips_in(contents_of(datagrams), production) == production.ips


@with_and_without_to_loopback
def test_replay(production, options):
    received = replayed(production.path, *options)
    assert_no_leak(received, production, expects_traffic=production.is_readable and bool(options))


@with_and_without_to_loopback
def test_replay_of_a_saved_file(production, options, tmp_path):
    saved = tmp_path / "saved.pcapng"
    run("replay", "-w", saved, *options, production.path)
    assert_no_leak(replayed(saved), production, expects_traffic=production.is_readable and bool(options))


def test_replay_of_generated_cases(production, tmp_path):
    cases = tmp_path / "cases.pcapng"
    run("fuzz", "generate", *CASE_OPTIONS, "--capture", production.path, "-w", cases)
    for options in ([], ["--to-loopback"]):
        assert_no_leak(replayed(cases, *options), production, expects_traffic=production.is_readable)


def test_fuzz_run(production, tmp_path):
    node = Recorder(tmp_path)
    target = "--to", f"127.0.0.1:{free_port()}", "--spawn", node.command
    run("fuzz", "run", *target, *CASE_OPTIONS, "--capture", production.path, "-o", tmp_path / "findings")
    assert_no_leak(node.received(), production, expects_traffic=production.is_readable)


@pytest.mark.parametrize(
    "send",
    [
        lambda node, path: node.replay_capture(path),
        lambda node, path: node.assert_survives(CASES, strategies=STRATEGIES, capture=path),
    ],
    ids=["replay_capture", "assert_survives"],
)
def test_fixture(production, send, tmp_path, monkeypatch):
    monkeypatch.setattr("scapy_chitchat.fuzz.oracles.delayed_failures.SLOWEST", 0.1)  # the recorder has no timers
    recorder = Recorder(tmp_path)
    with NodeUnderTest(recorder.command, cluster_id=CLUSTER_ID, findings=tmp_path) as node, warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)
        with suppress(ValueError):  # raised if there is nothing to send
            send(node, production.path)
    assert_no_leak(recorder.received(), production, expects_traffic=production.is_readable)
