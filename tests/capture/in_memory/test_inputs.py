# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what can be passed in place of a capture file: Scapy packets, captured messages, lists and generators."""

import io
from itertools import count, islice

import pytest
from scapy.layers.inet import IP, UDP
from scapy.sendrecv import sniff
from scapy.utils import rdpcap

from scapy_chitchat import Chitchat, ChitchatSession, analyze_captures, read_messages, replay_captures
from scapy_chitchat.capture import CapturedMessage, Counters, Datagram
from scapy_chitchat.capture.files.sources import GeneratorSource, TimeIsUp
from scapy_chitchat.capture.in_memory import inputs
from scapy_chitchat.capture.in_memory.generators import before_deadline
from scapy_chitchat.capture.in_memory.inputs import Streaming, as_sources, named_sources
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support import PCAPS
from tests.support.capture_files import pcap_bytes, write_datagrams
from tests.support.captures import THREE_NODES_PCAP
from tests.support.packets import syn_bytes, syn_layers
from tests.support.replaying import THREE_NODES_CLUSTER_ID, mock_node


def syn_packet(cluster_id="c", *, seconds=None):
    packet = IP(src="10.0.0.1", dst="10.0.0.2") / UDP() / syn_layers(cluster_id)
    if seconds is not None:
        packet.time = seconds
    return packet


def syn_message(cluster_id="c", *, capture=0, cut=0):
    datagram = Datagram(1, 0, 6, "10.0.0.1", 7280, "10.0.0.2", 7280, syn_bytes(cluster_id), cut, capture=capture)
    return CapturedMessage(datagram)


def cluster_ids(source):
    return [message.message.cluster_id for message in read_messages(source)]


# --- packets and messages ---

LOADERS = {
    "rdpcap": lambda path: rdpcap(str(path), count=200),
    "sniff with ChitchatSession": lambda path: sniff(offline=str(path), session=ChitchatSession, count=12),
    "generator of copies": lambda path: (packet.copy() for packet in rdpcap(str(path), count=200)),
    "read_messages": lambda path: islice(read_messages(path), 60),
}


@pytest.mark.parametrize("loader", LOADERS)
@pytest.mark.parametrize("name", ["v0-large-fragmented.pcap.gz", "v0-ipv6.pcap"])
def test_packets_and_messages_give_the_same_messages_as_their_file(loader, name):
    def summaries(messages):
        return [(message.time, message.source, message.data) for message in messages]

    from_memory = summaries(read_messages(LOADERS[loader](PCAPS / name)))
    assert len(from_memory) >= 10
    assert from_memory == summaries(islice(read_messages(PCAPS / name), len(from_memory)))


def test_truncated_message_is_still_counted_as_cut_when_it_is_read_again():
    counters = Counters()
    (message,) = read_messages([syn_message(cut=5)], counters=counters)
    assert message.datagram.cut == 5
    assert (counters.cut, counters.cut_frames) == (1, 1)


def test_replay_captures_sends_an_iterator_of_packets_in_every_pass():
    packets = rdpcap(str(THREE_NODES_PCAP), count=1)
    packets[0].digest[0].node_id = "edited"
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, received):
        result = replay_captures(iter(packets), address, loop=2, fill_gaps=True, verify=False)
    assert result.ok, result
    assert received.count(bytes(packets[0][Chitchat])) == 2


def test_analyze_captures_keeps_messages_from_hosts_with_different_clocks_apart(tmp_path):
    messages = list(read_messages(PCAPS / "quickwit-healthy.pcap.gz"))
    clock_offsets = {tmp_path / "a.pcapng": 0, tmp_path / "b.pcapng": 3 * 10**9}
    for path, offset in clock_offsets.items():
        with CaptureWriter(path) as writer:
            for message in messages:
                writer.datagram((message.source, message.destination), message.data, message.nanoseconds + offset)
    paths = list(clock_offsets)

    expected = analyze_captures(paths, until="+40")
    assert expected.ok
    assert analyze_captures(read_messages(paths), until="+40").all_clear == expected.all_clear
    assert analyze_captures(map(read_messages, paths), until="+40").all_clear == expected.all_clear


# --- dividing an argument into captures ---


def test_each_file_and_each_run_of_packets_is_one_capture():
    sources = as_sources("captures", [syn_packet(), syn_message(), "a.pcap", syn_packet()])
    assert list(map(str, sources)) == ["<packets>", "a.pcap", "<packets 3>"]
    assert len(sources[0].frames) == 2


def test_by_capture_divides_messages_by_the_capture_that_they_came_from():
    items = [syn_message(capture=1), syn_message(capture=0), syn_packet(), syn_message(capture=0)]
    assert [len(source.frames) for source in named_sources("captures", items, by_capture=True)] == [3, 1]
    assert [len(source.frames) for source in as_sources("captures", items)] == [4]


@pytest.mark.parametrize(("value", "type_name"), [(7280, "int"), (b"a.pcap", "bytes"), ([None], "NoneType")])
def test_value_that_is_not_a_capture_raises_type_error(value, type_name):
    with pytest.raises(TypeError, match=f"^captures must be .*, not {type_name}$"):
        as_sources("captures", value)


def test_named_sources_rejects_an_open_file():
    with pytest.raises(TypeError, match="captures cannot be an open file"):
        named_sources("captures", io.BytesIO(pcap_bytes([])))


def test_named_sources_rejects_an_empty_list():
    with pytest.raises(ValueError, match="captures is empty"):
        named_sources("captures", [])


# --- generators ---


def test_read_messages_reads_an_endless_generator_lazily():
    endless = (syn_message(str(number)) for number in count())
    assert [message.message.cluster_id for message in islice(read_messages(endless), 3)] == ["0", "1", "2"]


def test_empty_generator_gives_no_messages():
    assert cluster_ids(iter([])) == []


def test_generator_may_yield_paths_after_its_packets(tmp_path):
    path = write_datagrams(tmp_path / "a.pcap", [syn_bytes("in a file")])
    assert cluster_ids(iter([syn_packet("in memory"), path])) == ["in memory", "in a file"]


def test_generator_may_yield_packets_paths_and_lists(tmp_path):
    path = tmp_path / "a.pcapng"
    with CaptureWriter(path) as writer:
        writer.datagram(("10.0.0.1", "10.0.0.2"), syn_bytes("2"), nanoseconds=2 * 10**9)
    items = [syn_packet("1", seconds=1), path, [syn_packet("3", seconds=3)], syn_packet("4", seconds=4)]
    assert cluster_ids(iter(items)) == ["1", "2", "3", "4"]


def test_generator_may_yield_the_same_packet_with_new_values():
    def packets():
        packet = syn_packet()
        for number in range(3):
            packet.cluster_id = str(number)
            yield packet

    assert cluster_ids(packets()) == ["0", "1", "2"]


def test_generator_of_paths_is_treated_like_a_list_of_paths():
    assert as_sources("captures", iter(["a.pcap", "b.pcap"]), streaming=Streaming()) == ["a.pcap", "b.pcap"]


def test_exception_from_a_generator_reaches_the_caller_unchanged():
    def failing():
        yield syn_message()
        raise OSError("the user's own error")

    with pytest.raises(OSError, match=r"^the user's own error$"):
        list(read_messages(failing()))


def test_generators_beyond_max_open_generators_are_read_at_once(monkeypatch):
    monkeypatch.setattr(inputs, "MAX_OPEN_GENERATORS", 2)
    sources = as_sources("captures", [iter([syn_message()]) for _ in range(3)], streaming=Streaming())
    assert [type(source).__name__ for source in sources] == ["GeneratorSource", "GeneratorSource", "FramesInMemory"]


def test_before_deadline_raises_time_is_up_at_the_deadline(monkeypatch):
    monkeypatch.setattr("time.perf_counter", count().__next__)  # the clock reads 0, 1, 2 and so on
    items = before_deadline("abc", deadline=2)
    assert [next(items), next(items)] == ["a", "b"]
    with pytest.raises(TimeIsUp):
        next(items)


def test_generator_raises_time_is_up_when_read_if_the_deadline_has_already_passed():
    (source,) = as_sources("captures", iter([syn_message()]), streaming=Streaming(deadline=0))
    assert isinstance(source, GeneratorSource)
    with pytest.raises(TimeIsUp):
        list(source.frames)
