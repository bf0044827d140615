# SPDX-License-Identifier: GPL-2.0-or-later
"""An application with a choice of bugs, built around a real node.

    python buggy_application.py PEER RELEASE LISTEN BUG [STATUS_FILE]

It polls its live members. Like a careful program, it ignores those that aren't ready or whose "name" key isn't their
node ID, so the fuzzer has to get those keys right to reach a bug. STATUS_FILE says "ok" while it is working.

BUG is one of these. A member is *broken* if its "slots" isn't a number, or if it has no "zone".

    none      has no bug
    late      only becomes ready after 2 s, and panics if a member's "slots" isn't a number
    twin      panics if two live members have the same name
    library   panics for a broken member, always at the same line of Rust's standard library
    errors    exits for a broken member, always with the same error
    spin      starts a busy loop if a member's "slots" isn't a number
    memory    keeps 150 MB if a member has no "zone"
    check     stops reporting "ok" if a member has the application's own name
"""

import json
import subprocess
import sys
import threading
import time
from pathlib import Path

NAME = "app-1"


class Node:
    """The real node, which takes commands as lines of JSON."""

    def __init__(self, peer, release, listen, is_ready):
        options = f"--version {release} --cluster-id c --listen {listen} --node-id {NAME} --interval 50"
        keys = f"--key name={NAME} --key slots=4 --key zone=a --key ready={'yes' if is_ready else 'no'}"
        command = [peer, "node", *options.split(), *keys.split()]
        self._listen = listen
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self._process.stdout.readline()

    def ask(self, **command):
        print(json.dumps(command), file=self._process.stdin, flush=True)
        return json.loads(self._process.stdout.readline())

    def usable_members(self):
        """Return the keys of each other member that is live, ready, and has the right name."""
        state = self.ask(op="state")
        live = {(member["node_id"], member["generation_id"]) for member in state["live"]}
        usable = []
        for member in state["nodes"]:
            keys = {item["key"]: item["value"] for item in member["key_values"] if item["value"]}
            is_live = (member["node_id"], member["generation_id"]) in live
            is_other = member["gossip_advertise_addr"] != self._listen
            if is_live and is_other and keys.get("ready") == "yes" and keys.get("name") == member["node_id"]:
                usable.append(keys)
        return usable


def panic(message, location="src/app.rs:7:1"):
    sys.exit(f"thread 'main' panicked at {location}:\n{message}")


def spin():
    while True:
        continue


def main(peer, release, listen, bug, status_file=None):
    def report(status):
        if status_file:
            Path(status_file).write_text(status)

    report("starting")
    node = Node(peer, release, listen, is_ready=bug != "late")
    if bug == "late":
        time.sleep(2)
        node.ask(op="set", key="ready", value="yes")
    report("ok")

    leaked = None
    while True:
        members = node.usable_members()
        names = [keys["name"] for keys in members]
        has_bad_slots = any(not keys.get("slots", "0").isdigit() for keys in members)
        has_no_zone = any("zone" not in keys for keys in members)

        if bug == "late" and has_bad_slots:
            panic("slots is not a number")
        if bug == "twin" and len(names) > len(set(names)):
            panic("two members with one name")
        if bug == "library" and (has_bad_slots or has_no_zone):
            panic("capacity overflow", "library/alloc/src/raw_vec.rs:24:5")
        if bug == "errors" and (has_bad_slots or has_no_zone):
            sys.exit("Error: invalid member")
        if bug == "spin" and has_bad_slots and threading.active_count() == 1:
            threading.Thread(target=spin, daemon=True).start()
        if bug == "memory" and has_no_zone and leaked is None:
            leaked = b"x" * 150_000_000
        if bug == "check" and NAME in names:
            report("another member has our name")
        time.sleep(0.1)


if __name__ == "__main__":
    main(*sys.argv[1:])
