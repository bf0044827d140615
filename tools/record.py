# SPDX-License-Identifier: GPL-2.0-or-later
"""Run real nodes through a scenario in isolated network namespaces, and capture their traffic. Build tests/peer first.

    sudo python -m tools.record story pcaps/story.pcap.gz
    sudo python -m tools.record my-scenario.json capture.pcap --seconds 20
    sudo python -m tools.record judged FOLDER

Give the name of a built-in scenario, or a JSON file with the fields described in tools/recording/scenario.py. The
special name ``judged`` records all the scenarios that tools.cluster_truth uses to check the cluster engine.

Next to NAME.pcap, you get the *truth file* NAME.jsonl, which logs what was done to the nodes and what they reported
(see tools/recording/recorder.py). If the scenario uses a tunnel, the traffic inside it is saved as NAME.inside.pcap.
"""

import argparse
import gzip
import json
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec

from scapy_chitchat import read_messages
from tests.support.namespaces import TUNNEL, VETH, NoNamespaces, add_tunnel, linked_namespaces, namespace
from tests.support.peers import NoPeer
from tests.support.sniffing import running_tcpdump
from tests.support.waiting import TIMEOUT
from tools.recording.recorder import Recorder
from tools.recording.scenario import Scenario, host_of
from tools.recording.scenarios import JUDGED, SCENARIOS, STORIES

OUTER = ("10.78.0.1", "10.78.0.2")
"""The outer IP addresses of a tunnel's two endpoints."""

POLL_SECONDS = 1.5
"""How often to check whether a capture is still growing. tcpdump only writes once a second, so this must be longer."""


class Network(NamedTuple):
    """The network that a scenario runs on. A namespace is represented by the prefix that runs a command in it."""

    inside: list[list[str]]
    """The namespace for each group of nodes in ``Scenario.ends``."""
    captures: dict[str, tuple[str, list[str]]]
    """The interfaces to capture on, with their namespaces, by file name suffix. The main capture's suffix is empty."""


@contextmanager
def network(scenario: Scenario) -> Iterator[Network]:
    """Set up the namespaces and links for a scenario, and remove them afterward."""
    ends = scenario.ends
    if len(ends) == 1:
        with namespace("recorded") as command_prefix:
            yield Network([command_prefix], {"": ("lo", command_prefix)})
        return
    addresses = [sorted({with_prefix_length(host_of(node)) for node in nodes}) for nodes in ends]
    if scenario.tunnel:
        outer_addresses = [[with_prefix_length(address)] for address in OUTER]
        with linked_namespaces(*outer_addresses) as namespaces:
            add_tunnel(namespaces, scenario.tunnel, OUTER, addresses)
            yield Network(namespaces, {"": (VETH, namespaces[0]), "inside": (TUNNEL, namespaces[0])})
    else:
        with linked_namespaces(*addresses) as namespaces:
            yield Network(namespaces, {"": (VETH, namespaces[0])})


def with_prefix_length(address: str) -> str:
    return f"{address}/64" if ":" in address else f"{address}/24"


def record(scenario: Scenario, capture: Path, seconds: float) -> None:
    """Run a scenario, and save its capture and truth file. Raises NoNamespaces or NoPeer if it can't run here."""
    with tempfile.TemporaryDirectory() as folder:
        temporary_files: dict[Path, Path] = {}  # by final path
        with ExitStack() as stack:
            topology = stack.enter_context(network(scenario))
            for suffix, (interface, command_prefix) in topology.captures.items():
                path = beside(capture, f"{suffix}.pcap") if suffix else capture
                temporary_files[path] = Path(folder) / f"{len(temporary_files)}.pcap"
                buffer_size = 8 if suffix else 64
                tcpdump = running_tcpdump(interface, temporary_files[path], command_prefix, mebibytes=buffer_size)
                stack.enter_context(tcpdump)
            recorder = Recorder(scenario, topology.inside)
            # Callbacks run in reverse order, so the nodes stop before we wait for tcpdump.
            stack.callback(settled, list(temporary_files.values()))
            stack.callback(recorder.stop)
            recorder.run(seconds)
        for path, temporary_file in temporary_files.items():
            save(path, temporary_file.read_bytes())
    truth = "".join(json.dumps(event, ensure_ascii=False) + "\n" for event in recorder.truth)
    save(beside(capture, "jsonl"), truth.encode())


def save(path: Path, data: bytes) -> None:
    path.write_bytes(gzip.compress(data, mtime=0) if path.suffix == ".gz" else data)


def settled(captures: list[Path]) -> None:
    """Wait until the capture files stop growing, which means that tcpdump has written every packet."""
    previous_sizes: list[int] = []
    for _ in range(TIMEOUT):
        sizes = [capture.stat().st_size for capture in captures if capture.exists()]
        if sizes == previous_sizes:
            return
        previous_sizes = sizes
        time.sleep(POLL_SECONDS)


def beside(capture: Path, suffix: str) -> Path:
    """Return the path of a file that accompanies a capture, such as story.jsonl.gz for story.pcap.gz."""
    name = str(capture).removesuffix(".gz").removesuffix(".pcap")
    return Path(f"{name}.{suffix}.gz" if capture.suffix == ".gz" else f"{name}.{suffix}")


def summarize(capture: Path) -> str:
    """Return a one-line summary of a capture's size and messages."""
    messages = list(read_messages(capture))
    versions = sorted({f"V{captured.message.version}" for captured in messages if captured.message})
    largest = max(len(captured.data) for captured in messages)
    return (
        f"{capture}: {capture.stat().st_size:,} bytes, "
        f"{len(messages):,} {' and '.join(versions)} messages of up to {largest:,} bytes"
    )


def select_scenarios(name: str, destination: Path) -> Iterator[tuple[Scenario, Path]]:
    """Yield each scenario that ``name`` selects, with the path for its capture. Exit if the name or file is invalid."""
    if name == "judged":
        destination.mkdir(parents=True, exist_ok=True)
        for scenario_name, scenario in (JUDGED | STORIES).items():
            yield scenario, destination / f"{scenario_name}.pcap.gz"
    elif name in SCENARIOS:
        yield SCENARIOS[name], destination
    else:
        try:
            yield msgspec.json.decode(Path(name).read_bytes(), type=Scenario), destination
        except (OSError, msgspec.MsgspecError) as error:
            sys.exit(f"{name} is neither a built-in scenario nor a valid scenario file: {error}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenario", help=f"a JSON file, ``judged``, or one of {', '.join(SCENARIOS)}")
    parser.add_argument("capture", type=Path, help="the output file (.pcap or .pcap.gz), or a folder for ``judged``")
    parser.add_argument("--seconds", type=float, help="how long to record (default: the scenario's duration)")
    options = parser.parse_args()
    for scenario, capture in select_scenarios(options.scenario, options.capture):
        if not shutil.which("tcpdump"):
            sys.exit("tcpdump was not found: install the tcpdump package")
        needs_firewall = any(step.do == "cut" for step in scenario.steps)
        if needs_firewall and not shutil.which("nft"):
            sys.exit("nft was not found: install the nftables package")
        try:
            record(scenario, capture, options.seconds or scenario.seconds)
        except (NoNamespaces, NoPeer) as error:
            sys.exit(str(error))
        print(summarize(capture), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
