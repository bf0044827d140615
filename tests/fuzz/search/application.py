# SPDX-License-Identifier: GPL-2.0-or-later
"""An application around a real node, with the bugs of careful programs: ``application.py PEER LISTEN BUG [STATUS]``.

It polls its live members, and reads only those that are ready and whose key ``name`` is their node_id. It writes ``ok``
to the file STATUS for as long as it works.
"""

import json
import subprocess
import sys
import threading
import time
from pathlib import Path

PEER, LISTEN, BUG, *STATUS = sys.argv[1:]
NAME = "app-1"
kept = []


def ask(**command):
    print(json.dumps(command), file=node.stdin, flush=True)
    return json.loads(node.stdout.readline())


def live_members():
    state = ask(op="state")
    live = {(each["node_id"], each["generation_id"]) for each in state["live"]}
    members = {
        (each["node_id"], each["generation_id"]): {kv["key"]: kv["value"] for kv in each["key_values"] if kv["value"]}
        for each in state["nodes"]
        if each["gossip_advertise_addr"] != LISTEN
    }
    return {
        member: keys
        for member, keys in members.items()
        if member in live and keys.get("ready") == "yes" and keys.get("name") == member[0]
    }


def report(status):
    for path in STATUS:
        Path(path).write_text(status)


def panic(text, place="src/app.rs:7:1"):
    sys.exit(f"thread 'main' panicked at {place}:\n{text}")


def spin():
    while True:
        continue


def has_no_slots(keys):
    return not keys.get("slots", "0").isdigit()


def look_at(members, gone):
    names = [name for name, _ in members]
    lacks_slots, lacks_zone = any(map(has_no_slots, members.values())), any("zone" not in k for k in members.values())
    if BUG == "late" and lacks_slots:
        panic("slots is no number")
    if BUG == "death" and any(map(has_no_slots, gone)):
        panic("cannot give the slots back")
    if BUG == "twin" and len(names) > len(set(names)):
        panic("two members with one name")
    if BUG == "library" and (lacks_slots or lacks_zone):
        panic("capacity overflow", "library/alloc/src/raw_vec.rs:24:5")
    if BUG == "errors" and (lacks_slots or lacks_zone):
        sys.exit("Error: invalid member")
    if BUG == "spin" and lacks_slots and threading.active_count() == 1:
        threading.Thread(target=spin, daemon=True).start()
    if BUG == "memory" and lacks_zone and not kept:
        kept.append(b"x" * 400_000_000)
    if BUG == "check" and NAME in names:
        report("the node has lost itself")


report("starting")
options = f"--version 0.13 --cluster-id c --listen {LISTEN} --node-id {NAME} --interval 50"
keys = f"--key name={NAME} --key slots=4 --key zone=a --key ready={'no' if BUG == 'late' else 'yes'}"
node = subprocess.Popen(
    [PEER, "node", *options.split(), *keys.split()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
)
node.stdout.readline()
if BUG == "late":
    time.sleep(2)
    ask(op="set", key="ready", value="yes")
report("ok")
before = {}
while True:
    now = live_members()
    look_at(now, [keys for member, keys in before.items() if member not in now])
    before = now
    time.sleep(0.1)
