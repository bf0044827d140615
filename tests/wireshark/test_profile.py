# SPDX-License-Identifier: GPL-2.0-or-later
"""Wireshark's profile: beside the user's own settings, read by Wireshark, and gone again."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest
from scapy.layers.inet import ICMP, IP, UDP, fragment
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN
from scapy.packet import Packet
from scapy.utils import wrpcap

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeOp
from scapy_chitchat.wireshark import profile
from scapy_chitchat.wireshark.c import plugin
from scapy_chitchat.wireshark.filters import COLOURS, FILTERS
from tests.support import PCAPS
from tests.support.commands import error_of, output_of
from tests.support.tsharks import LUA_DISSECTOR, Tshark, every_c_dissector, every_tshark, world_readable_folder

pytestmark = pytest.mark.long


@pytest.fixture
def settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A user's settings, with some in them."""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("WIRESHARK_CONFIG_DIR", str(tmp_path / "settings"))
    mine = tmp_path / "settings" / "profiles" / "mine"
    mine.mkdir(parents=True)
    for folder in (mine, tmp_path / "settings"):
        (folder / "preferences").write_text("gui.column.hidden: %m\n")
    return tmp_path / "settings"


def texts(settings: Path) -> dict[str, str]:
    """What every file there holds."""
    return {str(path.relative_to(settings)): path.read_text("utf-8") for path in settings.rglob("*") if path.is_file()}


def test_install_and_uninstall_only_touch_the_chitchat_profile(settings: Path) -> None:
    before = texts(settings)
    said = output_of("wireshark", "install", "--profile")
    written = {name: text for name, text in texts(settings).items() if name not in before}
    assert f"{settings / 'profiles' / 'chitchat'} written" in said
    assert set(written) == {f"profiles/chitchat/{name}" for name in [*profile.files(), "recent"]}
    assert "chitchat is up to date" in output_of("wireshark", "install", "--profile")
    (settings / "profiles" / "chitchat" / "recent").write_text("# Wireshark writes this whenever the profile was on")
    assert f"{settings / 'profiles' / 'chitchat'} removed" in output_of("wireshark", "uninstall")
    assert texts(settings) == before


def test_install_replaces_an_unchanged_profile_from_another_release(settings: Path) -> None:
    output_of("wireshark", "install", "--profile")
    buttons = settings / "profiles" / "chitchat" / "dfilter_buttons"
    buttons.write_text(profile.marked('"TRUE","Old","chitchat",""\n'))
    assert "chitchat replaced" in output_of("wireshark", "install", "--profile")
    assert buttons.read_text("utf-8") == profile.files()["dfilter_buttons"]


@pytest.mark.parametrize("name", ["preferences", "dfilters", "coloring_rules.jsonc"])
def test_profile_that_the_user_changed_is_kept_without_force(settings: Path, name: str) -> None:
    output_of("wireshark", "install", "--profile")
    changed = settings / "profiles" / "chitchat" / name
    changed.write_text("# Configuration file for Wireshark 4.0.17.\n")
    before = texts(settings)
    assert f"was not replaced because {name} changed since" in error_of("wireshark", "install", "--profile")
    assert f"profiles/chitchat kept: {name} changed since" in output_of("wireshark", "uninstall")
    assert texts(settings) == before
    output_of("wireshark", "uninstall", "--force")
    assert not changed.exists()


def test_install_force_replaces_a_file_that_is_not_utf8(settings: Path) -> None:
    output_of("wireshark", "install", "--profile")
    buttons = settings / "profiles" / "chitchat" / "dfilter_buttons"
    buttons.write_text('"TRUE","Zürich","chitchat",""', encoding="latin-1")
    assert "chitchat replaced" in output_of("wireshark", "install", "--profile", "--force")
    assert buttons.read_text("utf-8") == profile.files()["dfilter_buttons"]


def test_install_force_removes_files_that_were_added_to_the_profile(
    settings: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(settings))
    output_of("wireshark", "install", "--profile")
    before = texts(settings)
    for name in ("disabled_protos", "coloring_rules.jsonc"):  # the second would hide our colours from Wireshark 5
        (settings / "profiles" / "chitchat" / name).write_text("[]")
    assert "chitchat replaced" in output_of("wireshark", "install", "--profile", "--force")
    assert texts(settings) == before
    assert "chitchat is up to date" in output_of("wireshark", "install", "--profile")


def shown_with_profile(tshark: Tshark, capture: Path, *options: str) -> list[str]:
    """Return the lines that tshark prints with the profile. Fails on any complaint."""
    settings = world_readable_folder(tshark.root) / "settings"
    profile.install(settings, tshark.root / "usr/share/wireshark")
    variable = f"WIRESHARK_CONFIG_DIR=/{settings.relative_to(tshark.root)}"
    command = [*tshark.command()[:-1], "env", variable, "tshark", "-C", "chitchat", *tshark.dissector(), *options]
    shown = subprocess.run([*command, "-r", tshark.path_of(capture)], capture_output=True, text=True)
    assert not [line for line in shown.stderr.splitlines() if "could be dangerous" not in line]
    return shown.stdout.splitlines()


@every_tshark
def test_profile_decodes_vxlan_on_three_ports_and_shows_node_and_key_columns(tshark: Tshark, tmp_path: Path) -> None:
    ack: Packet = Chitchat() / ChitchatAck(
        delta=[NodeOp(node_id="indexer-0"), KeyValueOp(key="a"), KeyValueOp(key="b")]
    )
    # Without a destination, Scapy would send an ARP request to look one up.
    ethernet = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
    inside: Packet = ethernet / IP(src="192.168.1.1", dst="192.168.1.2") / UDP(sport=7280, dport=7280) / ack
    outside: Packet = ethernet / IP(src="10.0.0.1", dst="10.0.0.2")
    capture = tmp_path / "vxlan.pcap"
    wrpcap(
        str(capture), [outside / UDP(sport=40000, dport=port) / VXLAN(vni=7) / inside for port in (4789, 8472, 6784)]
    )
    lines = shown_with_profile(tshark, capture)
    assert len(lines) == 3
    assert all("Ack" in line and "indexer-0" in line and "a,b" in line for line in lines), lines


@every_tshark
def test_profile_shows_both_ip_addresses_for_every_kind_of_frame(tshark: Tshark, tmp_path: Path) -> None:
    ends: Packet = IP(src="10.0.0.1", dst="10.0.0.2")
    syn: Packet = ends / UDP(sport=7280, dport=7280) / Chitchat() / ChitchatSyn(cluster_id="prod" * 20)
    capture = tmp_path / "rows.pcap"
    wrpcap(str(capture), [syn, fragment(syn, 48)[0], ends / ICMP(type=3, code=3) / syn, ends / UDP(sport=1, dport=2)])
    rows = shown_with_profile(tshark, capture)
    assert ["10.0.0.1" in row and "10.0.0.2" in row for row in rows] == [True] * 4
    colours = shown_with_profile(tshark, capture, "--color", "-T", "fields", "-e", "frame.coloring_rule.name")
    assert [colours[0], *colours[2:]] == ["chitchat: chitchat", "ICMP errors", "UDP"]


@every_tshark
def test_button_selects_only_the_matching_message(tshark: Tshark, tmp_path: Path) -> None:
    datagram: Packet = IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=7280, dport=7280, chksum=1) / Chitchat()
    keys = [KeyValueOp(key="a", version=1, status=status) for status in ("Set", "Delete", "DeleteAfterTtl")]
    deltas = [[NodeOp(node_id="a"), key] for key in keys] + [keys[:1]]  # a node refuses the last: it names no node
    capture = tmp_path / "filters.pcap"
    wrpcap(str(capture), [datagram / ChitchatAck(delta=delta) for delta in deltas])
    buttons = {each.label: each.button for each in FILTERS}
    for label, frame in (("More//Deleted keys", "2"), ("Findings", "4"), ("Malformed", "4")):
        options = ("-o", "udp.check_checksum:TRUE", "-T", "fields", "-e", "frame.number", "-Y", buttons[label])
        assert tshark.run(capture, *options).split() == frame.split(), label


def test_buttons_contain_no_example_names_or_markdown() -> None:
    assert not re.search("indexer|prod|leader|417|`", profile.files()["dfilter_buttons"].partition("\n")[2])


@every_tshark
def test_its_exchange_button_selects_the_handshake_from_any_of_its_messages(tshark: Tshark, tmp_path: Path) -> None:
    subprocess.run(
        ["editcap", "-r", PCAPS / "v0-bad-cluster.pcap", capture := tmp_path / "a.pcapng", "1-60"], check=True
    )
    rows = tshark.run(capture, "-2", "-Tfields", "-echitchat.type", "-echitchat.response_in", "-echitchat.cluster")
    kinds, responses, clusters = zip(("", "", ""), *(row.split("\t") for row in rows.splitlines()), strict=True)

    def shown(label: str, frame: int) -> list[int]:
        (button,) = (each.button for each in FILTERS if each.label == f"Selected//{label}")
        options = ("-2", f"--selected-frame={frame}", "-Y", button, "-Tfields", "-eframe.number")
        return [int(number) for number in tshark.run(capture, *options).split()]

    syn = next(frame for frame, each in enumerate(responses) if each and responses[int(each)])
    exchange = [syn, int(responses[syn]), int(responses[int(responses[syn])])]
    assert len(set(clusters[1:])) == 2
    for frame in exchange:
        assert shown("Its exchange", frame) == exchange
        assert shown("Its cluster", frame) == [number for number, each in enumerate(clusters) if each == clusters[syn]]
    for label in (each.label.partition("//")[2] for each in FILTERS if each.like_selected):
        assert kinds.index("3") in shown(label, kinds.index("3")), label


@every_c_dissector
def test_every_filter_compiles_without_warnings(tshark: Tshark) -> None:
    home = world_readable_folder(tshark.root) / "filter-bar"
    plugins = home / ".local/lib/wireshark/plugins"
    plugins.mkdir(parents=True, exist_ok=True)
    (plugins / LUA_DISSECTOR.name).write_text(LUA_DISSECTOR.read_text("utf-8"))
    inside = Path("/") / home.relative_to(tshark.root)
    source = tshark.path_of(Path(__file__).with_name("filter_bar.c"))
    flags = plugin._run([*tshark.command_prefix(), "pkg-config", "--cflags", "--libs", "wireshark", "glib-2.0"]).split()
    subprocess.run(
        [*tshark.command_prefix(), "cc", "-o", inside / "check", source, *flags, "-lwiretap", "-lwsutil"], check=True
    )
    filters = [text for each in FILTERS for text in (each.condition, each.button)] + [each[1] for each in COLOURS]
    wrong = ["chitchat.no_such_field", *(["_ws.expert.severity == error"] if tshark.version() >= (4, 6) else [])]
    command = [*tshark.command()[:-1], f"HOME={inside}", str(inside / "check"), *wrong, *filters]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines() == wrong
