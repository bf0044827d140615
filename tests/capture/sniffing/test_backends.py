# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the choice between a packet socket, dumpcap and tcpdump, and the advice given if none of them works.

The backends are replaced by stubs, so nothing here captures.
"""

import socket

import pytest

from scapy_chitchat.capture import CaptureError
from scapy_chitchat.capture.sniffing import backends, dumpcap_tcpdump, privileges
from scapy_chitchat.capture.sniffing.backends import LiveSettings, interface_list, interface_name, open_backend
from tests.support.systems import needs_unix

WORKS, NOT_INSTALLED, NO_PERMISSION = "works", "not installed", "You don't have permission to capture"
BAD_DEVICE = "No such device exists."


@pytest.fixture
def linux(monkeypatch):
    monkeypatch.setattr(socket, "AF_PACKET", 17, raising=False)
    monkeypatch.setattr(socket, "if_nameindex", lambda: [(1, "lo"), (2, "eth0"), (7, "1")])


@pytest.fixture
def without_packet_sockets(monkeypatch):
    monkeypatch.delattr(socket, "AF_PACKET", raising=False)


@pytest.fixture
def choose(monkeypatch):
    """A function that returns the name of the backend that ``open_backend`` chooses, given how each one behaves."""

    def choose(way, *, packet_socket=WORKS, dumpcap=WORKS, tcpdump=WORKS):
        behaviours = {"dumpcap": dumpcap, "tcpdump": tcpdump}

        def open_socket(*arguments, **options):
            if packet_socket != WORKS:
                raise PermissionError
            return "socket"

        def find_program(name):
            return None if behaviours[name] == NOT_INSTALLED else name

        def start_program(name, command, interface):
            if behaviours[name] != WORKS:
                raise CaptureError(f"{name}: {behaviours[name]}")
            return name

        monkeypatch.setattr(backends, "PacketSocket", open_socket)
        monkeypatch.setattr(backends, "CapturingProgram", start_program)
        monkeypatch.setattr(dumpcap_tcpdump, "find_program", find_program)
        monkeypatch.setattr(privileges, "how_to_get_the_right", lambda on_any=False: "ADVICE")
        return open_backend(LiveSettings(["eth0"], way=way), ["eth0"])

    return choose


def error_from(choose, way, **behaviours):
    with pytest.raises(CaptureError) as raised:
        choose(way, **behaviours)
    return str(raised.value)


# --- open_backend ---


def test_auto_tries_a_socket_then_dumpcap_then_tcpdump(linux, choose):
    assert choose("auto") == "socket"
    assert choose("auto", packet_socket=NO_PERMISSION) == "dumpcap"
    assert choose("auto", packet_socket=NO_PERMISSION, dumpcap=NO_PERMISSION) == "tcpdump"


def test_auto_starts_with_dumpcap_on_a_system_without_packet_sockets(without_packet_sockets, choose):
    assert choose("auto") == "dumpcap"


@pytest.mark.parametrize("way", ["socket", "dumpcap", "tcpdump"])
def test_capture_with_selects_that_backend(linux, choose, way):
    assert choose(way) == way


def test_capture_with_socket_is_an_error_on_a_system_without_packet_sockets(without_packet_sockets, choose):
    assert "only Linux has packet sockets" in error_from(choose, "socket")


def test_dumpcap_is_started_again_if_it_does_not_know_the_preferred_link_type(linux, monkeypatch):
    def start_program(name, command, interface):
        if "LINUX_SLL2" in command:
            raise CaptureError("the specified data link type isn't valid")
        return command

    monkeypatch.setattr("sys.platform", "linux")
    monkeypatch.setattr(backends, "CapturingProgram", start_program)
    monkeypatch.setattr(dumpcap_tcpdump, "find_program", lambda name: name)
    assert open_backend(LiveSettings(["any"], way="dumpcap"), ["any"])[-2:] == ["-i", "any"]


def test_error_after_a_refused_socket_only_adds_problems_other_than_permissions(linux, choose):
    error = error_from(choose, "auto", packet_socket=NO_PERMISSION, dumpcap=NO_PERMISSION, tcpdump=BAD_DEVICE)
    assert error == "capturing needs root or CAP_NET_RAW: ADVICE; tcpdump: No such device exists"


@pytest.mark.parametrize(
    ("way", "dumpcap", "expected"),
    [
        ("dumpcap", NO_PERMISSION, f"dumpcap: {NO_PERMISSION}; ADVICE"),
        ("dumpcap", BAD_DEVICE, "dumpcap: No such device exists"),
        ("dumpcap", NOT_INSTALLED, "dumpcap is not installed"),
        ("auto", NOT_INSTALLED, "dumpcap is not installed; tcpdump is not installed; ADVICE"),
    ],
)
def test_error_only_has_advice_on_permissions_if_that_could_help(
    without_packet_sockets, choose, way, dumpcap, expected
):
    assert error_from(choose, way, dumpcap=dumpcap, tcpdump=NOT_INSTALLED) == expected


# --- interface names and -D ---


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        pytest.param("eth0", "eth0", id="name"),
        pytest.param("2", "eth0", id="number"),
        pytest.param("1", "1", id="number that is also a name"),
        pytest.param("99", "99", id="unknown number"),
    ],
)
def test_interface_name_translates_the_numbers_from_the_interface_list(linux, word, expected):
    assert interface_name(word, "auto") == expected


def test_interface_name_leaves_numbers_for_dumpcap_to_translate(linux):
    assert interface_name("2", "dumpcap") == "2"


def test_interface_list_numbers_the_interfaces_and_ends_with_any(linux):
    assert interface_list("auto").splitlines() == ["1. lo", "2. eth0", "7. 1", "any (all of them)"]


@pytest.fixture
def install_dumpcap(tmp_path, monkeypatch):
    def install(script):
        path = tmp_path / "dumpcap"
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
        monkeypatch.setattr(backends, "find_program", {"dumpcap": path}.get)

    return install


@needs_unix("shell scripts")
def test_interface_list_asks_dumpcap_on_a_system_without_packet_sockets(without_packet_sockets, install_dumpcap):
    install_dumpcap('test "$1" = -D && echo "1. en0"')
    assert interface_list("auto") == "1. en0"


@needs_unix("shell scripts")
def test_interface_list_passes_on_dumpcaps_error_as_one_line(install_dumpcap):
    install_dumpcap("printf 'dumpcap: no\\npermission\\n' >&2; exit 1")
    with pytest.raises(CaptureError, match=r"^dumpcap: no permission$"):
        interface_list("dumpcap")


def test_interface_list_says_to_install_wireshark_if_there_is_no_program(without_packet_sockets, monkeypatch):
    monkeypatch.setattr(backends, "find_program", lambda name: None)
    with pytest.raises(CaptureError, match="install Wireshark"):
        interface_list("auto")
