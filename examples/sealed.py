# SPDX-License-Identifier: GPL-2.0-or-later
"""An example ``--unwrap`` function for reading encrypted gossip.

In this example, each datagram consists of a marker byte, a 24-byte nonce and the message, encrypted with
XChaCha20-Poly1305. Adapt ``opened`` to the format that your own nodes use. To try it out, run this file as a script to
make an encrypted copy of a capture, and then diagnose the copy:

    cd examples
    pip install pynacl
    export GOSSIP_KEY=000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f
    python sealed.py ../pcaps/story.pcap.gz sealed.pcapng
    scapy-chitchat diagnose --unwrap sealed:opened sealed.pcapng
"""

import os
import sys

from nacl.bindings import crypto_aead_xchacha20poly1305_ietf_decrypt as decrypt
from nacl.bindings import crypto_aead_xchacha20poly1305_ietf_encrypt as encrypt
from nacl.exceptions import CryptoError

from scapy_chitchat import read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints

KEY = bytes.fromhex(os.environ["GOSSIP_KEY"])
FIRST = b"\x01"
NONCE = 24


def opened(data: bytes) -> bytes | None:
    """Decrypt a datagram and return the message, or None if it wasn't encrypted with our key."""
    start = len(FIRST) + NONCE
    if not data.startswith(FIRST) or len(data) < start:
        return None
    try:
        return decrypt(data[start:], None, data[len(FIRST) : start], KEY)
    except CryptoError:
        return None


def sealed(message: bytes) -> bytes:
    """Encrypt a message and return the datagram that a node would send."""
    nonce = os.urandom(NONCE)
    return FIRST + nonce + encrypt(message, None, nonce, KEY)


if __name__ == "__main__":
    _, source, target = sys.argv
    with CaptureWriter(target) as writer:
        for message in read_messages(source):
            sent = message.datagram
            ends = Endpoints(sent.source, sent.source_port, sent.destination, sent.destination_port)
            writer.datagram(ends, sealed(sent.data), sent.nanoseconds)
