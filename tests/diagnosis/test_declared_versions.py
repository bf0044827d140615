# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that nothing blames protocol V1 for ignored Syns once there is a later version.

Today, a Syn that is too new for a node can only be in V1, and the node can only be older than chitchat 0.12. The places
below rely on that, and would give wrong advice about a node that answers V1 but ignores V2.
"""

import pytest

from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support import ROOT

BLAMING_V1 = [
    ("scapy_chitchat/cluster/traffic/requests.py", "is_v1_syn=is_syn and request.version > 0"),
    ("scapy_chitchat/cluster/inference/loss_accounting.py", "doesn't support protocol V1"),
    ("scapy_chitchat/diagnosis/finders/links.py", "never for a V1 Syn"),
    ("scapy_chitchat/diagnosis/finders/link_wording.py", "These Syns use protocol V1"),
    ("scapy_chitchat/analysis/conditions/faults.py", "ignores V1"),
    ("scapy_chitchat/export/schema.py", "protocol V1 may be the reason"),
    ("scapy_chitchat/node/probing/probe.py", "those older than 0.12 only support V0"),
    ("scapy_chitchat/node/probing/probe.py", "nodes older than 0.12 only support V0, and a node"),
    ("scapy_chitchat/replay/results/summary.py", "if it is older than 0.12, add --protocol 0"),
    ("dashboards/alerts.yml", "cannot read protocol V1"),
    ("docs/reference/diagnosis.md", "ignores the V1 Syns"),
]
"""Each file, and some text in it that shows where the assumption is."""

ADVICE = """\
A node may now answer V1 but ignore a later version, and these places would still blame V1:
{places}
Make each of them right for any version: record the version of each Syn with its outcome, and name the version that a
node ignores. If a place's text has to stay, remove it from BLAMING_V1 in this file instead.
Users may have pickled the cluster engine, so don't rename or remove its fields, and give a new one a default."""


def test_ignored_syns_are_only_blamed_on_v1_while_it_is_the_newest_version():
    remaining = [
        (file, text) for file, text in BLAMING_V1 if (ROOT / file).exists() and text in (ROOT / file).read_text("utf-8")
    ]
    if max(ProtocolVersion) == ProtocolVersion.V1:
        assert remaining == BLAMING_V1, "one of these places has changed, so update BLAMING_V1"
    elif remaining:
        places = "\n".join(f'  {file}: search for "{text}"' for file, text in remaining)
        pytest.fail(ADVICE.format(places=places), pytrace=False)
