# SPDX-License-Identifier: GPL-2.0-or-later
"""Packets in every state that a user might pickle, and the functions that describe what is in them.

Running this file writes the samples to the folder that you pass, using whichever scapy_chitchat is on the path. The
older folders also have a truncated frame with a resized message, which can no longer be built or pickled.
"""

import json
import pickle
import random
import sys
from pathlib import Path
from unittest import mock

from scapy.all import IP, UDP, Packet, conf, fuzz, rdpcap

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    UnbuildableError,
    findings,
)
from scapy_chitchat.wire.edits.frame_lengths import partial_size

PCAPS = Path(__file__).parents[2] / "pcaps"
UNBUILDABLE = "UnbuildableError"

# --- describing a packet ---


def values_of(value):
    """Return a field's value as JSON. A packet becomes a list with the name and the fields of each of its layers."""
    if isinstance(value, Packet):
        return [
            {"layer": type(layer).__name__} | {f.name: values_of(getattr(layer, f.name)) for f in layer.fields_desc}
            for layer in value.iterpayloads()
        ]
    if isinstance(value, list):
        return [values_of(item) for item in value]
    if isinstance(value, bytes):
        return value.hex()
    return value if isinstance(value, int | str | None) else str(value)


def describe(packet):
    """Return the packet's bytes, field values and finding codes, and how much of it was captured if it is partial."""
    message = packet.getlayer(Chitchat)
    try:
        data = bytes(packet).hex()
    except UnbuildableError:
        return {"bytes": UNBUILDABLE, "fields": values_of(packet)}
    if message is None:
        return {"bytes": data, "fields": values_of(packet)}
    codes = [finding.code for finding in findings(message)]
    return {"bytes": data, "fields": values_of(packet), "findings": codes, "partial_size": partial_size(message)}


# --- editing a packet ---


def _drop_last_block(body, name):
    getattr(body, f"{name}_blocks").pop()
    delattr(body, f"{name}_blocks")


EDITS = {
    "append": lambda body, name: getattr(body, name).append(NodeOp() if name == "delta" else NodeDigest()),
    "rename the first node": lambda body, name: setattr(getattr(body, name)[0], "node_id", "edited"),
    "pop": lambda body, name: getattr(body, name).pop(),
    "clear": lambda body, name: getattr(body, name).clear(),
    "assign a copy": lambda body, name: setattr(body, name, list(getattr(body, name))),
    "del the blocks": lambda body, name: delattr(body, f"{name}_blocks"),
    "drop the last block": _drop_last_block,
}


def outcome_of(edit, packet):
    """Edit the delta, or the digest of a Syn, and return the items that are then sent. None if the edit doesn't apply.

    We compare items rather than bytes, because another version of zstd may compress them differently.
    """
    message = packet.getlayer(Chitchat)
    name = "digest" if ChitchatSyn in packet else "delta"
    if message is None or not isinstance(getattr(message, name, None), list):
        return None
    try:
        EDITS[edit](message.payload, name)
        data = bytes(message)
    except UnbuildableError:
        return UNBUILDABLE
    except AttributeError, IndexError:  # there is no item or block to edit
        return None
    return ", ".join(map(_label, getattr(Chitchat(data), name) or []))


def _label(item):
    words = [str(item.fields[name]) for name in ("node_id", "key", "version", "code") if name in item.fields]
    return " ".join([type(item).__name__, *words])


# --- the samples ---


def _captured(capture, layer):
    """Return the first frame that has this layer."""
    return next(frame for frame in rdpcap(str(PCAPS / capture), count=200) if layer in frame)


def _captured_keys(capture):
    frames = rdpcap(str(PCAPS / capture), count=200)
    return next(frame for frame in frames if ChitchatSynAck in frame and KeyValueOp in frame)


def _first_fragment():
    frames = rdpcap(str(PCAPS / "v0-large-fragmented.pcap.gz"), count=200)
    return next(frame for frame in frames if frame[IP].flags.MF and Chitchat in frame)


def _ops():
    return [NodeOp(node_id="n"), KeyValueOp(key="a", value="1", version=1), KeyValueOp(key="b", value="2", version=2)]


def _ack_bytes(*blocks):
    """Return an Ack that has these blocks. By default, it has one uncompressed block per operation."""
    blocks = blocks or [_block(op) for op in _ops()]
    return bytes(Chitchat() / ChitchatAck(delta_blocks=[*blocks, Block(type="NoMoreBlocks")]))


def _block(content):
    return Block(type="Uncompressed", data=bytes(content))


def _syn_bytes(version):
    digest = [NodeDigest(node_id=name) for name in "abc"]
    return bytes(Chitchat(version=version) / ChitchatSyn(cluster_id="c", digest=digest))


def _in_udp(data):
    return bytes(IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7281, dport=7280) / data)


def _truncated(data, missing):
    return IP(_in_udp(data)[:-missing])


def _over_item_limit(data, limit):
    with mock.patch.dict(conf.contribs["chitchat"], max_items=limit):
        return Chitchat(data)


def dissected():
    yield "v0-frame", _captured_keys("v0-three-nodes.pcap")
    yield "v0-message", _captured_keys("v0-three-nodes.pcap")[Chitchat]
    yield "v1-frame", _captured_keys("v1-five-nodes.pcap")
    yield "v1-message", _captured_keys("v1-five-nodes.pcap")[Chitchat]
    yield "v1-body", _captured("v1-five-nodes.pcap", ChitchatSyn)[ChitchatSyn]
    yield "ipv6-frame", _captured("v0-ipv6.pcap", ChitchatSyn)
    yield "item", _captured_keys("v1-five-nodes.pcap")[KeyValueOp]


def edited():
    for name in ("item", "item-built"):
        message = Chitchat(_ack_bytes())
        message.delta[1].value = "edited"
        if name == "item-built":
            bytes(message)
        yield name, message

    for name in ("list", "list-built"):
        message = Chitchat(_syn_bytes(version=1))
        message.digest.append(NodeDigest(node_id="d"))
        del message.digest[0]
        if name == "list-built":
            bytes(message)
        yield name, message

    frame = _captured("v0-three-nodes.pcap", ChitchatSyn)
    frame[ChitchatSyn].cluster_id = "a longer cluster ID than the captured one"
    yield "resized-frame", frame

    message = Chitchat(_ack_bytes())
    message.delta.pop()
    message.show(dump=True)  # this replaces the dissected blocks with new ones
    yield "list-shown", message

    message = Chitchat(_ack_bytes())
    del message.delta_blocks[2]
    yield "blocks", message

    message = Chitchat(_ack_bytes())
    message.delta_blocks = [Block(type="NoMoreBlocks")]
    yield "assigned-blocks", message.copy()
    message.delta.pop()
    yield "conflicting", message

    message = Chitchat(_syn_bytes(version=1))
    message.digest_count = 7
    yield "unsent-field", message


def partial():
    yield "first-fragment-frame", _first_fragment()
    yield "first-fragment", _first_fragment()[Chitchat]
    yield "between-items-frame", _truncated(_ack_bytes(), 5)
    yield "between-items", _truncated(_ack_bytes(), 5)[Chitchat]
    yield "no-items", _truncated(_ack_bytes(), len(_ack_bytes()) - 10)[Chitchat]
    yield "v0-digest", _truncated(_syn_bytes(version=0), 30)[Chitchat]
    yield "v1-digest", _truncated(_syn_bytes(version=1), 30)[Chitchat]
    stream = b"".join(map(bytes, _ops()))
    yield "inside-item", _truncated(_ack_bytes(_block(stream[:-8]), _block(stream[-8:])), 5)[Chitchat]
    yield "item-limit-delta", _over_item_limit(_ack_bytes(_block(stream)), 4)
    yield "item-limit-blocks", _over_item_limit(_ack_bytes(), 2)
    yield "item-limit-digest", _over_item_limit(_syn_bytes(version=0), 2)

    message = _truncated(_ack_bytes(), 5)[Chitchat]
    message.delta[1].value = "edited"
    yield "edited", message

    message = _truncated(_ack_bytes(), 5)[Chitchat]
    message.delta[:] = list(message.delta)
    yield "replaced", message

    message = _truncated(_ack_bytes(), 5)[Chitchat]
    message.payload = ChitchatAck(delta=message.delta)
    yield "new-body", message

    message = _over_item_limit(_ack_bytes(_block(stream)), 4)
    message.delta.pop()
    yield "gap-removed", message


def invalid():
    node, first, second = map(_block, _ops())
    yield "bad-tag", Chitchat(_ack_bytes(node, first, _block(b"\xffrest")))
    yield "bad-block", Chitchat(_ack_bytes(node, first, Block(type="Compressed", data=b"not zstd"), second))
    yield "bad-block-type", Chitchat(_ack_bytes()[:-1] + b"\xffrest")
    yield "bad-utf8", Chitchat(_ack_bytes(node, _block(KeyValueOp(key=b"\xff", version=1))))
    yield "bad-version", Chitchat(b"\x53\xb0\xff" + _ack_bytes()[3:])
    yield "too-short", Chitchat(_syn_bytes(version=0)[:-30])
    yield "trailing-bytes", Chitchat(_ack_bytes() + b"trailing")
    yield "frame", IP(_in_udp(_ack_bytes(node, _block(b"\xffrest"))))


def crafted():
    def ack(*ops):
        return Chitchat() / ChitchatAck(delta=[NodeOp(node_id="n"), *ops])

    yield "defaults", Chitchat() / ChitchatSynAck()
    yield "set-versions", Chitchat() / ChitchatAck(delta=_ops())
    yield "wrong-length", ack(KeyValueOp(key="a", value="1", value_len=9, version=1))
    yield "unset-version", ack(KeyValueOp(key="a"))
    yield "unset-versions", ack(KeyValueOp(key="a"), KeyValueOp(key="b"))
    yield "unset-after-set", ack(KeyValueOp(key="a", version=5), KeyValueOp(key="b"))
    yield "unset-before-set", ack(KeyValueOp(key="a"), KeyValueOp(key="b", version=5))
    yield "unset-stacked", Chitchat() / ChitchatAck(delta=[NodeOp() / KeyValueOp(key="a") / KeyValueOp(key="b")])
    yield "unset-item", KeyValueOp(key="a")
    yield "unset-frame", IP(dst="127.0.0.1") / UDP(dport=7280) / ack(KeyValueOp(key="a"), KeyValueOp(key="b"))

    message = ack(KeyValueOp(key="a"), KeyValueOp(key="b"))
    bytes(message)
    yield "unset-built", message

    message = Chitchat(_ack_bytes())
    message.delta.append(KeyValueOp(key="c"))
    yield "unset-appended", message

    yield "fuzz-draw", next(iter(fuzz(ack(KeyValueOp(key="a")))))


def fuzzed():
    yield "lists", Chitchat() / fuzz(ChitchatSynAck())
    yield "items", Chitchat() / ChitchatAck(delta=[NodeOp(), fuzz(KeyValueOp(key="a"))])
    yield "every-layer", fuzz(Chitchat() / ChitchatSynAck(digest=[NodeDigest()], delta=[NodeOp(), SetMaxVersionOp()]))
    yield "blocks", Chitchat() / ChitchatAck(delta_blocks=[fuzz(Block())])


GROUPS = dissected, edited, partial, invalid, crafted, fuzzed


def write_samples(folder):
    random.seed(1)
    folder.mkdir(exist_ok=True)
    lines = []
    for group in GROUPS:
        for name, packet in group():
            sample = f"{group.__name__}-{name}"
            data = pickle.dumps(packet)
            (folder / f"{sample}.pickle").write_bytes(data)
            if group is not fuzzed:  # these build to other bytes every time
                edits = {edit: outcome_of(edit, pickle.loads(data)) for edit in EDITS}
                lines.append(json.dumps({"name": sample, "packet": describe(pickle.loads(data)), "edits": edits}))
    (folder / "expected.jsonl").write_text("\n".join(lines) + "\n", "utf-8")


if __name__ == "__main__":
    write_samples(Path(sys.argv[1]))
