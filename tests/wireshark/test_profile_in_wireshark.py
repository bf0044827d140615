# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the profile's columns, colours and filter buttons work in Wireshark."""

import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from scapy.layers.inet import ICMP, IP, UDP, fragment
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN
from scapy.utils import wrpcap

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeOp
from scapy_chitchat.wireshark import profile
from scapy_chitchat.wireshark.filters import COLOURS, FILTERS
from tests.support import PCAPS
from tests.support.dissecting import matching_frames, write_excerpt
from tests.support.tsharks import all_compiled, error_lines, every_tshark, world_readable_folder

BUTTONS = {display_filter.label: display_filter.button for display_filter in FILTERS}


def lines_with_profile(tshark, capture, *options):
    settings = world_readable_folder(tshark.root) / "settings"
    profile.install(settings, tshark.data_folder())
    command = [*tshark.command(WIRESHARK_CONFIG_DIR=tshark.inside(settings)), "-C", profile.NAME, *tshark.dissector()]
    result = subprocess.run([*command, *options, "-r", tshark.path_of(capture)], capture_output=True, text=True)
    assert error_lines(result.stderr) == []
    return result.stdout.splitlines()


# --- columns and colours ---


@every_tshark
def test_profile_decodes_vxlan_on_three_ports_and_shows_node_and_key_columns(tshark, tmp_path):
    ack = Chitchat() / ChitchatAck(delta=[NodeOp(node_id="indexer-0"), KeyValueOp(key="a"), KeyValueOp(key="b")])
    # Without a destination, Scapy would send an ARP request to look one up.
    ethernet = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
    inner = ethernet / IP(src="192.168.1.1", dst="192.168.1.2") / UDP(sport=7280, dport=7280) / ack
    outer = ethernet / IP(src="10.0.0.1", dst="10.0.0.2")
    capture = tmp_path / "vxlan.pcap"
    wrpcap(str(capture), [outer / UDP(sport=40000, dport=port) / VXLAN(vni=7) / inner for port in (4789, 8472, 6784)])

    lines = lines_with_profile(tshark, capture)

    assert [line.split()[-2:] for line in lines] == [["indexer-0", "a,b"]] * 3


@pytest.fixture
def mixed_traffic(tmp_path):
    """A capture of a Syn, its first fragment, an ICMP error that quotes it, and an unrelated datagram."""
    ip = IP(src="10.0.0.1", dst="10.0.0.2")
    syn = ip / UDP(sport=7280, dport=7280) / Chitchat() / ChitchatSyn(cluster_id="prod" * 20)
    capture = tmp_path / "mixed.pcap"
    wrpcap(str(capture), [syn, fragment(syn, 48)[0], ip / ICMP(type=3, code=3) / syn, ip / UDP(sport=1, dport=2)])
    return capture


@pytest.mark.long
@every_tshark
def test_profile_shows_both_ip_addresses_for_every_kind_of_frame(tshark, mixed_traffic):
    addresses = [set(re.findall(r"10\.0\.0\.\d", line)) for line in lines_with_profile(tshark, mixed_traffic)]
    assert addresses == [{"10.0.0.1", "10.0.0.2"}] * 4


@every_tshark
def test_profile_colours_messages_and_keeps_the_standard_colours_for_other_frames(tshark, mixed_traffic):
    options = ("--color", "-T", "fields", "-e", "frame.coloring_rule.name")
    syn, _fragment, icmp_error, other = lines_with_profile(tshark, mixed_traffic, *options)
    assert (syn, icmp_error, other) == ("chitchat: chitchat", "ICMP errors", "UDP")


# --- filter buttons ---


@every_tshark
@pytest.mark.parametrize(
    ("label", "frame"),
    [
        ("Findings", 4),
        pytest.param("Malformed", 4, marks=pytest.mark.long),
        pytest.param("More//Deleted keys", 2, marks=pytest.mark.long),
    ],
)
def test_button_selects_only_the_matching_message(tshark, label, frame, tmp_path):
    section = NodeOp(node_id="a")
    deltas = [
        [section, KeyValueOp(key="a", status="Set")],
        [section, KeyValueOp(key="a", status="Delete")],
        [section, KeyValueOp(key="a", status="DeleteAfterTtl")],
        [KeyValueOp(key="a")],  # malformed, because the key has no section
    ]
    # The wrong checksum gives every frame an expert item from UDP, which the Findings button must ignore.
    headers = IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=7280, dport=7280, chksum=1)
    capture = tmp_path / "acks.pcap"
    wrpcap(str(capture), [headers / Chitchat() / ChitchatAck(delta=delta) for delta in deltas])

    assert matching_frames(tshark, capture, BUTTONS[label], "-o", "udp.check_checksum:TRUE") == [frame]


def test_buttons_contain_no_example_names_or_markdown():
    _checksum_line, _, buttons = profile.files()["dfilter_buttons"].partition("\n")
    assert re.findall("indexer|prod|leader|417|`", buttons) == []


@pytest.fixture
def two_clusters(tmp_path):
    return write_excerpt(tmp_path / "start.pcapng", PCAPS / "v0-bad-cluster.pcap", "1-60")


def press(tshark, capture, label, *, selected_frame):
    """Return the frames that a button leaves in the packet list."""
    return matching_frames(tshark, capture, BUTTONS[label], "-2", f"--selected-frame={selected_frame}")


def first_handshake(sharkd, capture):
    """Return the frame numbers of a Syn, its SynAck and its Ack."""
    responses = sharkd.column(capture, "chitchat.response_in")
    response_in = {frame: int(response) for frame, response in enumerate(responses, 1) if response}
    syn = next(frame for frame, response in response_in.items() if response in response_in)
    return [syn, response_in[syn], response_in[response_in[syn]]]


@pytest.mark.long
@every_tshark
def test_its_exchange_button_selects_the_handshake_from_any_of_its_messages(tshark, sharkd, two_clusters):
    handshake = first_handshake(sharkd, two_clusters)
    for frame in handshake:
        assert press(tshark, two_clusters, "Selected//Its exchange", selected_frame=frame) == handshake


@pytest.mark.long
@every_tshark
def test_its_cluster_button_selects_the_cluster_from_any_type_of_message(tshark, sharkd, two_clusters):
    handshake = first_handshake(sharkd, two_clusters)
    clusters = dict(enumerate(sharkd.column(two_clusters, "chitchat.cluster"), 1))
    assert len(set(clusters.values())) == 2
    expected = [frame for frame, cluster in clusters.items() if cluster == clusters[handshake[0]]]
    for frame in handshake:
        assert press(tshark, two_clusters, "Selected//Its cluster", selected_frame=frame) == expected


@pytest.mark.long
@every_tshark
@pytest.mark.parametrize("label", [display_filter.label for display_filter in FILTERS if display_filter.like_selected])
def test_selected_button_keeps_a_selected_bad_cluster_although_it_has_few_fields(tshark, sharkd, two_clusters, label):
    frame = sharkd.column(two_clusters, "chitchat.type").index("BadCluster") + 1
    assert frame in press(tshark, two_clusters, label, selected_frame=frame)


def build_filter_checker(tshark):
    """Compile filter_bar.c for this tshark's version of Wireshark, and return the program's path."""
    program = tshark.inside(world_readable_folder(tshark.root) / "filter_bar")
    source = tshark.path_of(Path(__file__).with_name("filter_bar.c"))
    pkg_config = [*tshark.command_prefix(), "pkg-config", "--cflags", "--libs", "wireshark", "glib-2.0"]
    flags = [*subprocess.check_output(pkg_config, text=True).split(), "-lwiretap", "-lwsutil"]
    flags += [f"-Wl,-rpath,{flag.removeprefix('-L')}" for flag in flags if flag.startswith("-L")]
    flags.append(f'-DTSHARK="{tshark.program()}"')
    subprocess.run([*tshark.command_prefix(), "cc", "-o", program, source, *flags], check=True)
    return program


@pytest.mark.parametrize("tshark", all_compiled(mark_repeats=False))  # the checker needs the same headers as the plugin
def test_every_filter_compiles_without_warnings(tshark):
    """tshark accepts deprecated syntax, which turns the filter bar in the GUI yellow."""
    ours = [*BUTTONS.values(), *(example.condition for example in FILTERS), *(rule for _, rule, _ in COLOURS)]
    known_bad = ["chitchat.no_such_field"]
    if tshark.version() >= (4, 6):
        known_bad.append("_ws.expert.severity == error")
    checker = replace(tshark, in_c=False, installs_lua=True).command(build_filter_checker(tshark))

    result = subprocess.run([*checker, *known_bad, *ours], capture_output=True, text=True, check=True)

    assert result.stdout.splitlines() == known_bad
