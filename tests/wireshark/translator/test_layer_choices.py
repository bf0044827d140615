# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a generated dissector either chooses the same layers as Scapy, or is reported as not translated."""

import builtins
import contextlib
import io
import logging
import re
import struct
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from scapy.compat import raw
from scapy.config import conf
from scapy.error import warning
from scapy.fields import ByteField, ConditionalField, FlagsField, PacketField, PacketListField, StrFixedLenField
from scapy.layers.inet import IP, UDP
from scapy.packet import Packet, Padding, Raw

from scapy_chitchat.wireshark.generic import NoDissectorError, dissector_of
from scapy_chitchat.wireshark.translator.dissector import Ports
from tests.support.capture_files import pcap_bytes
from tests.support.dissecting import field_values
from tests.support.tsharks import last_tshark

FIRST_PORT = 21000
ONE = 1
log = logging.getLogger(__name__)


class Dim(Packet):
    fields_desc = [ByteField("level", 0)]


class Blink(Packet):
    fields_desc = [ByteField("period", 0)]


HEADER = [ByteField("kind", 0)]
BODIES = [b"D", b"DM", b"DM\0\7", b"BL\0\7", b"\1\2\3", b"\0\0DM", b"xDMx", b"DMDM" * 2, bytes(70), b"D" * 300]
MESSAGES = [bytes([kind]) + body for kind in (0, 1) for body in BODIES]


def layer_with(fields=HEADER, **methods):
    return type(Packet)("Lamp", (Packet,), {"__module__": __name__, "fields_desc": fields, **methods})


def hooked(hook):
    return layer_with([], dispatch_hook=classmethod(lambda cls, data=b"", *args, **options: hook(data, options)))


def carrying(payload, fields=HEADER):
    return layer_with(fields, guess_payload_class=lambda self, data: payload)


def guessing(is_dim, fields=HEADER):
    """Return a layer whose payload is Dim if ``is_dim(packet, payload)``, and otherwise Blink."""
    return layer_with(fields, guess_payload_class=lambda self, data: Dim if is_dim(self, data) else Blink)


def holding(factory):
    return layer_with([*HEADER, PacketField("command", None, factory)])


def swallowing(errors, test):
    def guarded(*arguments):
        with contextlib.suppress(errors):
            return test(*arguments)
        return False

    return guarded


def logs_bytes(data):
    log.warning("got %r", data)
    log.debug(f"got {len(data):4d} bytes")
    print(f"got {data!r}")
    return data[0] == ord("D")


def logs_field(packet, data):
    print("choosing")
    log.warning("kind %s", packet.kind)
    log.warning(f"kind {packet.kind:#x} in {data!r}")
    warning(f"kind {packet.kind}")
    print("kind", packet.kind)
    return packet.kind == 1


def compares_logged_string(packet, data):
    log.debug(kind := f"{packet.kind}")
    return kind == "1"


def collects_string(packet, data):
    kinds = []
    kinds.append(f"{packet.kind}")
    log.debug(kinds)
    return kinds == ["1"]


def prints_to_a_buffer(packet, data):
    buffer = io.StringIO()
    print(f"{packet.kind}", file=buffer)
    return buffer.getvalue() == "1\n"


def prints_while_redirected(packet, data):
    with contextlib.redirect_stdout(io.StringIO()) as buffer:
        print(packet.kind)
    return buffer.getvalue() == "1\n"


def setting(name, value):
    def make(data):
        packet = Dim(data)
        setattr(packet, name, value)
        return packet

    return make


PLACES = {
    "guess_payload_class": lambda choose: layer_with(guess_payload_class=lambda self, data: choose(data)),
    "default_payload_class": lambda choose: layer_with(default_payload_class=lambda self, data: choose(data)),
    "dispatch_hook": lambda choose: carrying(hooked(lambda data, options: choose(data))),
    "function of a field": lambda choose: holding(lambda data: choose(data)(data)),
    "next_cls_cb": lambda choose: layer_with(
        [*HEADER, PacketListField("commands", [], next_cls_cb=lambda pkt, items, last, data: choose(data))]
    ),
}
"""The places where a layer can be chosen from the bytes."""

TRANSLATABLE_TESTS = {
    "index": lambda data: data[0] == ord("D"),
    "short slice": lambda data: data[:1] == b"D",
    "ord": lambda data: ord(data[0:1]) & 4,
    "minimum length": lambda data: len(data) >= 4 and data[2] == ord("D"),
    "length minus a header": lambda data: len(data) - 2 >= 2 and data[2] == ord("D"),
    "length in a sum": lambda data: 1 + len(data) + 1 > 5 and data[0] == ord("D"),
    "truth of a difference": lambda data: len(data) - 2 and data[0] == ord("D"),
    "missing length": lambda data: 4 - len(data) > 0 and data[0] == ord("D"),
    "log lines": logs_bytes,
    "comparison is True": lambda data: (data[0] == ord("D")) is True,
    "long message": lambda data: len(data) > 200,
    "exact length": lambda data: len(data) in (2, 70),
    "isinstance": lambda data: isinstance(data, bytes) and data[0] == ord("D"),
    "IndexError": swallowing(IndexError, lambda data: data[3] == 7),
}
OTHER_TESTS = {
    "startswith": lambda data: data.startswith(b"DM"),
    "endswith": lambda data: data.endswith(b"DM"),
    "last byte": lambda data: data[-1] == ord("M"),
    "in": lambda data: b"DM" in data,
    "find": lambda data: data.find(b"DM") == 1,
    "equality": lambda data: data == b"DM",
    "set": lambda data: data in {b"DM", b"D"},
    "order": lambda data: b"DM" <= data < b"DN",
    "regex": lambda data: re.match(b"DM", data),
    "from_bytes": lambda data: int.from_bytes(data, "big") == 0x444D,
    "decode": lambda data: data.decode("latin-1")[:2] == "DM",
    "str": lambda data: "DM" in str(data),
    "format": lambda data: "DM" in f"{data}",
    "copy": lambda data: bytes(data)[:2] == b"DM",
    "raw": lambda data: raw(data)[:2] == b"DM",
    "bytearray": lambda data: bytearray(data)[:2] == b"DM",
    "memoryview": lambda data: memoryview(data)[:2] == b"DM",
    "BytesIO": lambda data: io.BytesIO(data).read(2) == b"DM",
    "concatenation": lambda data: (b"" + data)[:2] == b"DM",
    "iteration": lambda data: list(data)[:2] == [68, 77],
    "long slice": lambda data: data[:4] == b"DMDM",
    "distant byte": lambda data: data[:1] == b"D" and data[299:300] == b"D",
    "even length": lambda data: len(data) % 2 == 0,
    "length is a variable": lambda data: len(data) is ONE,
    "length as a string": lambda data: f"{len(data)}" == "2" and data[0] == ord("D"),
    "type": lambda data: type(data) is bytes and data.startswith(b"DM"),
    "hasattr": lambda data: hasattr(data, "hex") and data.hex() == "444d",
    "except Exception": swallowing(Exception, lambda data: struct.unpack_from("!I", data) == (0x444D0007,)),
    "except BaseException": swallowing(BaseException, lambda data: data.startswith(b"DM")),
}


def in_every_place(tests):
    return {
        f"{name} in {place}": build(lambda data, test=test: Dim if test(data) else Blink)
        for name, test in tests.items()
        for place, build in PLACES.items()
    }


def first_that_parses(data):
    try:
        return Long(data)
    except struct.error:
        return Blink(data)


def parses_and_looks(data):
    packet = Dim(data)
    return packet if packet.level == ord("D") else Blink(data)


def returns_a_variable(data):
    packet = (Dim if data[0] == ord("D") else Blink)(data)
    return packet  # noqa: RET504


def is_absent(value):
    return value is None


def remembers_length(self, data):
    type(self).is_long = len(data) > 4
    return data


def decodes_again(self, packet):
    if self.kind:
        self.decode_payload_as(Dim)


class Long(Dim):
    fields_desc = [ByteField("level", 0), ByteField("second", 0), ByteField("third", 0)]


class Item(Dim):
    def guess_payload_class(self, payload):
        return Padding if payload[0] else Raw


BY_FIRST_BYTE = hooked(lambda data, options: Dim if data[0] == ord("D") else Blink)
OPTION = [*HEADER, ConditionalField(ByteField("option", 0), lambda pkt: pkt.kind)]
WORD = [StrFixedLenField("word", b"", 1)]

TRANSLATABLE = {
    **{name: layer for name, layer in in_every_place(TRANSLATABLE_TESTS).items() if "next_cls_cb" not in name},
    "field": guessing(lambda pkt, data: pkt.kind == 1),
    "field and empty payload": guessing(lambda pkt, data: data != b"" and pkt.kind == 1),
    "isinstance of a field": guessing(lambda pkt, data: isinstance(pkt.kind, int) and pkt.kind == 1),
    "field of the underlayer": carrying(guessing(lambda pkt, data: pkt.underlayer.kind == 1, [])),
    "hook after a guess": layer_with(guess_payload_class=lambda self, data: BY_FIRST_BYTE if data[0] else Dim),
    "hook without a parent": carrying(hooked(lambda data, options: Dim if "_parent" in options else Blink)),
    "missing key in a hook": carrying(hooked(lambda data, options: {ord("D"): Dim}[data[0]])),
    "fallback to the bindings": layer_with(
        guess_payload_class=lambda self, data: Dim if data[:1] == b"D" else Packet.guess_payload_class(self, data),
        default_payload_class=lambda self, data: Blink,
    ),
    "type of a real object": guessing(lambda pkt, data, names=(): type(names) is tuple and pkt.kind == 1),
    "setting is True": guessing(lambda pkt, data: conf.debug_dissector is not True and pkt.kind == 1),
    "variable is True": guessing(lambda pkt, data, strict=False: strict is not True and pkt.kind == 1),
    "logged field": guessing(logs_field),
    "attribute on the packet": holding(setting("direction", 1)),
    "packet in a variable": holding(returns_a_variable),
    "padding between items": layer_with([*HEADER, PacketListField("items", [], Item, max_count=300)]),
}
OTHERS = {
    **in_every_place(OTHER_TESTS),
    "field and bytes": guessing(lambda pkt, data: pkt.kind == 1 and data[:2] == b"DM"),
    "field as a string": guessing(lambda pkt, data: f"{pkt.kind}" == "1"),
    "logged string": guessing(compares_logged_string),
    "collected string": guessing(collects_string),
    "printed string": guessing(prints_to_a_buffer),
    "redirected print": guessing(prints_while_redirected),
    "type of a length": guessing(lambda pkt, data: type(len(data) - 1) is int),
    "field is a variable": guessing(lambda pkt, data: pkt.kind is ONE),
    "variable is a field": guessing(lambda pkt, data: ONE is pkt.kind),
    "reassigned variable": guessing(lambda pkt, data, kind=0: [kind := pkt.kind] and kind is ONE),
    "either is a variable": guessing(lambda pkt, data: (pkt.kind if data else ONE) is ONE),
    "payload on the packet": holding(setting("payload", Blink())),
    "swallowed lookup": guessing(swallowing(BaseException, lambda pkt, data: {1: True}[pkt.kind])),
    "flag is True": guessing(lambda pkt, data: pkt.flags.dim is True, [FlagsField("flags", 0, 8, ["dim"])]),
    "class of an optional field": guessing(lambda pkt, data: isinstance(pkt.option, int), OPTION),
    "optional field in a helper": guessing(lambda pkt, data: is_absent(pkt.option), OPTION),
    "port": guessing(lambda pkt, data: pkt.underlayer and pkt.underlayer.sport == 40000),
    "type of the underlayer": guessing(lambda pkt, data: type(pkt.underlayer) is UDP),
    "string of the underlayer": carrying(guessing(lambda pkt, data: pkt.underlayer.word == b"\1", []), WORD),
    "truth of that string": carrying(guessing(lambda pkt, data: pkt.underlayer.word, []), WORD),
    "underlayer in a hook": carrying(
        hooked(lambda data, options: Dim if getattr(options.get("_underlayer"), "kind", 0) else Blink)
    ),
    "class of the parent": holding(
        hooked(lambda data, options: Dim if isinstance(options["_parent"], Packet) else Raw)
    ),
    "trial parse": holding(first_that_parses),
    "look at the parsed packet": holding(parses_and_looks),
    "parse in a guess": guessing(lambda pkt, data: Blink(data).period == ord("D")),
    "extract_padding": layer_with(
        extract_padding=lambda self, data: (data, None) if data[:2] == b"DM" else (b"", data),
        guess_payload_class=lambda self, data: Dim,
    ),
    "pre_dissect": layer_with(
        pre_dissect=lambda self, data: data[1:] if data.startswith(b"\1D") else data,
        guess_payload_class=lambda self, data: Dim if self.kind == 1 else Blink,
    ),
    "state from pre_dissect": layer_with(
        is_long=False,
        pre_dissect=remembers_length,
        guess_payload_class=lambda self, data: Dim if self.is_long else Blink,
    ),
    "post_dissection": layer_with(post_dissection=decodes_again, guess_payload_class=lambda self, data: Blink),
}


def complete_dissector(layer, index=0):
    """Return a layer's dissector, or None if the generator refuses the layer or reports a part as not translated."""
    try:
        dissector = dissector_of(layer, f"lamp{index}", Ports([FIRST_PORT + index]))
    except NoDissectorError:
        return None
    return None if dissector.not_expressed else dissector


def scapy_counts(layer, message):
    """Return how many Dim and Blink layers Scapy finds in a UDP payload."""
    packet = layer(message, _underlayer=UDP(sport=40000))
    layers = list(packet.iterpayloads())
    for field in packet.packetfields:
        value = packet.getfieldval(field.name)
        for item in value if isinstance(value, list) else [value]:
            layers += item.iterpayloads()
    return [sum(isinstance(found, wanted) for found in layers) for wanted in (Dim, Blink)]


def silently_wrong(tshark, layers, folder):
    """Return the names of the layers that are translated without a warning, but for which tshark differs from Scapy."""
    scripts, frames, cases = [], [], []
    for index, (name, layer) in enumerate(layers.items()):
        if dissector := complete_dissector(layer, index):
            scripts.append(f"do\n{dissector.text}end\n")
            header = IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=40000, dport=FIRST_PORT + index)
            frames += [bytes(header / message) for message in MESSAGES]
            cases += [(name, scapy_counts(layer, message)) for message in MESSAGES]
    script, capture = folder / "all.lua", folder / "all.pcap"
    script.write_text("".join(scripts), "utf-8")
    capture.write_bytes(pcap_bytes(frames))
    assert not any(error for (error,) in field_values(tshark, capture, "_ws.lua.error", script=script))
    details = tshark.run(capture, "-V", script=script).split("\nFrame ") if frames else []
    shown = [[text.count(" level: "), text.count(" period: ")] for text in details]
    return sorted({name for (name, expected), counts in zip(cases, shown, strict=True) if counts != expected})


@pytest.mark.long
@last_tshark
def test_dissector_without_a_warning_chooses_the_same_layers_as_scapy(tshark, tmp_path):
    assert silently_wrong(tshark, TRANSLATABLE | OTHERS, tmp_path) == []


def test_choice_by_a_field_a_key_or_the_length_is_translated():
    assert [name for name, layer in TRANSLATABLE.items() if not complete_dissector(layer)] == []


def test_payload_that_is_chosen_by_its_length_is_still_left_to_wireshark():
    layer = layer_with(guess_payload_class=lambda self, data: IP if len(data) >= 20 else Raw)
    assert 'otherwise = { dissector = "ip" }' in complete_dissector(layer).text


def test_choice_by_startswith_is_reported_as_not_translated():
    (line,) = dissector_of(OTHERS["startswith in guess_payload_class"]).not_expressed
    assert line.startswith("Lamp.payload is shown as bytes")


def test_generator_restores_what_it_replaces_while_it_watches_a_function():
    before = (builtins.len, type(Packet).__call__, sys.gettrace())
    complete_dissector(holding(lambda data: Dim(data[4:])))
    assert (builtins.len, type(Packet).__call__, sys.gettrace()) == before


def test_generator_restores_what_it_replaces_when_threads_call_it_at_once():
    before = (builtins.len, builtins.print, type(Packet).__call__)
    layers = [holding(lambda data: (Dim if data[0] else Blink)(data)) for _ in range(24)]
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    try:
        with ThreadPoolExecutor(6) as pool:
            assert all(pool.map(complete_dissector, layers))
    finally:
        sys.setswitchinterval(interval)
    assert (builtins.len, builtins.print, type(Packet).__call__) == before


def test_generator_does_not_show_the_log_lines_of_a_layer(capsys, caplog):
    complete_dissector(guessing(logs_field))
    complete_dissector(guessing(lambda pkt, data: logs_bytes(data)))
    assert (capsys.readouterr().out, caplog.records) == ("", [])


def test_print_that_a_layer_has_kept_works_afterwards(capsys):
    kept = []
    complete_dissector(guessing(lambda pkt, data: kept.append(print)))
    kept[-1]("hello")
    assert capsys.readouterr().out == "hello\n"


def test_other_arithmetic_on_the_length_is_refused_early_with_advice():
    calls = []

    def is_dim(packet, data):
        calls.append(None)
        return len(data) * 8 >= 8 and data[0]

    (line,) = dissector_of(guessing(is_dim)).not_expressed
    assert "only add, subtract and compare" in line
    assert len(calls) < 20_000
