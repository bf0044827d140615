# SPDX-License-Identifier: GPL-2.0-or-later
"""What a command needs grows with the sum of the sizes that a sender controls, and not with their product.

To keep these tests quick, most use the lowest stream limit, and messages that are correspondingly small.
"""

import cProfile
import shutil
import tracemalloc
from contextlib import suppress
from pathlib import Path
from unittest.mock import Mock, patch

import pytest

from scapy_chitchat.capture import DatagramReader
from scapy_chitchat.capture.decode_cache import RECENT
from scapy_chitchat.net import host_patterns
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.style.names import names_for
from tests.support import commands
from tests.support.call_counts import count_calls
from tests.support.costly_messages import COUNTS, LENGTHS, Sizes, command_lines, write_capture
from tests.support.costly_strings import CONTENTS, LAST_KEY, LONG_NAMES, ONE_LETTER, PODS, probe_answers, write_cluster
from tests.support.costly_strings import LENGTH as STRING_LENGTH
from tests.support.watching import watch_snapshot_at

LENGTH, COUNT = 60_000, 100
PRODUCT = LENGTH * COUNT
MANY_ITEMS = Sizes(members=COUNT, keys=COUNT, findings=COUNT, observers=2, clusters=2)


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(line, capture):
    """Run a command, and return how many bytes it has printed and written."""
    limit = [] if line.startswith("fuzz") else ["--stream-limit", 1]
    with patch.object(DatagramReader, "finish", autospec=True, side_effect=DatagramReader.finish) as finish:
        result = commands.run(*line.split(), capture, *limit, append_to=Path("out.txt"))
    assert any(call.args[0].counters.datagrams for call in finish.call_args_list), "the capture wasn't read to its end"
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
        return run(line, capture), None  # tracing Rich is very slow, so only the JSON forms have their memory checked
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
    assert usual_output > 0 or line == "diagnose --json"
    for string in LENGTHS:
        with patch("scapy_chitchat.export.formats._PIECE_BYTES", 1 << 19):
            output, memory = output_and_memory(line, MANY_ITEMS._replace(**{string: LENGTH}))
        if memory is not None:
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
    assert 0 < run("export --jobs 1 -o out --csv --tables operations", capture) < PRODUCT / 10


def test_state_does_not_list_many_keys_again_for_each_observer():
    def calls(observers):
        return count_calls(run, "state", write_capture(Path("in.pcap"), Sizes(keys=1100, observers=observers)))

    with patch("scapy_chitchat.cli.commands.state._print_clusters"):
        assert 0 < calls(observers=40) - calls(observers=20) < 20 * 1100


# --- what the strings contain ---


def calls_and_memory(function, argument):
    RECENT.clear()
    RECENT._bytes = 0
    tracemalloc.start()
    try:
        with cProfile.Profile() as profile:
            function(argument)
        return sum(entry.callcount for entry in profile.getstats()), tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def assert_contents_add_little(function, make_input=write_cluster, extra_calls=0):
    """Compare the cost of each kind of contents with that of equally long strings of one letter."""
    function(make_input("x"))  # imports what the command needs
    usual_calls, usual_memory = calls_and_memory(function, make_input(ONE_LETTER))
    for kind, text in CONTENTS.items():
        calls, memory = calls_and_memory(function, make_input(text))
        assert calls < 2 * usual_calls + extra_calls, kind
        factor = 1.5 if text.isascii() else 7  # an emoji makes Python use four bytes per character
        assert memory < factor * usual_memory, kind


SIGNS_OF_WORK = {
    "read -v": LAST_KEY,
    "diagnose": f"{PODS + LONG_NAMES} nodes",
    "state --keys": LAST_KEY,
    "timeline --all": LAST_KEY,
    "follow *": LAST_KEY,
    "report -o out": "pod-3",
    "export --jobs 1 -o out --csv": LAST_KEY,
    "replay -w out --fill-gaps --to-loopback": "14 messages",
}


@pytest.mark.long
@pytest.mark.parametrize("line", SIGNS_OF_WORK)
def test_contents_of_strings_add_little_to_a_command(line):
    def run_and_check(capture):
        result = commands.run(*line.split(), capture)
        output = result.stdout + result.stderr
        for file in list(Path().rglob("*")):
            if file.is_file() and file != capture:
                output += file.read_text(encoding="latin-1")
                file.unlink()
        shutil.rmtree("out", ignore_errors=True)
        assert result.returncode in (0, 1, 3), result.stderr
        assert SIGNS_OF_WORK[line] in output

    # The guard against remote addresses has to parse every address in the 10 long keys and values.
    extra_calls = 5 * 10 * STRING_LENGTH if line.startswith("replay") else 0
    assert_contents_add_little(run_and_check, extra_calls=extra_calls)


@pytest.mark.long
def test_contents_of_strings_add_little_to_the_members_table_of_watch():
    # This leaves out Textual, whose work depends on how often its timers fire.
    def list_members(capture):
        (cluster,) = watch_snapshot_at.__wrapped__(capture).clusters
        names = names_for(cluster.state, [cluster.state], width=160)
        assert len(rows.members(cluster, names)) == PODS + LONG_NAMES

    assert_contents_add_little(list_members)


@pytest.mark.long
def test_contents_of_strings_add_little_to_probe(udp_receiver):
    def probe(answers):
        remaining = iter(answers)

        def ask(line, _request, _timeout, merge_datagram):
            return merge_datagram(next(remaining), line.address)

        with patch("scapy_chitchat.node.probing.probe.ask", ask):
            result = commands.run("probe", udp_receiver.endpoint, "--cluster-id", "c", "--watch", 0, "--key", "*")
        assert result.returncode == 0, result.stderr
        assert LAST_KEY in result.stdout

    assert_contents_add_little(probe, probe_answers)


def test_replay_does_not_search_a_long_key_again_for_each_port():
    # A search is a single call however long it takes, so count the characters instead.
    capture = write_cluster(CONTENTS["ports"])
    with patch.object(host_patterns, "ADDRESS_HINT", Mock(wraps=host_patterns.ADDRESS_HINT)) as hint:
        result = commands.run("replay", "--to-loopback", "-w", "out", capture)
    assert "14 messages" in result.stdout
    assert 0 < sum(len(call.args[0]) for call in hint.search.call_args_list) < 100 * STRING_LENGTH
