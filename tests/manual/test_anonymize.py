# SPDX-License-Identifier: GPL-2.0-or-later
"""examples/anonymize.py leaves no name, key, value or address in a capture, and the capture is still of use."""

import json
import random
import re
import runpy
import subprocess
import sys
from ipaddress import ip_address

import pytest
import zstandard
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import Ack, BadCluster, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from tests.support import PCAPS, ROOT
from tests.support.commands import run

QUICKWIT = PCAPS / "quickwit-rolling-restart.pcap.gz"
RECORDED = ROOT / "tests" / "diagnosis" / "captures"
TEXTS = ("cluster_id", "node_id", "key", "value")
ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"
SECRET = b"top-secret"
MAC, TUNNEL_END = "02:a1:b2:c3:d4:e5", "172.29.171.93"


@pytest.fixture
def anonymize(tmp_path, monkeypatch):
    """A function that runs the script in this process, and returns the new capture."""

    def call(*arguments, output=tmp_path / "public.pcapng"):
        monkeypatch.setattr(sys, "argv", ["anonymize.py", *map(str, arguments), "-o", str(output)])
        runpy.run_path(str(ROOT / "examples" / "anonymize.py"), run_name="__main__")
        return output

    return call


@pytest.fixture
def ipv6(tmp_path):
    """A capture of an IPv6 cluster, with a secret in each place of the file that is no part of a valid message."""
    hosts = ["fd12:3456:789a::51", "fd12:3456:789a::52", "::ffff:10.91.92.93", "10.91.92.93", "ff05::abcd:1234"]
    nodes = [(f"billing-{n:02}", 7, f"[{ip}]:7280" if ":" in ip else f"{ip}:7280") for n, ip in enumerate(hosts * 3)]
    digest = tuple(NodeDigest(*node, 1, 0, 0) for node in nodes)
    delta = (NodeOp(*nodes[0], 0, 0), KeyValueOp("pässword", "hunter2-" * 40, 1, "Set"))
    syn = encode(Syn(cluster_id="payments", digest=digest))
    payloads = [
        syn + SECRET,
        encode(SynAck(version=1, digest=digest, delta=delta)),
        encode(Ack(delta=delta)),
        encode(BadCluster()),
        syn[:60] + SECRET,
        SECRET,
    ]
    outer = Ether(src=MAC, dst=MAC) / IP(src=TUNNEL_END, dst=TUNNEL_END) / UDP(dport=4789) / VXLAN(flags=8)
    inner = Ether(src=MAC, dst=MAC) / IPv6(src=hosts[0], dst=hosts[1]) / UDP(sport=7280, dport=7280)
    path = tmp_path / "ipv6.pcapng"
    with CaptureWriter(path, linktype=1) as writer:
        for second, payload in enumerate(payloads):
            writer.write(bytes(outer / inner / payload), second * 10**9, comment=SECRET.decode())
        writer.write(bytes(outer / inner / syn)[:-30], 9 * 10**9)
    return path


def items(captured):
    """Return a message, its digest entries and its operations, as dicts."""
    values = captured.values()
    return [values, *values.get("digest", ()), *values.get("delta", ())]


def texts_and_ips(capture):
    """Return the texts and the IP addresses of all valid messages."""
    texts, ips = set(), set()
    for captured in read_messages(capture):
        ips |= {captured.datagram.source, captured.datagram.destination}
        for item in items(captured) if captured.message else ():
            texts |= {item[name] for name in TEXTS if item.get(name)}
            if address := item.get("gossip_advertise_addr"):
                ips.add(address.rpartition(":")[0].strip("[]"))
    return texts, ips


def decompressed(data):
    """Return the bytes of a file, followed by the contents of each zstd frame in it."""
    starts = [found.start() for found in re.finditer(re.escape(ZSTD_MAGIC), data)]
    zstd = zstandard.ZstdDecompressor()
    return data + b"".join(zstd.decompressobj().decompress(data[start : start + 70_000]) for start in starts)


def leaks(original, public):
    """Return what the original has and the other capture has, too: as a field, as text or as packed bytes."""
    (texts, ips), (new_texts, new_ips) = texts_and_ips(original), texts_and_ips(public)
    # Shorter texts, such as the value "0", occur in any file by chance, so they are compared only as whole fields.
    needles = {text.encode() for text in texts | ips if len(text) > 3} | {ip_address(ip).packed for ip in ips}
    haystack = decompressed(public.read_bytes())
    return (texts & new_texts) | (ips & new_ips) | {needle for needle in needles if needle in haystack}


def kinds(capture):
    return {json.loads(line)["kind"] for line in run("diagnose", "--json", capture).stdout.splitlines()}


def test_no_string_or_address_of_a_quickwit_cluster_leaks(anonymize):
    public = anonymize(QUICKWIT)
    assert leaks(QUICKWIT, public) == set()
    assert not re.search(rb"quickwit|app-logs|indexer|10\.42\.", decompressed(public.read_bytes()))


def test_ipv6_addresses_outer_headers_and_trailing_bytes_do_not_leak(anonymize, ipv6, capsys):
    public = anonymize(ipv6)
    assert leaks(ipv6, public) == set()
    for secret in (SECRET, bytes.fromhex(MAC.replace(":", "")), ip_address(TUNNEL_END).packed):
        assert secret in ipv6.read_bytes()
        assert secret not in decompressed(public.read_bytes())
    printed = capsys.readouterr().out
    assert re.search(r"written: 4\..* rebuilt: 2\.", printed)
    assert all(f" is {text!r}\n" in printed for text in ("payments", "billing-03", "pässword", "10.91.92.93"))
    assert [captured.findings for captured in read_messages(public)] == [[]] * 4, "node10 is sorted before node2"


def test_leaks_helper_finds_compressed_strings_and_packed_addresses(ipv6):
    value = b"hunter2-" * 40
    assert value not in ipv6.read_bytes()
    assert {value, b"payments", ip_address("fd12:3456:789a::52").packed} <= leaks(ipv6, ipv6)


def test_replay_does_not_make_a_capture_anonymous(tmp_path):
    rewritten = tmp_path / "rewritten.pcapng"
    assert run("replay", "-w", rewritten, "--cluster-id", "x", "--to-loopback", QUICKWIT).returncode == 0
    assert {"quickwit-indexer-0", "10.42.3.21:7281"} <= leaks(QUICKWIT, rewritten)


def test_aliases_are_one_to_one_and_times_ports_and_numbers_are_kept(anonymize):
    def generation_of(item):
        return item.get("generation_id", 0)

    pairs = set()
    for old, new in zip(read_messages(QUICKWIT), read_messages(anonymize(QUICKWIT)), strict=True):
        assert (old.time, old.datagram.source_port, []) == (new.time, new.datagram.source_port, new.findings)
        assert old.message.type != "Syn" or len(old.data) == len(new.data)
        pairs |= {("address", old.source, new.source), ("address", old.destination, new.destination)}
        for before, after in zip(
            sorted(items(old), key=generation_of), sorted(items(new), key=generation_of), strict=True
        ):
            for name in before.keys() - {"digest", "delta"}:
                if name in TEXTS or name == "gossip_advertise_addr":
                    pairs.add((name if name in TEXTS else "address", before[name], after[name]))
                else:
                    assert before[name] == after[name]
    assert len(pairs) == len({(name, old) for name, old, _ in pairs}) == len({(name, new) for name, _, new in pairs})


def test_keep_option_only_publishes_that_key_and_its_values(anonymize):
    found = leaks(QUICKWIT, anonymize(QUICKWIT, "--keep", "readiness"))
    assert {each for each in found if isinstance(each, str)} == {"readiness", "READY", "NOT_READY"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("capture", "lost"),
    [
        (PCAPS / "guide.pcapng.gz", set()),
        (PCAPS / "v0-bad-cluster.pcap", set()),
        (RECORDED / "split-in-two.pcap.gz", set()),
        (RECORDED / "unsteady.pcap.xz", {"not-ready"}),
        (RECORDED / "quickwit-advertises-loopback-pod.pcap.xz", set()),
    ],
    ids=["dead", "other-cluster", "split", "paused", "bad-address"],
)
def test_diagnose_finds_the_same_problems_except_those_based_on_keys(anonymize, capture, lost):
    assert kinds(anonymize(capture)) == kinds(capture) - lost != set()


def test_existing_output_file_is_not_overwritten(anonymize, ipv6):
    before = ipv6.read_bytes()
    with pytest.raises(SystemExit, match="exists"):
        anonymize(ipv6, output=ipv6)
    assert ipv6.read_bytes() == before


def test_truncated_input_is_reported_after_writing_its_complete_messages(anonymize, ipv6, tmp_path):
    ipv6.write_bytes(ipv6.read_bytes()[:-9])
    with pytest.raises(SystemExit, match="cut off"):
        anonymize(ipv6)
    assert len(list(read_messages(tmp_path / "public.pcapng"))) == 4


def test_empty_result_and_unknown_keep_key_are_errors(anonymize, ipv6, tmp_path):
    with pytest.raises(SystemExit, match="nothing was written"):
        anonymize(ipv6, "--skip-bytes", "1")
    assert list(tmp_path.iterdir()) == [ipv6]
    with pytest.raises(SystemExit, match="--keep pasword"):
        anonymize(ipv6, "--keep", "pasword")


@pytest.mark.long
def test_alias_list_is_never_written_to_the_same_stream_as_the_capture(ipv6):
    command = [sys.executable, ROOT / "examples" / "anonymize.py", "-", "-o", "-"]
    apart = subprocess.run(command, input=ipv6.read_bytes(), capture_output=True, check=True)
    assert (b"billing" in apart.stdout, b"node1_" in apart.stdout, b"billing" in apart.stderr) == (False, True, True)
    mixed = subprocess.run(command, input=ipv6.read_bytes(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert (mixed.returncode, b"billing" in mixed.stdout) == (1, False)


def test_messages_keep_their_size_however_well_their_values_compress(anonymize, tmp_path):
    pick, original = random.Random(1), tmp_path / "original.pcapng"
    kinds = (lambda: pick.randbytes(2500).hex(), lambda: "x" * 5000, lambda: json.dumps(pick.sample(range(999), 900)))
    with CaptureWriter(original) as writer:
        for second in range(30):
            values = [KeyValueOp(f"shard:{n}", pick.choice(kinds)(), n, "Set") for n in range(1, pick.randint(2, 9))]
            data = encode(Ack(delta=(NodeOp("a", 1, "10.0.0.1:7280", 0, 0), *values)))
            writer.datagram(Endpoints("10.0.0.1", 7280, "10.0.0.2", 7280), data, (second + 1) * 10**9)
    for old, new in zip(read_messages(original), read_messages(anonymize(original)), strict=True):
        assert len(new.data) == pytest.approx(len(old.data), rel=0.05, abs=60)
