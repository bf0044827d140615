# SPDX-License-Identifier: GPL-2.0-or-later
"""What the Python reference says about imports, constructors, types and addresses is true."""

from __future__ import annotations

import pkgutil
import re
import socket

import pytest

import scapy_chitchat
from scapy_chitchat import read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.replay import LoopbackAddresses, Messages, Rewriting, ToFile, ToNode, play
from tools.reference import FOLDER, python, python_types
from tools.reference.markdown import OutOfStepError
from tools.surface.declared import SHOWN, Name

TEXT = "".join(page.read_text("utf-8") for page in FOLDER.glob("python*.md"))
MESSAGE = scapy_chitchat.encode(scapy_chitchat.BadClusterRecord())


def test_each_heading_is_importable_or_says_where_it_comes_from() -> None:
    headings = re.findall(r"(?m)^### (.+)", TEXT)
    assert len(headings) == len(SHOWN)
    for heading in headings:
        if ", from " not in heading:
            pkgutil.resolve_name(f"scapy_chitchat.{heading.strip('`')}")


@pytest.mark.parametrize(
    ("names", "complaint"),
    [
        ([Name("Answer")], "Answer cannot be imported"),
        ([Name("fuzz.case"), Name("fuzz.Case")], "share the anchors"),
        ([Name("fuzz.Target", "view")], "'View'"),
        ([Name("fuzz.targets.port.free_address")], "'Address'"),
        ([Name("net.targets.split_target")], "'TargetError'"),
    ],
)
def test_generating_the_page_fails_if_a_reader_could_not_look_up_a_name(names, complaint, monkeypatch) -> None:
    monkeypatch.setattr(python, "ADVANCED", {"Job": names})
    monkeypatch.delitem(python_types.OTHERS, "TargetError")
    with pytest.raises(OutOfStepError, match=complaint):
        list(python.advanced_page())


def test_every_listed_helper_type_is_used_by_an_entry() -> None:
    for name in (*python_types.OTHERS, *python_types.INTERNAL):
        assert len(re.findall(rf"\b{name}\b", TEXT)) > 1, name


@pytest.mark.parametrize("name", ["SynRecord", "Rewriting", "Choice", "Context", "Settings", "Pace", "Counters"])
def test_documented_constructor_defaults_are_the_real_ones(name: str) -> None:
    names = {each.name: each.thing for each in SHOWN}
    (printed,) = re.findall(rf"```python\n({name}\([^`]+)```", TEXT)
    assert eval(printed.replace("*, ", ""), names) == names[name]()


@pytest.fixture
def capture(tmp_path):
    with CaptureWriter(tmp_path / "in.pcapng") as writer:
        writer.datagram(("127.0.0.2:7281", "127.0.0.3:7282"), MESSAGE, 10**18)
    return tmp_path / "in.pcapng"


@pytest.mark.parametrize(("target", "destination"), [(None, "127.0.0.3:7282"), ("127.0.0.1:7290", "127.0.0.1:7290")])
def test_to_file_accepts_its_target_address_as_a_string(target, destination, capture, tmp_path) -> None:
    play(Messages([capture]), ToFile(str(tmp_path / "out.pcapng"), Rewriting(), target))
    (written,) = read_messages(tmp_path / "out.pcapng")
    assert (written.source, written.destination) == ("127.0.0.2:7281", destination)


def test_to_node_accepts_its_address_as_a_string(capture) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as node:
        node.bind(("127.0.0.1", 0))
        node.settimeout(30)
        messages = Messages([capture])
        play(messages, ToNode(f"127.0.0.1:{node.getsockname()[1]}", messages.tally), patience=0)
        assert node.recv(100) == MESSAGE


def test_loopback_addresses_skips_a_taken_address_given_with_a_port() -> None:
    assert LoopbackAddresses(["127.1.0.1:7280"]).instead_of("10.0.0.1:7280") == "127.1.0.2:7280"
