# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the frames that ``replay --keep-headers`` saves, or sends to a fake interface. See also test_delivery.py."""

import tracemalloc
from unittest.mock import Mock

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import CookedLinux, Dot1AD, Dot1Q, Ether
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat import encode
from scapy_chitchat.net import interfaces
from scapy_chitchat.replay import messages
from scapy_chitchat.replay.channels import to_interface
from tests.support.commands import run
from tests.support.packets import SYN, syn_bytes
from tests.support.replaying import member_syn
from tests.support.systems import needs_linux

pytestmark = needs_linux("packet sockets")

ETHERNET = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
IPV4 = IP(src="192.0.2.1", dst="192.0.2.2", ttl=33, tos=0xB9, id=777, flags="DF") / UDP(sport=7280, dport=7280)
IPV6 = IPv6(src="2001:db8::1", dst="2001:db8::2", hlim=33, tc=0xB9, fl=0xABCDE) / UDP(sport=7280, dport=7280)
LARGE = syn_bytes("c" * 3000)


@pytest.fixture
def sent_frames(monkeypatch, tmp_path):
    """A function that replays frames with some options, and returns the bytes that reach the socket."""
    sent = []
    socket_module = Mock()
    socket_module.socket().sendto = lambda frame, _: sent.append(frame)
    monkeypatch.setattr(to_interface, "socket", socket_module)
    monkeypatch.setattr(interfaces, "hardware", {"eth": 1, "lo": 772, "tun": 65534}.get)
    monkeypatch.setattr(interfaces, "mtu", lambda _: 1500)
    monkeypatch.setattr(interfaces, "mac", lambda _: b"myself")
    monkeypatch.setattr(interfaces, "is_running", lambda _: True)

    def sent_frames(frames, *options, target="-i eth --allow-remote", code=0):
        wrpcap(str(tmp_path / "in.pcap"), frames)
        assert run("replay", "-t", "--keep-headers", *target.split(), *options, tmp_path / "in.pcap").returncode == code
        return sent

    return sent_frames


@pytest.mark.parametrize(
    "link", [ETHERNET, ETHERNET / Dot1Q(vlan=7, prio=3), ETHERNET / Dot1AD(vlan=5) / Dot1Q(vlan=7)]
)
@pytest.mark.parametrize("headers", [IPV4, IPV6])
def test_every_pass_sends_the_captured_frame(sent_frames, link, headers):
    assert sent_frames(link / headers / SYN, "--loop", 2) == [bytes(link / headers / SYN)] * 2


def test_rewritten_message_gets_new_lengths_and_checksums(sent_frames):
    (frame,) = sent_frames(ETHERNET / IPV4 / syn_bytes("old"), "--cluster-id", "longer")
    assert frame == bytes(ETHERNET / IPV4 / syn_bytes("longer"))


def test_ttl_and_dscp_survive_a_change_of_ip_version(sent_frames):
    (frame,) = map(Ether, sent_frames(ETHERNET / IPV4 / SYN, "--map-addr", "192.0.2.2=2001:db8::2"))
    assert (frame.dst, frame[IPv6].hlim, frame[IPv6].tc) == (ETHERNET.dst, 33, 0xB9)


def test_capture_without_mac_addresses_still_keeps_its_ip_fields(sent_frames):
    assert sent_frames(CookedLinux() / IPV4 / SYN) == [b"\xff" * 6 + b"myself\x08\x00" + bytes(IPV4 / SYN)]


@pytest.mark.parametrize(("interface", "header"), [("tun", b""), ("lo", bytes(12) + b"\x86\xdd")])
def test_mac_addresses_are_only_kept_on_ethernet(sent_frames, interface, header):
    assert sent_frames(ETHERNET / IPV6 / SYN, target=f"-i {interface} --allow-remote") == [header + bytes(IPV6 / SYN)]


def test_fragments_keep_their_size_and_get_a_fresh_id_on_every_pass(sent_frames):
    captured = [ETHERNET / piece for piece in fragment(IPV4 / LARGE, 1200)]
    sent = sent_frames(captured, "--loop", 2)
    assert list(map(len, sent)) == list(map(len, captured)) * 2
    assert [Ether(frame).id for frame in sent] == [1, 1, 1, 2, 2, 2]


def test_fragments_from_a_network_with_a_larger_mtu_are_made_to_fit(sent_frames):
    captured = [ETHERNET / piece for piece in fragment(IPV4 / LARGE, 2000)]
    assert max(map(len, sent_frames(captured))) == len(ETHERNET) + 1500


@pytest.mark.parametrize(("tags", "limit"), [(Dot1Q(), 1518), (Dot1Q() / Dot1Q(), 1518), (Dot1AD() / Dot1Q(), 1514)])
def test_tagged_fragments_fit_the_size_that_linux_accepts(sent_frames, tags, limit):
    assert limit - 8 < max(map(len, sent_frames(ETHERNET / tags / IPV4 / LARGE))) <= limit


@pytest.mark.parametrize(("target", "code"), [("-i eth", 2), ("-i lo", 1), ("-w - --to 127.0.0.1", 2)])
def test_nothing_is_sent_past_a_guard_or_without_an_interface(sent_frames, target, code):
    remote = encode(member_syn(node_id="remote", gossip_advertise_addr="192.0.2.1:7280"))
    assert sent_frames(ETHERNET / IPV4 / remote, target=target, code=code) == []


def test_cache_holds_no_more_memory_than_it_accounts_for(sent_frames, monkeypatch):
    cache = messages._PassCache()
    monkeypatch.setattr(messages, "_PassCache", lambda: cache)
    frames = [Ether(bytes(ETHERNET / Dot1Q() / IPV6 / syn_bytes("c" * 500)))] * 500
    tracemalloc.start()
    try:
        sent_frames(frames, "--loop", 2)
        before, _ = tracemalloc.get_traced_memory()
        cache.messages.clear()
        freed = before - tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert 0 < freed <= messages.KEPT_BYTES - cache._free_bytes


# --- writing a file ---


@pytest.fixture
def write_file(tmp_path):
    """A function that replays frames into a file with some options, and returns the result and the file's frames."""

    def write_file(frames, *options):
        wrpcap(str(tmp_path / "in.pcap"), frames)
        result = run("replay", "-w", tmp_path / "out.pcapng", *options, tmp_path / "in.pcap")
        assert result.returncode == 0, result.stderr
        return result, rdpcap(str(tmp_path / "out.pcapng"))

    return write_file


@pytest.mark.parametrize("link", [ETHERNET, ETHERNET / Dot1Q(vlan=7), ETHERNET / Dot1AD(vlan=5) / Dot1Q(vlan=7)])
@pytest.mark.parametrize("headers", [IPV4, IPV6])
def test_file_has_the_frames_that_an_interface_would_get(write_file, sent_frames, link, headers):
    captured = [link / headers / SYN, link / headers / LARGE]
    result, frames = write_file(captured, "--keep-headers", "--loop", 2)
    assert list(map(bytes, frames)) == sent_frames(captured, "--loop", 2)
    assert ("raw IP" in result.stdout, result.stderr) == (False, "")


def test_file_from_a_capture_without_mac_addresses_has_broadcasts_and_a_warning(write_file):
    result, frames = write_file(CookedLinux() / IPV4 / LARGE, "--keep-headers")
    assert [frame.dst for frame in frames] == ["ff:ff:ff:ff:ff:ff"] * 3
    assert "tcpreplay will send 1 message by Ethernet broadcast" in result.stderr


def test_file_keeps_a_long_pause_without_waiting_for_it(write_file):
    captured = [ETHERNET / IPV4 / SYN, ETHERNET / IPV4 / syn_bytes("later")]
    captured[0].time, captured[1].time = 1000, 5000
    result, frames = write_file(captured, "--keep-headers")
    assert ([frame.time for frame in frames], result.stderr) == ([1000, 5000], "")


def test_summary_says_that_a_file_without_kept_headers_is_raw_ip(write_file):
    result, (frame,) = write_file(ETHERNET / IPV4 / SYN)
    assert type(frame) is IP
    assert "raw IP" in result.stdout


@pytest.mark.parametrize(("options", "has_hint"), [([], True), (["--to", "127.0.0.1:7280"], False)])
def test_summary_only_suggests_keep_headers_if_the_option_would_be_accepted(write_file, options, has_hint):
    result, _ = write_file(ETHERNET / IPV4 / SYN, *options)
    assert "raw IP" in result.stdout
    assert ("--keep-headers" in result.stdout) == has_hint


MULTICAST = Ether(src="02:00:00:00:00:01", dst="01:00:5e:00:00:02")


@pytest.mark.parametrize(
    ("headers", "options", "expected"),
    [
        pytest.param(ETHERNET / IPV4, "--map-addr 192.0.2.2=192.0.2.9", ["MAC"], id="new recipient"),
        pytest.param(ETHERNET / IPV6, "--map-addr 2001:db8::2=2001:db8::9", ["MAC"], id="new IPv6 recipient"),
        pytest.param(ETHERNET / IPV4, "--map-addr 192.0.2.1=127.0.0.9", ["loopback"], id="loopback sender"),
        pytest.param(ETHERNET / IPV4, "--to-loopback", ["loopback"], id="both on loopback"),
        pytest.param(ETHERNET / IPV4, "--to-loopback --map-addr 192.0.2.2=192.0.2.9", ["MAC", "loopback"], id="both"),
        pytest.param(ETHERNET / IPV4, "--map-addr 192.0.2.1=192.0.2.9", [], id="new sender"),
        pytest.param(ETHERNET / IPV4, "--map-addr 192.0.2.2:7280=192.0.2.2:7290", [], id="new port"),
        pytest.param(MULTICAST / IPV4, "--map-addr 192.0.2.2=192.0.2.9", [], id="multicast"),
        pytest.param(CookedLinux() / IPV4, "--map-addr 192.0.2.2=192.0.2.9", [], id="broadcast"),
        pytest.param(
            ETHERNET / IP(src="127.0.0.1", dst="127.0.0.2") / UDP(), "", ["loopback"], id="captured on loopback"
        ),
        pytest.param(ETHERNET / IPV4, "--map-addr 192.0.2.2=127.0.0.9", ["loopback"], id="loopback recipient"),
    ],
)
def test_warning_says_why_saved_frames_cannot_be_delivered(write_file, headers, options, expected):
    result, _ = write_file(headers / SYN, "--keep-headers", *options.split())
    assert [word for word in ("MAC", "loopback") if word in result.stderr] == expected
    assert ("tcprewrite --enet-subsmac=OLD,NEW" in result.stderr) == ("MAC" in expected)
