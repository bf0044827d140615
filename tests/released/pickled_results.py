# SPDX-License-Identifier: GPL-2.0-or-later
"""Pickles an instance of every result class in the manual, along with a description of its values.

    python tests/released/pickled_results.py FOLDER

Run it from the top of the checkout. It only uses the manual's names, so that it also works with an earlier release.
"""

import contextlib
import dataclasses
import json
import lzma
import pickle
import socket
import subprocess
import sys
from collections.abc import Mapping, Set
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from scapy.layers.inet import IP, UDP

import scapy_chitchat as chitchat
from scapy_chitchat import fuzz, replay
from scapy_chitchat.capture import CapturedMessage, Counters
from scapy_chitchat.cluster import Settings
from scapy_chitchat.export.columns import Columns
from scapy_chitchat.testing.node import NodeUnderTest

NODE = "tests/peer/target/release/chitchat-peer node --version 0.13 --cluster-id demo --node-id test --listen {listen}"
CAPTURE = "pcaps/v0-three-nodes.pcap"
OUTAGE = "tests/diagnosis/captures/one-dead-and-a-split.pcap.xz"


def attributes_of(value):
    """Return the values in one of our objects by name, or None for a built-in one."""
    if isinstance(value, BaseException):
        return {"text": str(value), **vars(value)}
    if isinstance(value, CapturedMessage):
        return {"datagram": value.datagram}
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    names = getattr(value, "__struct_fields__", None) or getattr(value, "_fields", None)
    if names:
        return {name: getattr(value, name) for name in names}
    return vars(value) if type(value).__module__.startswith("scapy_chitchat") and hasattr(value, "__dict__") else None


def describe(value):
    """Return a value as JSON. Each of our objects becomes a dict with its "class" and its public attributes."""
    attributes = None if isinstance(value, (int, str)) else attributes_of(value)
    if attributes is not None:
        public = {name: describe(item) for name, item in attributes.items() if not name.startswith("_")}
        return {"class": type(value).__name__, **public}
    if isinstance(value, Mapping):
        return [[describe(key), describe(item)] for key, item in value.items()]
    if isinstance(value, Set):
        return sorted(map(describe, value), key=json.dumps)
    if isinstance(value, (list, tuple)):
        return list(map(describe, value))
    return "a function" if callable(value) else repr(value)


def error_of(function, *arguments, **options):
    try:
        function(*arguments, **options)
    except Exception as error:
        return error
    raise AssertionError(f"{function.__name__} didn't fail")


def results_of_a_node():
    dave = {"node_id": "dave", "generation_id": 1, "ip": "127.0.0.1", "port": 7299}
    delta = [chitchat.NodeOp(**dave), chitchat.KeyValueOp(key="zone", value="Zürich")]
    headers = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7299, dport=7280) / chitchat.Chitchat()
    packet = headers / chitchat.ChitchatSynAck(digest=[chitchat.NodeDigest(**dave, heartbeat=1)], delta=delta)
    with socket.socket(type=socket.SOCK_DGRAM) as silent, NodeUnderTest(NODE, cluster_id="demo") as node:
        silent.bind(("127.0.0.1", 7299))
        result = chitchat.replay_captures([packet], node.address, cluster_id="demo", each=True)
        answer = chitchat.probe(node.address, "demo")
        return {
            "replay": result,
            "answer": answer,
            "membership": answer.cluster,
            "member": chitchat.Member(node_id="erin", generation_id=1, gossip_advertise_addr="127.0.0.1:7297"),
            "other cluster": error_of(chitchat.probe, node.address, "other"),
            "no answer": error_of(chitchat.probe, "127.0.0.1:7299", "demo"),
        }


def results_of_a_campaign(finding):
    target = fuzz.watched_target(("127.0.0.1", 7298), NODE, "demo")
    with TemporaryDirectory() as folder:
        with contextlib.closing(target):
            campaign = fuzz.Campaign(target, fuzz.Plan(cases=5, strategies=("lengths",)), Path(folder))
            campaign.run()
        options = [
            "--to",
            "127.0.0.1:7298",
            "--spawn",
            NODE,
            "--cluster-id",
            "demo",
            "--seconds",
            "1",
            "--json",
            "-o",
            folder,
        ]
        printed = subprocess.run(
            [sys.executable, "-P", "-m", "scapy_chitchat", "fuzz", "run", *options], stdout=subprocess.PIPE
        )
        return {
            "progress": campaign.progress,
            "report": msgspec.json.decode(printed.stdout, type=fuzz.Report),
            "finding": fuzz.read_finding(finding),
            "pause": fuzz.Pause(0.5),
            "case": next(iter(fuzz.cases(seed=1))),
            "target down": error_of(NodeUnderTest, "false {listen}"),
        }


def results_of_captures():
    counters = Counters()
    messages = list(chitchat.read_messages(CAPTURE, counters=counters))
    cluster = chitchat.Cluster(Settings(follow=("*", "*")))
    events = list(cluster.events(messages))
    columns = Columns(tables=("messages",))
    columns.add(1, messages[0], cluster_id=None)
    invalid = messages[0].data[:-1]
    return {
        "message": messages[0],
        "records": [message.message for message in messages[:6]],
        "counters": counters,
        "analysis": chitchat.analyze_captures([OUTAGE, CAPTURE]),
        "events": events[:20],
        "engine": [cluster.followed()[:3], cluster.coverage(), cluster.estimates(), cluster.figures()],
        "facts": [cluster.glance(), cluster.reach()],
        "replayed with": [replay.Choice(sender="dave"), replay.Rewriting(loopback=replay.LoopbackAddresses())],
        "rows": list(columns.take()),
        "outgoing": next(iter(replay.Messages([CAPTURE]))),
        "findings": chitchat.findings(invalid),
        "invalid": error_of(chitchat.decode, invalid),
        "unreadable": error_of(list, chitchat.read_messages("README.md")),
        "unbuildable": error_of(bytes, chitchat.NodeOp(port=-1)),
    }


def write_samples(folder):
    """Write the pickle and its description into the folder of a release, which must already have its findings."""
    (finding,) = Path(folder, "findings").glob("*-job-runner.rs-*")
    results = results_of_a_node() | results_of_a_campaign(finding) | results_of_captures()
    with contextlib.chdir(folder):
        Path("results.pickle.xz").write_bytes(lzma.compress(pickle.dumps(results)))
        Path("results.json.xz").write_bytes(lzma.compress(json.dumps(describe(results)).encode()))


if __name__ == "__main__":
    write_samples(sys.argv[1])
