# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests captures that are split into rotated files, as ``tcpdump -C`` and dumpcap write them.

The first half checks that cutting a capture at random points changes neither its messages nor its diagnosis. The second
tests how ``RotatedFiles`` decides whether a file continues another, or was captured on a different host.
"""

import random
from functools import cache
from itertools import pairwise

import pytest

from scapy_chitchat import analyze_captures, read_messages, sent_messages
from scapy_chitchat.capture import CaptureFile, DatagramReader, Frame, expand
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.sightings.rotation import RotatedFiles
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, THREE_NODES_PCAP

MILLISECOND = 10**6

FILE_NAMING_SCHEMES = {
    "tcpdump -C": lambda host, index: f"host{host}.pcap{index or ''}",
    "tcpdump -C -W": lambda host, index: f"host{host}.pcap{(index + 17) % 20:02}",  # the ring has wrapped around
    "tcpdump -G": lambda host, index: f"20261230-12{index:02}-host{host}.pcap",
    "dumpcap": lambda host, index: f"host{host}_{index:05}_2026123012{index:02}00.pcapng",
    "numbered by hand": lambda host, index: f"host{host}-part{index}.pcap",
}


@cache
def frames_with_hosts(path):
    """Return each frame, with its time converted to nanoseconds, and the two addresses of its datagram."""
    reader = DatagramReader(keep_frames=True)
    pairs = []
    for frame in CaptureFile(path):
        datagram = reader.read(frame)
        if datagram:
            hosts = {(datagram.source, datagram.source_port), (datagram.destination, datagram.destination_port)}
            pairs += [(Frame(*part), hosts) for part in datagram.frames]
    pairs.sort(key=lambda pair: pair[0].number)
    return [(frame._replace(time=frame.nanoseconds, decimals=9), hosts) for frame, hosts in pairs]


def shifted(frames, nanoseconds):
    return [frame._replace(time=frame.time + nanoseconds) for frame in frames]


# Each of these set-ups turns a capture into one list of frames per capturing host.


def whole_network(path):
    return [[frame for frame, _ in frames_with_hosts(path)]]


def three_hosts(path):
    frames = frames_with_hosts(path)
    addresses = sorted(set().union(*(hosts for _, hosts in frames)))
    return [[frame for frame, hosts in frames if address in hosts] for address in addresses[:3]]


def three_hosts_with_wrong_clocks(path):
    clock_errors = (0, 40 * MILLISECOND, -700 * MILLISECOND)
    return list(map(shifted, three_hosts(path), clock_errors, strict=True))


def every_frame_three_times(path):
    """Imitate a capture on all interfaces of a Kubernetes host, which sees each frame at the pod, bridge and card."""
    (frames,) = whole_network(path)
    copies = [*frames, *shifted(frames, 5000), *shifted(frames, 10_000)]
    return [sorted(copies, key=lambda frame: frame.time)]


def coarse_timestamps(path):
    """Round to milliseconds, so that a cut often falls between two frames with the same time."""
    (frames,) = whole_network(path)
    return [[frame._replace(time=frame.time // MILLISECOND * MILLISECOND) for frame in frames]]


SETUPS = [whole_network, three_hosts, three_hosts_with_wrong_clocks, every_frame_three_times, coarse_timestamps]


def write(path, frames):
    path.parent.mkdir(exist_ok=True)
    with CaptureWriter(path) as writer:
        for frame in frames:
            writer.frame(frame)


def write_rotated(folder, captures, rng):
    """Cut each host's frames at up to 15 random points, and name the files by a random scheme."""
    name_of = FILE_NAMING_SCHEMES[rng.choice(list(FILE_NAMING_SCHEMES))]
    for host, frames in enumerate(captures):
        # More than ten files make the alphabetical order of unpadded numbers differ from their order in time.
        cuts = sorted(rng.sample(range(1, len(frames)), rng.randint(1, min(15, len(frames) - 1))))
        # Nothing shows the order of two files that begin at the very same time, so keep only one such cut.
        cuts = list({frames[cut].time: cut for cut in cuts if frames[cut].time > frames[0].time}.values())
        for index, (start, end) in enumerate(pairwise([0, *cuts, len(frames)])):
            write(folder / name_of(host, index), frames[start:end])


def contents(messages):
    return [(message.nanoseconds, message.source, message.destination, message.data) for message in messages]


def results_for(folder):
    """Return the messages in a folder of captures, both before and after correction, and their diagnosis."""
    files = expand([str(folder)])
    analysis = analyze_captures(folder)
    return {
        "problems": [(problem.kind, problem.severity, problem.since, problem.text) for problem in analysis.problems],
        "all-clear": analysis.all_clear,
        "why not judged": analysis.why_not_judged,
        "corrected messages": contents(sent_messages(read_messages(files))),
        "messages": contents(read_messages(files)),
    }


def check_rotation(capture, setup, seeds, tmp_path):
    captures = setup(capture)
    for host, frames in enumerate(captures):
        write(tmp_path / "whole" / f"host{host}.pcap", frames)
    expected = results_for(tmp_path / "whole")

    for seed in seeds:
        folder = tmp_path / f"seed-{seed}"
        write_rotated(folder, captures, random.Random(f"{capture.name} {setup.__name__} {seed}"))
        assert results_for(folder) == expected, sorted(path.name for path in folder.iterdir())


@pytest.mark.parametrize("setup", SETUPS)
def test_rotation_changes_neither_messages_nor_diagnosis(setup, tmp_path):
    check_rotation(PCAPS / "v0-bad-cluster.pcap", setup, seeds=range(3), tmp_path=tmp_path)


@pytest.mark.parametrize("setup", [three_hosts_with_wrong_clocks, every_frame_three_times])
def test_rotation_does_not_change_the_all_clear_of_a_healthy_cluster(setup, tmp_path):
    check_rotation(THREE_NODES_PCAP, setup, seeds=[0], tmp_path=tmp_path)


@pytest.mark.long
@pytest.mark.parametrize(
    ("capture", "setup"),
    [
        (PCAPS / "v0-v1-mixed-fragmented.pcap.gz", three_hosts),
        (PCAPS / "v0-v1-mixed-fragmented.pcap.gz", every_frame_three_times),
        (PCAPS / "v0-v1-mixed-fragmented.pcap.gz", coarse_timestamps),
        (PCAPS / "quickwit-metastore-killed.pcap.gz", whole_network),
        (PCAPS / "quickwit-metastore-killed.pcap.gz", three_hosts_with_wrong_clocks),
        (PCAPS / "v0-ipv6.pcap", every_frame_three_times),
        (DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz", three_hosts_with_wrong_clocks),
        (DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz", coarse_timestamps),
        (DIAGNOSIS_CAPTURES / "stall-behind-nat.pcap.gz", whole_network),
        (DIAGNOSIS_CAPTURES / "stall-behind-nat.pcap.gz", three_hosts),
    ],
    ids=lambda value: getattr(value, "name", None),
)
def test_rotation_changes_neither_messages_nor_diagnosis_of_faulty_clusters(capture, setup, tmp_path):
    check_rotation(capture, setup, seeds=[0], tmp_path=tmp_path)


def test_rotation_does_not_change_what_drop_duplicates_drops_in_ipv6(tmp_path):
    """IPv6 has no identification field, which would otherwise show which frames are copies."""
    (all_frames,) = every_frame_three_times(PCAPS / "v0-ipv6.pcap")
    frames = all_frames[:300]
    write(tmp_path / "whole.pcap", frames)
    expected = contents(read_messages(tmp_path / "whole.pcap", drop_duplicates=True))
    for seed in range(3):
        write_rotated(tmp_path / str(seed), [frames], random.Random(seed))
        assert contents(read_messages(expand([str(tmp_path / str(seed))]), drop_duplicates=True)) == expected


# --- RotatedFiles ---


def captures_of(tmp_path, files):
    """Write ``files``, a dict of frames by name. Return the captures that the messages of each were assigned to.

    A capture is identified by the index of its first file, so 0 means that a file is, or continues, the first one.
    """
    for name, frames in files.items():
        write(tmp_path / name, frames)
    paths = [str(tmp_path / name) for name in files]
    rotation = RotatedFiles(paths)
    assigned = [pair for message in read_messages(paths) for pair in rotation.take(message)] + rotation.finish()
    return {
        name: list(dict.fromkeys(capture for capture, message in assigned if message.datagram.capture == index))
        for index, name in enumerate(files)
    }


def between(start, end):
    """Return the frames of a healthy cluster between two times, in seconds from its first frame."""
    (frames,) = whole_network(PCAPS / "quickwit-healthy.pcap.gz")
    return [frame for frame in frames if start <= (frame.time - frames[0].time) / 10**9 < end]


@pytest.mark.parametrize(
    ("second_name", "second_period", "expected_capture"),
    [
        pytest.param("part2.pcap", (5, 9), 0, id="begins where the first ends"),
        pytest.param("part2.pcap", (2, 9), 1, id="overlaps the first"),
        pytest.param("other.pcap", (5, 9), 1, id="unrelated name"),
        pytest.param("part2.pcap", (18, 22), 1, id="long gap"),
        pytest.param("part1.pcap1", (18, 22), 0, id="long gap before the next file of a ring"),
        pytest.param("part1.pcap10", (18, 22), 1, id="long gap before a later file of a ring"),
    ],
)
def test_file_continues_another_only_if_name_and_times_fit(tmp_path, second_name, second_period, expected_capture):
    files = {"part1.pcap": between(0, 5), second_name: between(*second_period)}
    assert captures_of(tmp_path, files) == {"part1.pcap": [0], second_name: [expected_capture]}


def test_same_traffic_with_a_later_clock_is_not_a_continuation(tmp_path):
    """The second file seems to begin where the first ends, but its heartbeats start from the beginning again."""
    files = {"host1.pcap": between(0, 10), "host2.pcap": shifted(between(0, 10), 11_000 * MILLISECOND)}
    assert captures_of(tmp_path, files) == {"host1.pcap": [0], "host2.pcap": [1]}


def test_joined_files_are_separated_if_the_first_resumes_after_a_silence(tmp_path):
    files = {"host1.pcap": between(0, 3) + between(18, 22), "host2.pcap": between(4, 22)}
    assert captures_of(tmp_path, files) == {"host1.pcap": [0], "host2.pcap": [0, 1]}


def test_files_named_by_time_are_joined_across_a_long_silence(tmp_path):
    files = {"gossip-120000.pcap": between(0, 5), "gossip-120100.pcap": between(18, 22)}
    assert list(captures_of(tmp_path, files).values()) == [[0], [0]]


def test_host_that_starts_capturing_when_another_stops_is_not_a_continuation(tmp_path):
    first_host, second_host, _ = three_hosts(PCAPS / "v0-three-nodes.pcap")
    handover = first_host[len(first_host) // 2].time
    files = {
        "host1.pcap": [frame for frame in first_host if frame.time < handover],
        "host2.pcap": [frame for frame in second_host if frame.time >= handover],
    }
    assert captures_of(tmp_path, files) == {"host1.pcap": [0], "host2.pcap": [1]}


def test_files_read_out_of_time_order_are_not_joined(tmp_path):
    # ``as_given`` reads the files one after another, here in alphabetical order, instead of merging them by time.
    periods = {"a.pcap1": (0, 4), "a.pcap10": (14, 18), "a.pcap2": (4, 8)}
    for name, period in periods.items():
        write(tmp_path / name, between(*period))
    paths = [tmp_path / name for name in periods]
    rotation = RotatedFiles(paths)
    assigned = [pair for message in read_messages(paths, as_given=True) for pair in rotation.take(message)]
    assert {capture for capture, _ in assigned + rotation.finish()} == {0, 1, 2}
