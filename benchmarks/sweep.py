# SPDX-License-Identifier: GPL-2.0-or-later
"""Times making mutations, and sweeping them against a real node with ``replay --each --spawn``.

    sudo .venv/bin/python -m benchmarks.sweep

It needs the nodes in tests/peer, and root for a network namespace.
"""

import json
import subprocess
import time
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

from scapy.utils import wrpcapng

from scapy_chitchat import Chitchat, ChitchatSynAck, KeyValueOp, NodeDigest, NodeOp
from scapy_chitchat.fuzz import mutations
from scapy_chitchat.util.text import counted
from tests.support.commands import COMMAND
from tests.support.peers import peer_program
from tests.support.private_network import enter_private_network
from tests.support.releases import NEWEST


def syn_ack(member_count: int) -> Chitchat:
    members = [{"node_id": f"node-{number}", "generation_id": 1, "port": 7281} for number in range(member_count)]
    digest = [NodeDigest(**member, heartbeat=1) for member in members]
    delta = [op for member in members for op in (NodeOp(**member), KeyValueOp(key="role", value="leader"))]
    return Chitchat() / ChitchatSynAck(digest=digest, delta=delta)


def time_mutations(member_count: int) -> None:
    packet = syn_ack(member_count)
    started = time.perf_counter()
    cases = list(mutations(packet))
    seconds = time.perf_counter() - started
    print(f"{len(cases)} mutations of a SynAck with {counted(member_count, 'member')}: {seconds:.1f} s")


def time_sweep(capture: Path) -> None:
    node = f"{peer_program()} node --version {NEWEST} --node-id test --cluster-id demo --listen {{listen}}"
    command = [*COMMAND, "replay", "--each", "--json", "--spawn", node, "--cluster-id", "demo", capture]
    started = time.perf_counter()
    wrpcapng(str(capture), mutations(syn_ack(1)))
    output = subprocess.run(command, capture_output=True, check=False).stdout
    seconds = time.perf_counter() - started
    rows = [json.loads(line) for line in output.splitlines()]
    print(f"{len(rows)} mutations made and swept: {seconds:.1f} s; {dict(Counter(row['outcome'] for row in rows))}")
    (crash,) = (row for row in rows if row["comment"].startswith("delta[1].key = 'é' "))
    print(f"{crash['comment']}: {crash['cause']}")


def main() -> None:
    for member_count in (1, 30, 300):
        time_mutations(member_count)
    with enter_private_network(), TemporaryDirectory() as folder:
        time_sweep(Path(folder, "sweep.pcapng"))


if __name__ == "__main__":
    main()
