# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that name resolution and display filters don't change what the dissector concludes."""

import pytest

from tests.support import PCAPS
from tests.support.dissecting import field_values, info_column
from tests.support.tsharks import every_dissector

CONCLUSIONS = [
    f"chitchat.{name}"
    for name in ("src", "dst", "cluster", "exchange_id", "response_in", "response_time", "copy_of", "finding.node")
]
BAD_CLUSTER_PCAP = PCAPS / "v0-bad-cluster.pcap"


@every_dissector
@pytest.mark.parametrize(
    "name",
    ["v0-v1-mixed-fragmented.pcap.gz", pytest.param("v0-ipv6.pcap", marks=pytest.mark.long)],
)
def test_name_resolution_does_not_change_names_or_links(tshark, name, tmp_path):
    def read(*resolution):
        """Return the hosts that tshark displays, and each frame's conclusions."""
        fields = ("ip.src_host", "ipv6.src_host", info_column(tshark), *CONCLUSIONS)
        rows = field_values(tshark, PCAPS / name, *fields, options=("-2", "-c", "400", *resolution))
        hosts = {host for ipv4, ipv6, *_ in rows for host in f"{ipv4},{ipv6}".split(",") if host}
        return hosts, [row[2:] for row in rows]

    addresses, expected = read("-n")
    # All the addresses get the same name, as the pods behind a headless Kubernetes service do.
    hosts_file = tmp_path / "hosts"
    hosts_file.write_text("".join(f"{address} service\n" for address in addresses))

    hosts, conclusions = read("-N", "n", "-H", tshark.path_of(hosts_file))

    assert "service" in hosts
    assert conclusions == expected


@pytest.mark.long
@every_dissector
def test_display_filter_does_not_change_the_packet_list(tshark):
    """A filter makes the dissector build the fields that it mentions, which it skips otherwise."""
    unfiltered = tshark.run(BAD_CLUSTER_PCAP)
    any_field = " || ".join(name for _, _, name, *_ in tshark.glossary("fields"))
    assert tshark.run(BAD_CLUSTER_PCAP, "-Y", "chitchat.src && chitchat.dst") == unfiltered
    assert tshark.run(BAD_CLUSTER_PCAP, "-Y", any_field) == unfiltered
