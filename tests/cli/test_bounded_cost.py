# SPDX-License-Identifier: GPL-2.0-or-later
"""What a command needs grows with the sum of the sizes that a sender controls, and not with their product.

To keep these tests quick, they use the lowest stream limit, and messages that are correspondingly small.
"""

import shutil
import tracemalloc
from contextlib import suppress
from pathlib import Path
from unittest.mock import patch

import pytest

from scapy_chitchat.capture.decode_cache import RECENT
from tests.support import commands
from tests.support.call_counts import count_calls
from tests.support.costly_messages import COUNTS, LENGTHS, Sizes, command_lines, write_capture

LENGTH, COUNT = 60_000, 100
PRODUCT = LENGTH * COUNT
MANY_ITEMS = Sizes(members=COUNT, keys=COUNT, findings=COUNT, observers=2, clusters=2)


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(line, capture):
    """Run a command, and return how many bytes it has printed and written."""
    limit = [] if line.startswith("fuzz") else ["--stream-limit", 1]
    result = commands.run(*line.split(), capture, *limit, append_to=Path("out.txt"))
    assert result.returncode in (0, 1, 3), result.stderr
    files = [file for file in Path().rglob("*") if file.is_file() and file.suffix != ".pcap"]
    size = sum(file.stat().st_size for file in files)
    for file in files:
        file.unlink()
    with suppress(FileNotFoundError):
        shutil.rmtree("out")
    return size


def output_and_memory(line, sizes):
    capture = write_capture(Path("in.pcap"), sizes)
    if line.startswith(("state", "follow")) and "--json" not in line:
        return run(line, capture), 0  # tracing Rich is very slow, and these hold little more than what they print
    tracemalloc.start()
    try:
        return run(line, capture), tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def with_quick_ones(*quick):
    return [pytest.param(line, marks=() if line in quick else pytest.mark.long) for line in command_lines()]


@pytest.mark.parametrize("line", with_quick_ones("read --json", "read --key *"))
def test_long_string_is_not_multiplied_by_the_number_of_items(line):
    run(line, write_capture(Path("in.pcap"), Sizes()))  # imports what the command needs
    usual_output, usual_memory = output_and_memory(line, MANY_ITEMS)
    for string in LENGTHS:
        with patch("scapy_chitchat.export.formats._PIECE_BYTES", 1 << 19, create=True):
            output, memory = output_and_memory(line, MANY_ITEMS._replace(**{string: LENGTH}))
        assert memory - usual_memory < PRODUCT * 0.8, string
        # Each event has the full names of its observer and its cluster, as docs/reference/limits.md says.
        repeats_it = string in ("sender_name", "cluster_id") and line.startswith(
            ("timeline", "export", "follow * --json")
        )
        if not repeats_it:
            assert output - usual_output < PRODUCT * 0.8, string


@pytest.mark.parametrize("line", ["diagnose", pytest.param("report -o out", marks=pytest.mark.long)])
def test_idle_clusters_add_no_work_as_time_passes(line):
    def calls_for_another_minute(clusters):
        short, long = (write_capture(Path(f"{n}.pcap"), Sizes(clusters=clusters, seconds=n)) for n in (20, 80))
        return count_calls(run, line, long) - count_calls(run, line, short)

    assert calls_for_another_minute(clusters=60) < 1.5 * calls_for_another_minute(clusters=10)


@pytest.mark.long
@pytest.mark.parametrize("line", list(command_lines()))
def test_work_grows_linearly_with_all_counts_at_once(line):
    # Each observer has its own view of every member and key, so that product is the result rather than a waste.
    def calls(count):
        RECENT.clear()  # or what earlier tests have left there could overflow it halfway through
        RECENT._bytes = 0
        sizes = Sizes(**dict.fromkeys(COUNTS, count))._replace(observers=2)
        return count_calls(run, line, write_capture(Path("in.pcap"), sizes))

    few, more, many = calls(12), calls(24), calls(48)  # more messages would overflow the decoder's cache
    assert many - more < 2.6 * (more - few) + 0.1 * few


def test_export_does_not_repeat_a_long_cluster_id_for_every_operation_of_an_ack():
    capture = write_capture(Path("in.pcap"), Sizes(cluster_id=LENGTH, findings=COUNT))
    assert run("export --jobs 1 -o out --csv --tables operations", capture) < PRODUCT / 10


def test_state_does_not_list_many_keys_again_for_each_observer():
    def calls(observers):
        return count_calls(run, "state", write_capture(Path("in.pcap"), Sizes(keys=1100, observers=observers)))

    with patch("scapy_chitchat.cli.commands.state._print_clusters"):
        assert calls(observers=40) - calls(observers=20) < 20 * 1100
