# SPDX-License-Identifier: GPL-2.0-or-later
"""``sniff --metrics``: what it serves, shows and says."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
from typing import Any
from urllib.error import URLError
from urllib.request import urlopen

import pytest
from prometheus_client.parser import text_string_to_metric_families

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest
from tests.support.commands import PROGRAM, run
from tests.support.packets import SYN
from tests.support.peers import free_port, running_nodes
from tests.support.programs import needs_peer
from tests.support.sniffing import LISTENING_LINE, running_sniff, send_udp
from tests.support.systems import needs_root
from tests.support.waiting import TIMEOUT, wait_until, wait_until_equal

pytestmark = pytest.mark.long


WITHOUT_PROMETHEUS_CLIENT = f"import sys; sys.modules['prometheus_client'] = None; {PROGRAM}"
"""The command where prometheus_client is not installed."""


def scrape(port: int, by: str = "type") -> dict[tuple[str, str], float]:
    """The samples by name and one of their labels; nothing while nobody answers."""
    try:
        with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=TIMEOUT) as answer:
            text = answer.read().decode()
    except URLError:
        return {}
    return {
        (sample.name, sample.labels.get(by, "")): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


def syn_count(port: int) -> float:
    return scrape(port).get(("chitchat_messages_total", "Syn"), -1)


def error_from_sniff(*arguments: str, program: str = PROGRAM) -> str:
    """What the command says when it cannot do what it is asked to."""
    command = [sys.executable, "-c", program, "sniff", "-i", "lo", "--seconds", "1", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode in (1, 2)
    assert done.stderr.count("\n") == 1, done.stderr
    return done.stderr


@needs_root
@pytest.mark.parametrize("user", ["root", "nobody"])
def test_metrics_count_messages_instead_of_printing_them(user: str) -> None:
    port, served = free_port(), free_port()
    arguments = ["-i", "lo", "--port", str(port), "--metrics", str(served), "--user", user]
    with running_sniff(*arguments, "--per-node") as process:
        wait_until_equal(lambda: syn_count(served), 0)
        send_udp(port, SYN, SYN, b"not gossip")
        wait_until_equal(lambda: syn_count(served), 2)
        now = scrape(served)
        assert now["chitchat_messages_total", "unreadable"] == 1
        assert now["chitchat_bytes_total", "Syn"] == 2 * len(SYN)
        assert now["chitchat_clusters", ""] == 1
        process.send_signal(signal.SIGINT)
        out, said = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, out) == (0, "")
    assert LISTENING_LINE.fullmatch(said)


@needs_root
def test_message_filters_apply_to_the_output_but_not_to_the_metrics() -> None:
    port, served = free_port(), free_port()
    arguments = ["-i", "lo", "--port", str(port), "--metrics", f"127.0.0.1:{served}", "--fields", "type"]
    with running_sniff(*arguments, "--type", "Ack") as process:
        send_udp(port, SYN, bytes.fromhex("53b00002") + bytes(20), SYN)
        wait_until_equal(lambda: syn_count(served), 2)
        process.send_signal(signal.SIGINT)
        out, _ = process.communicate(timeout=TIMEOUT)
    assert out.split() == ["Ack"]


@needs_root
def test_metrics_on_all_addresses_give_a_warning() -> None:
    port, served = free_port(), free_port()
    with running_sniff("-i", "lo", "--port", str(port), "--metrics", f"0.0.0.0:{served}") as process:
        send_udp(port, SYN)
        wait_until_equal(lambda: syn_count(served), 1)
        process.send_signal(signal.SIGINT)
        _, said = process.communicate(timeout=TIMEOUT)
    assert (
        said.splitlines()[0]
        == f"scapy-chitchat: the metrics are also reachable from other machines: http://0.0.0.0:{served}/metrics"
    )


@needs_root
def test_more_than_16_clusters_give_one_warning() -> None:
    port, served = free_port(), free_port()
    with running_sniff("-i", "lo", "--port", str(port), "--metrics", str(served)) as process:
        messages = [
            bytes(Chitchat() / ChitchatSyn(cluster_id=f"c{n}", digest=[NodeDigest(node_id="a")])) for n in range(20)
        ]
        send_udp(port, *messages)
        wait_until_equal(lambda: syn_count(served), 20)
        assert syn_count(served) == 20
        process.send_signal(signal.SIGINT)
        _, said = process.communicate(timeout=TIMEOUT)
    assert said.splitlines()[1:] == [
        "scapy-chitchat: only 16 clusters get their own metrics; the rest are added together"
    ]


def test_metrics_port_in_use_gives_a_one_line_error() -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        said = error_from_sniff("--metrics", str(taken.getsockname()[1]))
    assert "Address already in use" in said


def test_metrics_without_prometheus_client_says_what_to_install() -> None:
    said = error_from_sniff("--metrics", "9117", program=WITHOUT_PROMETHEUS_CLIENT)
    assert said == (
        "scapy-chitchat: --metrics needs prometheus_client, from the 'metrics' extra: "
        "run pip install '.[metrics]' in the repository, or pip install prometheus_client\n"
    )


@needs_root
def test_sniff_without_metrics_works_without_prometheus_client() -> None:
    port = free_port()
    with running_sniff("-i", "lo", "--port", str(port), "-c", "1", program=WITHOUT_PROMETHEUS_CLIENT) as process:
        send_udp(port, SYN)
        out, said = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, out.count("\n")) == (0, 1)
    assert LISTENING_LINE.fullmatch(said)


def test_importing_sniff_does_not_import_prometheus_client() -> None:
    script = "import sys, scapy_chitchat.cli.commands.sniff; print('prometheus_client' in sys.modules)"
    assert (
        subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout == "False\n"
    )


@pytest.mark.parametrize("wrong", ["localhost", "[::1]", ":9117", "127.0.0.1:99999", "1.2.3.4:x", "70000"])
def test_invalid_metrics_address_is_a_usage_error(wrong: str) -> None:
    assert "--metrics" in error_from_sniff("--metrics", wrong)


def test_per_node_needs_metrics() -> None:
    assert "--per-node needs --metrics" in error_from_sniff("--per-node")


def test_help_mentions_the_default_metrics_host_and_per_node() -> None:
    done = run("sniff", "--help")
    assert "127.0.0.1" in done.stdout
    assert "--per-node" in done.stdout


@needs_root
@needs_peer
def test_metrics_of_a_real_cluster_count_a_stopped_node_as_dead() -> None:
    ports, served = [free_port() for _ in range(5)], free_port()
    nodes: list[dict[str, Any]] = [
        {"version": "0.13", "node_id": f"n{n}", "listen": f"127.0.0.1:{port}", "seeds": [f"127.0.0.1:{ports[0]}"]}
        for n, port in enumerate(ports)
    ]
    wanted = [word for port in ports for word in ("--port", str(port))]

    def members(state: str) -> float:
        return scrape(served, "state").get(("chitchat_members", state), -1)

    with running_sniff("-i", "lo", *wanted, "--metrics", str(served)), running_nodes(*nodes[:4]) as lasting:
        with running_nodes(nodes[4]):
            wait_until_equal(lambda: members("alive"), 5)
            lasting.ask("n0", "set", key="k", value="v")
            wait_until(lambda: scrape(served)["chitchat_propagation_seconds_count", ""] > 0)
            wait_until_equal(lambda: scrape(served)["chitchat_versions_behind", ""], 0)
        wait_until_equal(lambda: members("dead"), 1)
        assert members("alive") == 4
        assert scrape(served)["chitchat_deaths_total", ""] > 0
        assert scrape(served)["chitchat_predicted_ratio", ""] > 0.99
