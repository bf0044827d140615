# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds packets about one member, and replays them with ``--spawn``. Use these in a private network."""

import json
import re
from pathlib import Path
from typing import NamedTuple

from scapy.layers.inet import IP, UDP

from scapy_chitchat import Chitchat, ChitchatSynAck, KeyValueOp, NodeDigest, NodeOp
from scapy_chitchat.fuzz import mutations
from tests.support.commands import run
from tests.support.releases import NEWEST

DAVE = {"node_id": "dave", "generation_id": 1, "port": 7281}
NO_ROUNDS = 3_600_000
"""A gossip interval, in milliseconds, that no test outlasts."""


def plain_node(peer, interval=100):
    """Return the command for a node without an application, in the cluster "demo"."""
    return f"{peer} node --version {NEWEST} --node-id dut --cluster-id demo --interval {interval} --listen {{listen}}"


def framed(body, comment=None):
    packet = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7281, dport=7280) / Chitchat() / body
    packet.comment = comment
    return packet


def introduces(keys, *, after=0, others=(), comment=None):
    """Return a SynAck with dave's keys, whose versions follow ``after``. ``others`` are only in its digest."""
    digest = [NodeDigest(**DAVE | {"node_id": name}, heartbeat=1) for name in ("dave", *others)]
    ops = [KeyValueOp(key=key, value=keys[key], version=version) for version, key in enumerate(keys, after + 1)]
    return framed(ChitchatSynAck(digest=digest, delta=[NodeOp(**DAVE, from_version_excluded=after), *ops]), comment)


def picked(packet, pattern):
    """Return the mutations whose labels start with a match of ``pattern``."""
    return [case for case in mutations(packet) if re.match(pattern, case.comment.decode())]


class Replayed(NamedTuple):
    rows: list[dict]
    code: int
    errors: list[str]
    """The warnings and failures."""


def replay(command, capture, *options, cluster_id="demo"):
    result = run("replay", "--each", "--json", "--cluster-id", cluster_id, "--spawn", command, *options, capture)
    errors = [line.removeprefix("scapy-chitchat: ") for line in result.stderr.splitlines() if line.startswith("scapy-")]
    return Replayed(list(map(json.loads, result.stdout.splitlines())), result.returncode, errors)


def outcomes_in(rows):
    return [row["outcome"] for row in rows]


def script(folder, text):
    """Return a command that runs ``text`` in a shell, with the node's own command as its arguments."""
    (folder / "start.sh").write_text(f"cd {folder}\n{text}\n")
    return f"sh {folder / 'start.sh'} "


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False
