# SPDX-License-Identifier: GPL-2.0-or-later
"""The advice that ``read`` gives if a capture has no messages, but has traffic on the ports of IPsec or WireGuard."""

import pytest

from tests.support.capture_files import pcap_bytes, udp_packet, write_datagrams
from tests.support.commands import output_of
from tests.support.packets import SYN
from tests.support.small_captures import read_capture_bytes

IPSEC_PORT, WIREGUARD_PORT, CILIUM_WIREGUARD_PORT = 4500, 51820, 51871
WIREGUARD_HANDSHAKE, WIREGUARD_DATA = b"\1\0\0\0", b"\4\0\0\0"
ESP_HEADER = bytes.fromhex("c1020304 00000001")
NAT_KEEPALIVE = b"\xff"
CIPHERTEXT = bytes(range(60))


def packet_to(port, payload):
    return udp_packet(payload, "10.0.0.1", "10.0.0.2", port=port)


@pytest.mark.parametrize(
    ("port", "payload", "tunnel"),
    [
        pytest.param(WIREGUARD_PORT, WIREGUARD_HANDSHAKE + CIPHERTEXT, "WireGuard", id="WireGuard handshake"),
        pytest.param(CILIUM_WIREGUARD_PORT, WIREGUARD_DATA + CIPHERTEXT, "WireGuard", id="Cilium's WireGuard"),
        pytest.param(IPSEC_PORT, ESP_HEADER + CIPHERTEXT, "IPsec", id="ESP in UDP"),
        pytest.param(IPSEC_PORT, NAT_KEEPALIVE, "IPsec", id="NAT keepalive"),
    ],
)
def test_read_reports_an_encrypted_tunnel_instead_of_suggesting_port(port, payload, tunnel, tmp_path):
    capture = write_datagrams(tmp_path / "encrypted.pcap", [payload], port=port)
    output = output_of("read", "--jobs", 1, capture)
    assert f"(1 UDP datagram); the traffic looks like encrypted {tunnel}" in output
    assert "--port" not in output


def test_read_with_2_jobs_gives_the_same_advice_about_an_encrypted_tunnel(tmp_path):
    capture = write_datagrams(tmp_path / "encrypted.pcap", [NAT_KEEPALIVE], port=IPSEC_PORT)
    assert output_of("read", "--jobs", 2, capture) == output_of("read", "--jobs", 1, capture)
    assert "IPsec" in output_of("read", capture)


def test_read_still_suggests_port_if_only_some_traffic_is_encrypted(tmp_path):
    capture = tmp_path / "mixed.pcap"
    capture.write_bytes(pcap_bytes([packet_to(IPSEC_PORT, NAT_KEEPALIVE), packet_to(9999, CIPHERTEXT)]))
    output = output_of("read", capture)
    assert "some of the traffic looks like encrypted IPsec" in output
    assert "--port" in output


@pytest.mark.parametrize("port", [IPSEC_PORT, CILIUM_WIREGUARD_PORT])
def test_signed_message_on_an_encrypted_tunnels_port_is_an_ordinary_datagram(port):
    signature = WIREGUARD_DATA  # the worst case: it looks like the tunnel's header
    capture = pcap_bytes([packet_to(port, signature + SYN)])

    messages, _ = read_capture_bytes(capture, skip_bytes=len(signature))
    assert messages == [SYN]

    messages, counters = read_capture_bytes(capture)
    assert messages == []
    assert counters.datagrams == counters.other == 1
    assert counters.tunnels == 0
