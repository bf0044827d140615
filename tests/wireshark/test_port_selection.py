# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which datagrams the dissector claims, by port, by its heuristic or through Decode As."""

import pytest
from scapy.layers.inet import IP, UDP

from tests.support.capture_files import pcap_bytes, udp_packet, write_datagrams
from tests.support.dissecting import PROD_SYN, field_values
from tests.support.tsharks import every_dissector

DEFAULT_PORT, OTHER_DEFAULT_PORT, UNUSED_PORT, MDNS_PORT = 7280, 10000, 4444, 5353
MAGIC = b"\x53\xb0"
JUNK = b"something else"
SIGNATURE = b"signed: "

DATAGRAMS = {
    "Syn on a default port": (DEFAULT_PORT, PROD_SYN),
    "Syn on the other default port": (OTHER_DEFAULT_PORT, PROD_SYN),
    "Syn on an unused port": (UNUSED_PORT, PROD_SYN),
    "Syn on the mDNS port": (MDNS_PORT, PROD_SYN),
    "bad header on a default port": (DEFAULT_PORT, MAGIC + b"\x09"),
    "bad version on an unused port": (UNUSED_PORT, MAGIC + b"\xff\x00" + bytes(20)),
    "bad type on an unused port": (UNUSED_PORT, MAGIC + b"\x00\xff" + bytes(20)),
    "short header on an unused port": (UNUSED_PORT, MAGIC + b"\x00"),
    "DNS query on an unused port": (UNUSED_PORT, MAGIC + b"\1\0\0\1" + bytes(6) + b"\3org\0\0\1\0\1"),
    "junk on a default port": (DEFAULT_PORT, JUNK),
    "junk on the other default port": (OTHER_DEFAULT_PORT, JUNK),
    "junk on an unused port": (UNUSED_PORT, JUNK),
    "signed Syn on a default port": (DEFAULT_PORT, SIGNATURE + PROD_SYN),
    "signed Syn on an unused port": (UNUSED_PORT, SIGNATURE + PROD_SYN),
    "only a signature on a default port": (DEFAULT_PORT, SIGNATURE),
}


@pytest.fixture
def claimed_with(tshark, tmp_path):
    """A function that returns the names of the DATAGRAMS that tshark dissects as chitchat, given these options."""
    # Each has its own source address, because a valid message would make the dissector claim its whole conversation.
    packets = [
        udp_packet(payload, f"10.0.0.{number}", "10.0.1.1", port=port)
        for number, (port, payload) in enumerate(DATAGRAMS.values(), 1)
    ]
    capture = tmp_path / "datagrams.pcap"
    capture.write_bytes(pcap_bytes(packets))

    def claimed(*options):
        rows = field_values(tshark, capture, "frame.protocols", options=options)
        return {name for name, (protocols,) in zip(DATAGRAMS, rows, strict=True) if "chitchat" in protocols.split(":")}

    return claimed


@every_dissector
def test_default_ports_need_the_magic_number_and_other_ports_a_valid_header(claimed_with):
    assert claimed_with() == {
        "Syn on a default port",
        "Syn on the other default port",
        "Syn on an unused port",
        "bad header on a default port",
    }


@every_dissector
def test_skip_bytes_preference_skips_a_signature_before_each_message(claimed_with):
    claimed = claimed_with("-o", f"chitchat.skip_bytes:{len(SIGNATURE)}")
    assert claimed == {"signed Syn on a default port", "signed Syn on an unused port"}


@every_dissector
def test_ports_preference_claims_everything_on_its_ports_and_replaces_the_defaults(claimed_with):
    claimed = claimed_with("-o", f"chitchat.ports:{UNUSED_PORT}")
    assert "junk on an unused port" in claimed
    assert claimed.isdisjoint({"junk on a default port", "bad header on a default port"})


@pytest.mark.long
@every_dissector
def test_ports_preference_claims_junk_on_a_default_port_that_it_lists(claimed_with):
    assert "junk on a default port" in claimed_with("-o", f"chitchat.ports:{DEFAULT_PORT}")


@pytest.mark.long
@every_dissector
def test_empty_ports_preference_leaves_only_the_heuristic(claimed_with):
    claimed = claimed_with("-o", "chitchat.ports:")
    assert "Syn on an unused port" in claimed
    assert claimed.isdisjoint({"junk on a default port", "bad header on a default port"})


@pytest.mark.long
@every_dissector
def test_disabling_the_heuristic_leaves_only_the_default_ports(claimed_with):
    claimed = claimed_with("--disable-heuristic", "chitchat_udp")
    assert claimed == {"Syn on a default port", "Syn on the other default port", "bad header on a default port"}


@every_dissector
def test_decode_as_claims_everything_on_its_port(claimed_with):
    claimed = claimed_with("-d", f"udp.port=={UNUSED_PORT},chitchat", "-d", f"udp.port=={MDNS_PORT},chitchat")
    assert claimed >= {"junk on an unused port", "Syn on the mDNS port"}


@every_dissector
def test_decode_as_claims_everything_on_its_port_even_if_the_peer_uses_a_default_port(tshark, tmp_path):
    ports = [(DEFAULT_PORT, UNUSED_PORT), (9200, DEFAULT_PORT), (DEFAULT_PORT, UNUSED_PORT + 1)]
    ip = IP(src="10.0.0.1", dst="10.0.0.2")
    capture = tmp_path / "peers.pcap"
    capture.write_bytes(pcap_bytes([bytes(ip / UDP(sport=sport, dport=dport) / JUNK) for sport, dport in ports]))
    options = ("-d", f"udp.port=={UNUSED_PORT},chitchat", "-d", "udp.port==9200,chitchat")
    assert field_values(tshark, capture, "chitchat.malformed", options=options) == [
        ("bad-magic",),
        ("bad-magic",),
        ("",),
    ]


@every_dissector
def test_heuristic_claims_the_rest_of_a_conversation_after_one_valid_message(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "conversation.pcap", [PROD_SYN, MAGIC + b"\xff\x00"], port=UNUSED_PORT)
    assert field_values(tshark, capture, "chitchat.malformed") == [("",), ("bad-version",)]


# --- chitchat before 0.8, which had no magic number ---

OLD_SYN, OLD_ACK = b"\x00", b"\x02"
ONE_NODE = b"\x01\x00"
NODE_ID = b"\x06\x00node-2"
GENERATION_ID = b"\x40" * 8
ADDRESS = b"\x04\x7f\x00\x00\x03\x70\x1c"


@every_dissector
def test_gossip_from_before_0_8_is_identified_but_not_called_malformed(sharkd, tmp_path):
    messages = [
        OLD_SYN + ONE_NODE + NODE_ID + ADDRESS + bytes(14),
        OLD_ACK + ONE_NODE + NODE_ID + GENERATION_ID + ADDRESS + bytes(20),
    ]
    capture = write_datagrams(tmp_path / "old.pcap", messages, port=OTHER_DEFAULT_PORT)
    assert sharkd.columns(capture, "frame.protocols", "_ws.expert.message") == [("raw:ip:udp:chitchat", "")] * 2
    assert sharkd.info(capture) == ["CHITCHAT before 0.8, without a magic number: not read"] * 2


@every_dissector
def test_datagrams_that_only_resemble_gossip_from_before_0_8_are_not_claimed(sharkd, tmp_path):
    stun_binding_request = b"\x00\x01\x00\x08\x21\x12\xa4\x42" + bytes(20)
    unprintable_node_id = OLD_SYN + ONE_NODE + b"\x04\x00\x01\x02\x03\x04" + ADDRESS
    without_address = OLD_SYN + ONE_NODE + NODE_ID + bytes(20)
    messages = [stun_binding_request, unprintable_node_id, without_address]
    capture = write_datagrams(tmp_path / "lookalikes.pcap", messages, port=OTHER_DEFAULT_PORT)
    assert [protocols for protocols in sharkd.column(capture, "frame.protocols") if "chitchat" in protocols] == []
