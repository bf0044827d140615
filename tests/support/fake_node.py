# SPDX-License-Identifier: GPL-2.0-or-later
"""A program that answers Syns like a chitchat node, and fails on demand when it receives an Ack.

    python fake_node.py [HOST:]PORT [ON_ACK] [OPTION=VALUE...]

ON_ACK is one of the keys of ``REACTIONS``. The options are:

    heartbeats=N    ignore Acks until N heartbeats of simulated members have arrived
    lifetime=S      exit with code 7 after S seconds, whatever happens
    old_panic=1     log a panic at startup, like a program that reports its previous crash

The fuzzer restarts it many times in each test, so it avoids slow imports. Tests start it with ``fake_node_command``.
"""

import os
import socket
import sys
import threading
import time

MAGIC = b"\x53\xb0"
SYN, ACK = b"\0", b"\2"
EMPTY_SYN_ACK = MAGIC + b"\0\1\0\0\0"
HEARTBEAT_ENDING = b"\xff" * 8 + b"\0"
"""A simulated member's heartbeat claims the highest possible version, and has an empty delta."""


def log(text):
    print(text, file=sys.stderr, flush=True)


def log_panic():
    log(f"panicked at /a-1.0/src/b.rs:3:1:\nRUST_BACKTRACE={os.environ.get('RUST_BACKTRACE')}")


def panic_and_exit():
    log_panic()
    os._exit(101)


REACTIONS = {
    "ignore": lambda: None,
    "exit": lambda: os._exit(7),
    "signal": lambda: os.kill(os.getpid(), 40),  # a real-time signal, which has no name
    "hang": lambda: time.sleep(1000),
    "panic": panic_and_exit,
    "log-panic": log_panic,
}


def serve(port, on_ack, heartbeats=0, lifetime=None, old_panic=False):
    if old_panic:
        log("panicked at /a-1.0/src/old.rs:7:1:")
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)  # so that a test can intrude on the port
    server.bind(("127.0.0.1", port))
    log("listening")
    if lifetime:
        threading.Timer(lifetime, REACTIONS["exit"]).start()

    heartbeats_received = 0
    while True:
        data, sender = server.recvfrom(65536)
        message_type = data[3:4] if data.startswith(MAGIC) else None
        if data.endswith(HEARTBEAT_ENDING):
            heartbeats_received += 1
        if message_type == SYN:
            server.sendto(EMPTY_SYN_ACK, sender)
        elif message_type == ACK and heartbeats_received >= heartbeats:
            REACTIONS[on_ack]()


def main(address, on_ack="ignore", *options):
    pairs = (option.split("=") for option in options)
    serve(int(address.rpartition(":")[2]), on_ack, **{name: float(value) for name, value in pairs})


if __name__ == "__main__":
    main(*sys.argv[1:])
