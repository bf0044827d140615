# SPDX-License-Identifier: GPL-2.0-or-later
"""A message costs each reader work in proportion to its items. The tests count executed lines, not seconds.

They do not see the work within one call of a built-in, such as ``item in a_list``, nor that of the dissector in C.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any

import pytest
from scapy.utils import rdpcap

import scapy_chitchat
from scapy_chitchat import Chitchat, findings, read_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.capture.sniffing.decompression_budget import without_oversized
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.tally import Tally
from tests.support.commands import run
from tests.support.large_messages import SHAPES, write_exchanges
from tests.support.tsharks import LUA_DISSECTOR, Tshark, last_tshark

FEW, MANY = 25, 100
MAX_GROWTH = 8
"""Four times the items run a line four times as often, or 16 times as often if it compares all with all."""
NEGLIGIBLE = 30 * MANY
"""A line may always run this often. Caches make small counts vary."""
PACKAGE = Path(scapy_chitchat.__file__).parent

Reader = Callable[[Path], object]


def command(line: str) -> Reader:
    """Return a reader that runs a command. OUT stands for a path beside the capture."""

    def read(capture: Path) -> None:
        done = run(*(word.replace("OUT", str(capture.with_suffix(""))) for word in line.split()), capture)
        assert done.returncode == 0 or (line == "diagnose" and done.returncode != 2), done.stderr

    return read


def check(capture: Path) -> None:
    for message in read_messages(capture):
        findings(message.data)


def dissect(capture: Path) -> None:
    for packet in rdpcap(str(capture)):
        assert packet[Chitchat].summary()
        assert bytes(packet.copy())


def sniff_metrics(capture: Path) -> None:
    messages, tally = list(read_messages(capture)), Tally()
    assert list(without_oversized((each.datagram for each in messages), Counters()))
    for message in messages:
        tally.take(message)
    assert families(tally, Counters(), 0, int(messages[-1].time * SECOND), per_node=True)


ANALYZERS = [*map(command, ("diagnose", "state --json", "timeline", "report -o OUT.html")), sniff_metrics]
READERS = [
    *map(command, ("read", "read --json", "read --summary", "state", "export --jobs 1 -o OUT")),
    command("replay --to-loopback --fill-gaps -w OUT.pcapng"),
    dissect,
    *ANALYZERS,
]


def executed_lines(read: Reader, capture: Path, folders: tuple[str, ...] = ("",)) -> Counter[str]:
    """Return how often a reader runs each line in these folders of the package."""
    paths = tuple(str(PACKAGE / folder) for folder in folders)
    counts: Counter[str] = Counter()

    def count(frame: FrameType, event: str, _value: object) -> Any:
        counts[f"{frame.f_code.co_filename}:{frame.f_lineno}"] += event == "line"
        return count

    before = sys.gettrace()
    sys.settrace(lambda frame, *_: count if frame.f_code.co_filename.startswith(paths) else None)
    try:
        read(capture)
    finally:
        sys.settrace(before)
    return counts


def assert_proportional(count: Callable[[Path], Counter[str]], captures: list[Path]) -> None:
    few, many = map(count, captures)
    assert many.total() > MANY
    assert not {
        line: (few[line], times) for line, times in many.items() if times > max(MAX_GROWTH * few[line], NEGLIGIBLE)
    }


def small_and_large(folder: Path, shape: str, **story: Any) -> list[Path]:
    return [write_exchanges(folder / f"{size}.pcap", shape, size, **story) for size in (FEW, MANY)]


@pytest.mark.parametrize("shape", SHAPES)
def test_work_of_findings_grows_linearly_with_message_size(shape: str, tmp_path: Path) -> None:
    assert_proportional(partial(executed_lines, check), small_and_large(tmp_path, shape))


@pytest.mark.long
@pytest.mark.parametrize("shape", SHAPES)
def test_work_of_every_command_grows_linearly_with_message_size(shape: str, tmp_path: Path) -> None:
    captures = small_and_large(tmp_path, shape)
    for read in READERS:
        assert_proportional(partial(executed_lines, read), captures)


@pytest.mark.long
@pytest.mark.parametrize(
    ("shape", "seconds", "present"),
    [("members", 150, range(12, 16)), ("one-address", 15, range(15)), ("names-in-pairs", 15, range(15))],
)
def test_work_of_analysis_grows_linearly_as_members_leave_or_stay(
    shape: str, seconds: int, present: range, tmp_path: Path
) -> None:
    captures = small_and_large(tmp_path, shape, seconds=seconds, present=present)
    # not the decoder: over many messages, its work depends on what earlier tests have left in its caches
    folders = "cluster", "diagnosis", "analysis", "report", "metrics"
    for read in ANALYZERS:
        assert_proportional(partial(executed_lines, read, folders=folders), captures)


COUNTING_LUA = """
local counts, tap = {}, Listener.new("frame")
debug.sethook(function(_, line) counts[line] = (counts[line] or 0) + 1 end, "l")
function tap.draw()
  debug.sethook()
  for line, times in pairs(counts) do print("executed", line, times) end
end
"""


@pytest.mark.long
@last_tshark
@pytest.mark.parametrize("shape", SHAPES)
def test_work_of_the_lua_dissector_grows_linearly_with_message_size(tshark: Tshark, shape: str, tmp_path: Path) -> None:
    script = tmp_path / "counting.lua"
    script.write_text(f"do {' '.join(COUNTING_LUA.split())} end {LUA_DISSECTOR.read_text('utf-8')}", "utf-8")

    def count(capture: Path) -> Counter[str]:
        lines = tshark.run(capture, "-n", "-V", script=script).splitlines()
        rows = (each.split() for each in lines if each.startswith("executed"))
        return Counter({line: int(times) for _, line, times in rows})

    assert_proportional(count, small_and_large(tmp_path, shape))
