# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the ``sniff`` command on real interfaces.

Most tests run it in this process with ``run_sniff``. Those that need signals or pipes start a process, and are long.
"""

import json
import os
import re
import signal
import subprocess
import time

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.l2 import Dot1AD, Dot1Q, Ether

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from tests.support.commands import PROGRAM, run
from tests.support.decompression_bombs import dense_ack
from tests.support.lab import ETHER_TO_HOST, FAR_E1_MAC, HOST_E2_MAC, IPV4_TO_HOST
from tests.support.packets import LARGE_SYN, SYN, syn_bytes
from tests.support.programs import needs_peer, needs_programs
from tests.support.small_captures import read_capture_bytes
from tests.support.sniffing import LARGE_ACK, LISTENING_LINE, read_lines, run_sniff, running_sniff, running_tcpdump
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT, wait_until, wait_until_equal
from tools import live


@pytest.fixture
def receiver(private_network, udp_receiver):
    """A socket on a loopback that no other test can see."""
    return udp_receiver


def on_port(receiver):
    return "-i", "lo", "--port", str(receiver.port)


def sniff_messages(receiver, messages, *options):
    """Run ``sniff`` on the receiver's port while the messages are sent to it."""
    return run_sniff(*on_port(receiver), *options, traffic=lambda: receiver.send(*messages))


def saved_messages(path):
    return [message.data for message in read_messages(path)]


# --- what is shown ---


@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_sniff_prints_one_line_per_message(host):
    with UdpReceiver(host) as receiver:
        result = sniff_messages(receiver, [SYN, LARGE_ACK])
    assert (result.returncode, result.stderr) == (0, f"scapy-chitchat: listening on lo, UDP port {receiver.port}\n")
    syn, ack = result.stdout.splitlines()
    assert f"{receiver.endpoint}  Syn         V0" in syn
    assert syn.endswith("cluster=c  digest=1")
    assert "Ack         V1" in ack
    assert ack.endswith("delta=1 node/1 key")


def test_sniff_shows_each_datagram_on_its_port_once_and_ignores_other_ports(receiver):
    def traffic():
        with UdpReceiver() as other_port:
            other_port.send(SYN)
        receiver.send(SYN, b"not gossip", LARGE_ACK)

    output = run_sniff(*on_port(receiver), "--json", traffic=traffic).stdout
    syn, invalid, ack = messages = [json.loads(line) for line in output.splitlines()]
    assert [message["frame"] for message in messages] == [1, 2, 3]
    assert (syn["type"], invalid["error"]["code"], ack["type"]) == ("Syn", "bad-magic", "Ack")
    assert syn["time"] == pytest.approx(time.time(), abs=TIMEOUT)


@pytest.mark.parametrize("interface", ["lo", "any"])
def test_any_port_recognizes_messages_by_their_header(receiver, interface):
    options = ["-i", interface, "--any-port", "--fields", "destination,cluster_id"]
    result = run_sniff(*options, traffic=lambda: receiver.send(b"not gossip", SYN))
    assert result.stdout == f"{receiver.endpoint}\tc\n"


def test_count_option_stops_sniff_after_that_many_matching_messages(receiver):
    messages = [syn_bytes("first"), LARGE_ACK, syn_bytes("second"), syn_bytes("third")]
    result = sniff_messages(receiver, messages, "-c", "2", "--type", "Syn", "--fields", "cluster_id")
    assert (result.returncode, result.stdout.split()) == (0, ["first", "second"])
    assert LISTENING_LINE.fullmatch(result.stderr)


def test_sniff_stops_after_its_seconds_and_suggests_any_port_if_it_saw_nothing(receiver):
    result = run("sniff", *on_port(receiver), "--user", "root", "--seconds", "0.01")
    assert (result.returncode, result.stdout) == (0, "")
    listening, advice = result.stderr.splitlines()
    assert "listening on lo" in listening
    assert "--any-port for all ports" in advice


def test_decompression_bombs_do_not_crowd_out_other_messages(receiver):
    messages = [message for number in range(5) for message in (dense_ack(number), SYN, SYN)]
    result = sniff_messages(receiver, messages, "--fields", "type")
    assert (result.returncode, result.stdout.split()) == (0, ["Syn"] * 10)
    assert "5 messages not read: too much decompressed data" in result.stderr


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["-i", "lo", "--port", "1", "--any-port"], "--port and --any-port"),
        (["eth0"], "specify an interface with -i"),
    ],
)
def test_missing_interface_or_conflicting_options_exit_2_with_one_line(arguments, error):
    result = run("sniff", *arguments)
    assert (result.returncode, result.stdout) == (2, "")
    (line,) = result.stderr.splitlines()
    assert error in line


@pytest.mark.usefixtures("private_network")
def test_unknown_interface_exits_1_with_one_line():
    result = run_sniff("-i", "nothing0")
    assert (result.returncode, result.stdout) == (1, "")
    (line,) = result.stderr.splitlines()
    assert "nothing0: no such interface" in line


# --- what is saved ---


@pytest.mark.parametrize(
    "filters", ["--key readiness", "--node a", "--type Ack", "--status Delete", "--from a", "--to b", "--findings"]
)
def test_sniff_warns_that_filters_do_not_apply_to_the_saved_file(receiver, filters, tmp_path):
    saved = tmp_path / "saved.pcapng"
    result = sniff_messages(receiver, [SYN, LARGE_ACK], "-w", saved, *filters.split())
    warning = result.stderr.splitlines()[1]
    assert warning == f"scapy-chitchat: -w saves every message, not just the ones that match {filters}"
    assert saved_messages(saved) == [SYN, LARGE_ACK]


def test_saved_file_has_the_same_messages_and_times_as_the_output(receiver, tmp_path):
    saved = tmp_path / "saved.pcapng"
    result = sniff_messages(receiver, [SYN, LARGE_ACK], "--json", "-w", saved)
    assert LISTENING_LINE.fullmatch(result.stderr)
    assert saved_messages(saved) == [SYN, LARGE_ACK]
    assert [message.as_json().decode() for message in read_messages(saved)] == result.stdout.splitlines()


@needs_programs("tcpdump", "mergecap")
@pytest.mark.usefixtures("private_network")
def test_file_without_frames_is_a_valid_capture_for_other_programs(tmp_path):
    saved = tmp_path / "saved.pcapng"

    def read_while_capturing():
        subprocess.run(["tcpdump", "-r", saved], check=True)
        subprocess.run(["mergecap", "-w", tmp_path / "merged", saved, saved], check=True)

    assert run_sniff("-i", "lo", "-w", saved, traffic=read_while_capturing).returncode == 0


# --- on a link between two hosts ---

GOSSIP = IPV4_TO_HOST / UDP(sport=7280, dport=7280)


def sniff_on_host(lab, *options, traffic):
    with lab.on_host():
        return run_sniff(*options, traffic=traffic)


@pytest.mark.parametrize("version", [4, 6])
def test_sniff_reassembles_ip_fragments(lab, version):
    result = sniff_on_host(lab, "-i", "e1", "--json", traffic=lambda: lab.send(LARGE_SYN, version=version))
    message = json.loads(result.stdout)
    assert (message["length"], len(message["digest"])) == (len(LARGE_SYN), 300)
    assert message["frame"] >= len(LARGE_SYN) / 1500


@pytest.mark.parametrize("interface", ["e1", "any"])
def test_other_traffic_in_fragments_and_vlans_is_not_saved(lab, interface):
    large = "large" * 1000
    secret = IP(src=IPV4_TO_HOST.src, dst=IPV4_TO_HOST.dst, id=9) / UDP(sport=5353, dport=5353)

    def traffic():
        for version in (4, 6):
            lab.send(b"secret " * 1000, port=5353, version=version)
            lab.send(syn_bytes(large), version=version)
        for packet in (secret / (b"secret " * 500), GOSSIP / syn_bytes(large)):
            lab.send_frames(*(ETHER_TO_HOST / part for part in reversed(fragment(packet))))
        for name, tags in (("one tag", Dot1Q(vlan=5)), ("two tags", Dot1AD(vlan=6) / Dot1Q(vlan=7))):
            lab.send_frames(ETHER_TO_HOST / tags / GOSSIP / syn_bytes(name), ETHER_TO_HOST / tags / secret / b"secret")

    result = sniff_on_host(lab, "-i", interface, "-w", lab.file, traffic=traffic)
    assert lab.saved_cluster_ids() == [large, large, large, "one tag", "two tags"]
    assert b"secret" not in lab.file.read_bytes()
    assert LISTENING_LINE.fullmatch(result.stderr)


@pytest.mark.parametrize(
    ("options", "has_hint"), [("-i lo -p", True), ("-i lo -p --any-port", True), ("-i lo", False), ("-i any -p", False)]
)
def test_sniff_that_sees_nothing_mentions_promiscuous_mode_if_it_was_turned_off(private_network, options, has_hint):
    stderr = run("sniff", *options.split(), "--user", "root", "--seconds", "0.1").stderr
    assert "no chitchat messages" in stderr
    assert ("leave out -p" in stderr) == has_hint


@pytest.mark.parametrize(("options", "expected"), [([], ["other", "ours"]), (["-p"], ["ours"])], ids=["default", "-p"])
def test_frames_for_other_mac_addresses_are_only_seen_in_promiscuous_mode(lab, options, expected):
    """We capture on a bridge, because it ignores such frames as a network card does. A veth device doesn't."""
    lab.ip("link add mirror type bridge\nlink set e1 master mirror\nlink set mirror up")
    for_another_interface = Ether(src=FAR_E1_MAC, dst=HOST_E2_MAC) / GOSSIP / syn_bytes("other")
    for_this_one = ETHER_TO_HOST / GOSSIP / syn_bytes("ours")

    def traffic():
        lab.send_frames(for_another_interface, for_this_one)

    result = sniff_on_host(lab, "-i", "mirror", "--fields", "cluster_id", *options, traffic=traffic)
    assert result.stdout.split() == expected


@needs_programs("tcpdump")
def test_saved_frames_keep_their_vlan_tags_like_tcpdump(lab, tmp_path):
    headers = [ETHER_TO_HOST, ETHER_TO_HOST / Dot1Q(vlan=5, prio=3), ETHER_TO_HOST / Dot1AD(vlan=6), ETHER_TO_HOST]
    sent = [bytes(header / GOSSIP / syn_bytes(f"sent {number}")) for number, header in enumerate(headers)]
    by_tcpdump = tmp_path / "tcpdump.pcap"

    def gossip_in(path):
        with CaptureFile(path) as frames:
            return [frame.data for frame in frames if b"sent" in frame.data]

    with running_tcpdump("e1", by_tcpdump, lab.host, mebibytes=1):
        sniff_on_host(lab, "-i", "e1", "-w", lab.file, traffic=lambda: lab.send_frames(*sent))
        wait_until(lambda: b"sent 3" in by_tcpdump.read_bytes(), evidence=by_tcpdump.read_bytes)
    assert gossip_in(lab.file) == gossip_in(by_tcpdump) == sent


@pytest.mark.long
@needs_programs("tshark")
@pytest.mark.parametrize("interfaces", ["-i e1 -i e2", "-i any"])
def test_wireshark_shows_each_saved_frames_interface_and_direction(lab, interfaces):
    def traffic():
        lab.send(SYN, link=1)
        lab.send(SYN, link=2, outgoing=True)

    sniff_on_host(lab, *interfaces.split(), "-w", lab.file, traffic=traffic)
    inbound, outbound = 1, 2
    rows = lab.saved_fields("frame.interface_name", "frame.packet_flags_direction")
    assert [(name, int(direction, 0)) for name, direction in rows] == [("e1", inbound), ("e2", outbound)]


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
@needs_programs("tcpdump")
@needs_peer
def test_sniff_decodes_every_message_that_tcpdump_sees_in_a_real_cluster(tmp_path):
    figures = live.run(4, tmp_path)
    assert (figures.missing, figures.refused, figures.dropped) == (0, 0, 0)
    # Make sure that the cluster was busy enough for this to mean something.
    assert figures.by_tcpdump > 300
    assert figures.largest > 50_000
    assert figures.fragments > 500


# --- signals and pipes ---


@pytest.mark.long
@pytest.mark.parametrize("stop_signal", [signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
def test_signal_stops_sniff_after_showing_and_saving_the_backlog(receiver, stop_signal, tmp_path):
    saved, output = tmp_path / "saved.pcapng", tmp_path / "output"
    options = ["--json", "--summary", "--stats", "--user", "root", "-w", str(saved)]
    with output.open("w") as stdout, running_sniff(*on_port(receiver), *options, output=stdout) as process:
        receiver.send(*[SYN, LARGE_ACK] * 100)
        process.send_signal(stop_signal)
        time.sleep(0.002)  # so that the two signals aren't merged
        process.send_signal(stop_signal)  # ``timeout`` signals the process and then its group
        _, stderr = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0
    assert saved_messages(saved) == [SYN, LARGE_ACK] * 100
    assert output.read_text("utf-8").splitlines() == [message.as_json().decode() for message in read_messages(saved)]
    assert "Node pairs" in stderr
    assert re.search(r"lost: frames dropped by the kernel +0\n", stderr)


@pytest.mark.long
def test_backlog_left_after_ctrl_c_is_reported_as_unread(receiver):
    give_up_at_once = (
        "from scapy_chitchat.capture.sniffing import live, timers; live.SHOW_AFTER_END = timers.CHORES_EVERY = 0"
    )
    with running_sniff(*on_port(receiver), program=f"{give_up_at_once}; {PROGRAM}") as process:
        process.send_signal(signal.SIGSTOP)
        receiver.send(*[SYN] * 1000)
        process.send_signal(signal.SIGINT)
        process.send_signal(signal.SIGCONT)
        stdout, stderr = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0
    unread = 1000 - len(stdout.splitlines())
    assert unread > 900
    assert f"scapy-chitchat: {unread} frames not read" in stderr


@pytest.mark.long
def test_sniff_prints_at_once_and_exits_0_when_its_output_pipe_is_closed(receiver):
    with running_sniff(*on_port(receiver)) as process:
        receiver.send(SYN)
        read_lines(process, 1)
        process.stdout.close()
        process.stdout = None

        def exit_code_after_another_message():
            receiver.send(SYN)
            return process.poll()

        wait_until_equal(exit_code_after_another_message, 0)
        assert LISTENING_LINE.fullmatch(process.stderr.read())


@pytest.mark.long
def test_capture_continues_after_the_stderr_pipe_is_closed(lab):
    read_end, write_end = os.pipe()
    running = lab.start("sniff", "-i e1", wait=False, stderr=write_end)
    os.close(write_end)
    with open(read_end) as stderr:
        assert "listening on" in stderr.readline()
    running.process.send_signal(signal.SIGUSR1)  # makes it print its counts to the closed pipe
    # It prints them when it is next idle, which is before it flushes the first message.
    for cluster_id in ("first", "second"):
        lab.send(syn_bytes(cluster_id))
        running.wait_for_output(f"cluster={cluster_id}")


@pytest.mark.long
def test_write_to_stdout_moves_the_messages_to_stderr(receiver):
    with running_sniff(*on_port(receiver), "-c", "2", "--fields", "type", "-w", "-", text=False) as process:
        receiver.send(SYN, LARGE_ACK)
        capture, stderr = process.communicate(timeout=TIMEOUT)
    messages, _ = read_capture_bytes(capture)
    assert messages == [SYN, LARGE_ACK]
    assert stderr.splitlines()[1:] == [b"Syn", b"Ack"]


@pytest.mark.long
def test_full_output_file_exits_1_after_showing_the_message(receiver, tmp_path):
    path = tmp_path / "full.pcapng"
    only_room_for_the_header = ["prlimit", "--fsize=80"]
    options = ["--fields", "type", "-w", str(path)]
    with running_sniff(*on_port(receiver), *options, command_prefix=only_room_for_the_header) as process:
        receiver.send(SYN)
        stdout, stderr = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, stdout) == (1, "Syn\n")
    assert stderr.splitlines()[1:] == [f"scapy-chitchat: {path}: File too large"]
