# SPDX-License-Identifier: GPL-2.0-or-later
"""``-v`` prints exactly what Scapy's ``show()`` does, with less work and in bounded memory."""

import tracemalloc
from itertools import islice
from unittest import mock

import pytest
from scapy.config import conf
from scapy.themes import DefaultTheme, NoTheme, create_styler

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp, read_messages
from scapy_chitchat.cli.printing import field_tree
from scapy_chitchat.cli.printing.field_tree import FieldTree
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.commands import output_of
from tests.support.finding_examples import FINDING_EXAMPLES
from tests.support.hostile_strings import CONTROLS


def sample_messages():
    real = [captured.data for captured in islice(read_messages(FIVE_NODES_PCAP), 30)]
    unusual = [data for data, _offset in FINDING_EXAMPLES.values() if len(data) < 100]
    syn = bytes(Chitchat() / ChitchatSyn(cluster_id=CONTROLS, digest=[NodeDigest(node_id="日本", ip="::1")]))
    truncated = [syn[:length] for length in range(len(syn) + 1)]
    wrong_lengths = [bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id_len=length)])) for length in (900, 901)]
    return real + unusual + truncated + wrong_lengths


@pytest.mark.parametrize("colour", [False, True])
def test_tree_is_identical_to_the_output_of_show(colour, monkeypatch, capsys):
    monkeypatch.setattr(conf, "color_theme", DefaultTheme() if colour else NoTheme())
    tree = FieldTree(colour=colour)
    for data in sample_messages():
        Chitchat(data).show()
        assert tree.format(data) == capsys.readouterr().out


def test_read_does_not_create_a_styling_function_for_every_line():
    with mock.patch("scapy.themes.create_styler", wraps=create_styler) as counter:
        lines = output_of("read", "-v", "-c", "50", FIVE_NODES_PCAP).splitlines()
    assert counter.call_count < len(lines) / 10


def test_cache_stays_small_if_short_messages_have_long_values(monkeypatch):
    monkeypatch.setattr(field_tree, "_MAX_CACHED_BYTES", 200_000)
    deltas = [[NodeOp(), KeyValueOp(key=str(number), value="\0" * 10_000)] for number in range(50)]
    messages = [bytes(Chitchat() / ChitchatAck(delta=delta)) for delta in deltas]
    tree = FieldTree(colour=False)
    tracemalloc.start()
    try:
        for data in messages:
            tree.format(data)
        kept = tracemalloc.take_snapshot().filter_traces([tracemalloc.Filter(True, field_tree.__file__)])
    finally:
        tracemalloc.stop()
    assert sum(trace.size for trace in kept.traces) < 300_000
