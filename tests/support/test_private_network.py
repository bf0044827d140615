# SPDX-License-Identifier: GPL-2.0-or-later
"""A test with a private network, and everything that it starts, shares a loopback that nobody else can see."""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from scapy_chitchat import probe
from tests.support import commands
from tests.support.peers import running_nodes
from tests.support.private_network import enter_private_network, is_in_private_network
from tests.support.releases import NEWEST
from tests.support.udp import UdpReceiver

NAMESPACE_LINK = "/proc/thread-self/ns/net"


def current_namespace():
    return os.readlink(NAMESPACE_LINK)


@pytest.mark.usefixtures("namespaces")
def test_thread_returns_to_its_namespace_after_an_exception():
    original = current_namespace()
    with suppress(KeyError), enter_private_network():
        inside = current_namespace()
        raise KeyError
    assert inside != original
    assert current_namespace() == original
    assert not is_in_private_network()


@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize("host", ["127.0.0.2", "::1"])
def test_gossip_port_can_be_used_on_the_private_loopback(host):
    with UdpReceiver(host, port=7280) as receiver:
        receiver.send(b"hello")
        assert receiver.receive() == b"hello"


def test_fixtures_listed_before_private_network_are_inside_it(udp_receiver, private_network):
    udp_receiver.send(b"hello")
    assert udp_receiver.receive() == b"hello"


@pytest.mark.usefixtures("private_network")
def test_nested_use_stays_in_the_same_namespace():
    outer = current_namespace()
    with enter_private_network():
        assert current_namespace() == outer
    assert current_namespace() == outer


@pytest.mark.usefixtures("private_network")
def test_new_threads_and_processes_inherit_the_namespace():
    with ThreadPoolExecutor(1) as thread:
        assert thread.submit(current_namespace).result() == current_namespace()
    assert subprocess.check_output(["readlink", NAMESPACE_LINK], text=True).strip() == current_namespace()


@pytest.mark.usefixtures("private_network", "peer")
def test_real_node_runs_in_the_private_network():
    with running_nodes({"version": NEWEST, "node_id": "real", "listen": "127.0.0.1:7280"}):
        assert [member.node_id for member in probe("127.0.0.1:7280", "test").members] == ["real"]


@pytest.mark.usefixtures("private_network")
def test_worker_processes_of_run_do_not_come_from_the_shared_forkserver():
    assert commands.worker_context().get_start_method() == "spawn"
