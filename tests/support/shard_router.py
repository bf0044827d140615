# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs shard-router, the sample application whose bugs all need a live member."""

import shlex
import socket
import subprocess
from contextlib import suppress

from scapy_chitchat import Chitchat, ChitchatSyn
from tests.support.waiting import wait_until

CLUSTER_ID = "routers"
BUGS = "weight", "range", "timeout", "backup", "rack"
"""Each is named after the key that triggers it."""


def router_command(peer, bug=""):
    """Return the command for ``--spawn``. Without a ``bug``, the application is correct."""
    return f"{peer.with_name('shard-router')} --listen {{listen}}" + (f" --bug {bug}" if bug else "")


def captured_syn_ack(peer):
    """Return the SynAck with which a real node answers a newcomer. Call this in a private network."""
    address = "127.0.0.1", 7281
    answers = []

    def has_answered():
        client.sendto(bytes(Chitchat() / ChitchatSyn(cluster_id=CLUSTER_ID)), address)
        with suppress(TimeoutError):
            answers.append(client.recv(65535))
        return bool(answers)

    words = shlex.split(router_command(peer).replace("{listen}", "{}:{}".format(*address)))
    with subprocess.Popen(words) as node, socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(0.05)
        try:
            wait_until(has_answered)
        finally:
            node.kill()
    return Chitchat(answers[0])
