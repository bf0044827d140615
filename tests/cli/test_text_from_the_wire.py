# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs every command with each of its flags on hostile node IDs, cluster IDs, keys and values.

The commands and flags come from the command line's own declarations. A new flag is tried automatically, and a new
command fails until it has an entry in ``RUNNERS`` or ``NOTHING_FROM_THE_WIRE``.
"""

import csv
import html
import re
import time
from pathlib import Path
from unittest.mock import patch

import pytest

from scapy_chitchat import Member, Membership, analyze_captures, decode, encode, read_messages
from scapy_chitchat.fuzz import Context
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.records.classes import Ack, Syn
from scapy_chitchat.records.identity import ChitchatId
from tests.support.commands import run
from tests.support.fuzzing import StubTarget, fake_node_command, sample_finding, spawn_options, udp_server
from tests.support.hostile_strings import CONTROLS, DIES, FaultyCluster, write_faulty_capture
from tests.support.model_applications import virtual_time
from tests.support.options import ALL_OPTIONS
from tests.support.processes import run_on_terminal
from tests.support.programs import skip_unless_installed
from tests.support.sniffing import run_sniff
from tests.support.tsharks import Tshark, current_lua_dissector

NODE_IDS = [f"{prefix}{CONTROLS}[/red]" for prefix in ("*", "?", "-", "'", "$(x)", "[bold]", "<b>")]
CLUSTER_ID = f"*{CONTROLS}"
MEMBERS = [Member(name, f"127.1.0.{n}:7280", key_values={name: name}) for n, name in enumerate(NODE_IDS, 1)]
TYPED_CLUSTER_ID = CLUSTER_ID.replace("\0", "")
"""A command line can't contain NUL."""

ON_A_TERMINAL = "(on a terminal)"
"""Takes the place of a flag, because colors and wrapping use different code."""
_COLOR = re.compile(r"\x1b\[[0-9;]*m")


@pytest.fixture(scope="module")
def hostile_capture(tmp_path_factory):
    """Two clusters with the same hostile node IDs, and one whose node IDs are only wildcards and quotes."""
    clusters = [
        FaultyCluster(CLUSTER_ID, NODE_IDS, CONTROLS),
        FaultyCluster(CONTROLS, NODE_IDS, "*", network=2, captured_on=DIES),
        FaultyCluster("?", ["*", "?", "'", '"', "$(x)", "a b", "[a]"], CONTROLS, network=3, captured_on=DIES),
    ]
    return write_faulty_capture(tmp_path_factory.mktemp("hostile") / "hostile.pcap", *clusters)


def test_hostile_capture_gets_each_kind_of_suggested_command(hostile_capture):
    commands = [problem.next for problem in analyze_captures(hostile_capture).problems]
    options = {word for command in commands for word in command.split()}
    assert options >= {"read", "timeline", "--node", "--from", "--to", "--key"}


# --- how to run each command; each of these returns what it printed ---


def printed(*arguments):
    if ON_A_TERMINAL in arguments:
        output = run_on_terminal(80, *(argument for argument in arguments if argument != ON_A_TERMINAL))
        return _COLOR.sub("", output).replace("\r\n", "\n")
    result = run(*arguments)
    assert result.returncode in (0, 1, 3), result.stderr
    return result.stdout + result.stderr


def on_capture(*words):
    return lambda capture, options, request: printed(*words, *options, capture)


def read(capture, options, request):
    return printed("read", "--count", 200, *options, capture)


def sniff(capture, options, request):
    request.getfixturevalue("private_network")
    receiver = request.getfixturevalue("udp_receiver")

    def send_messages():
        for captured in list(read_messages(capture))[:200]:
            receiver.send(captured.data)

    result = run_sniff("-i", "lo", "--port", receiver.port, *options, traffic=send_messages)
    assert result.returncode == 0, result.stderr
    return result.stdout + result.stderr


def answer(data):
    message = decode(data)
    if isinstance(message, Syn):
        return encode(Membership(TYPED_CLUSTER_ID, MEMBERS).answer(message))
    return encode(Ack()) if message.type == "SynAck" else None


def probe(capture, options, request):
    request.getfixturevalue("private_network")
    with udp_server(answer) as (host, port):
        return printed("probe", f"{host}:{port}", "--cluster-id", TYPED_CLUSTER_ID, "--watch", 0.1, *options)


def replay(capture, options, request):
    request.getfixturevalue("private_network")
    if "--fresh" in options:
        node = spawn_options(fake_node_command())
        return printed("replay", "--each", *node, "--cluster-id", "?", "--until", "+0.3", *options, capture)
    pace = [] if "--asap" in options else ["--speed", 20]
    with udp_server(answer) as (host, port):
        target = ["--to", f"{host}:{port}"]
        if "--keep-headers" in options:  # it only applies to injected packets, which go to their captured addresses
            addresses = {address for sent in read_messages(capture) for address in (sent.source, sent.destination)}
            target = ["-i", "lo", *(f"--map-addr={old}={host}:{port}" for old in addresses)]
        return printed("replay", *target, "--until", "+1.1", *pace, *options, capture)


def watch(capture, options, request):
    assert not options, "pass the new flag on to text_of_every_screen"
    watching = pytest.importorskip("tests.support.watching")
    return watching.text_of_every_screen(capture)


def tshark_tables(capture, options, request):
    skip_unless_installed("tshark")
    names = re.findall(r'\bname = "(\w+)", title = ', current_lua_dissector().read_text("utf-8"))
    assert "members" in names
    return Tshark().run(capture, "-q", *(word for name in names for word in ("-z", f"chitchat,{name}")))


class HostileTarget(StubTarget):
    """Fails on every case, with hostile text in its identity, its panic and its log."""

    def __init__(self, *_, **__):
        log = CONTROLS.replace("FORGED", "second line")  # a log is shown with its line breaks
        failure = Failure(f"panicked: {CONTROLS}", f"src/{CONTROLS}.rs:1", log, "panic", path=CONTROLS)
        super().__init__(lambda messages: failure if messages else None)
        self.launcher.command = "node"
        self.prober.context = Context(CLUSTER_ID, ChitchatId(NODE_IDS[0], 1, "127.0.0.1:9"))


def fuzz_generate(capture, options, request):
    output = [] if "--json" in options else ["-w", "cases.pcapng"]
    return printed("fuzz", "generate", "-c", 50, "--capture", capture, *output, *options)


def fuzz_run(capture, options, request):
    request.getfixturevalue("private_network")
    reports = "--junit", "junit.xml", "--sarif", "findings.sarif"
    with patch("scapy_chitchat.cli.commands.fuzz.run.watched_target", HostileTarget), virtual_time() as clock:
        clock.strftime = time.strftime
        cases = "--capture", capture, "--strategy", "order", "--count", 3
        return printed("fuzz", "run", "--to", "127.0.0.1:9", *cases, *reports, *options)


def on_finding(command):
    def run_on_finding(capture, options, request):
        request.getfixturevalue("private_network")
        texts = dict.fromkeys(["group", "symptom", "strategy", "cluster_id", "subject", "path"], CONTROLS)
        texts |= dict.fromkeys(["spawn", "check"], TYPED_CLUSTER_ID)
        messages = tuple(captured.data for captured in list(read_messages(capture))[:3])
        write_finding(sample_finding(messages, reproduced=1, tries=1, **texts), Path("finding"))
        refusal = run("fuzz", command, "finding").stderr  # shows the stored command
        with patch("scapy_chitchat.cli.commands.fuzz.node_options.target_for", HostileTarget), virtual_time():
            output = printed("fuzz", command, "--spawn", "node", "--check", "", *options, "finding")
        assert "FORGED" in refusal
        assert output.strip()
        return refusal + output

    return run_on_finding


RUNNERS = {
    "read": read,
    "sniff": sniff,
    "anonymize": on_capture("anonymize", "-o", "public.pcapng"),
    "probe": probe,
    "replay": replay,
    "diagnose": on_capture("diagnose"),
    "state": on_capture("state"),
    "timeline": on_capture("timeline"),
    "follow": on_capture("follow", "*"),
    "watch": watch,
    "report": on_capture("report", "-o", "report.html"),
    "export": on_capture("export", "-o", "tables"),
    "wireshark generate": tshark_tables,
    "fuzz generate": fuzz_generate,
    "fuzz run": fuzz_run,
    "fuzz reproduce": on_finding("reproduce"),
    "fuzz minimize": on_finding("minimize"),
}
NOTHING_FROM_THE_WIRE = {
    "fuzz list",
    "fuzz corpus",  # only prints counts
    "wireshark build",
    "wireshark install",
    "wireshark uninstall",
    "wireshark where",
}

# --- the options to try ---

FLAGS_WITHOUT_EFFECT_ON_TEXT = {
    *("--list-interfaces", "--any-port", "--tunnels", "--no-promiscuous-mode", "-n", "-l", "-U"),
    *("--dedup", "--as-given", "--allow-remote", "--force", "--trust", "--as-captured", "--coverage"),
    *("--utc", "--local"),
    *("--topspeed", "--preload-pcap", "--quiet"),
}
FIELDS = "cluster_id,digest.node_id,delta.node_id,delta.key,delta.value"
NEEDED_WITH = {
    "--rows": ["--fields", "delta.node_id,delta.key,delta.value"],
    "--exact": ["--csv"],
    "--no-window": ["--asap"],
    "--per-node": ["--metrics", "127.0.0.1:17280"],
}
FILTERS_WITHOUT_MATCH = {"--node", "--key", "--cluster-id", "--from", "--observer"}
"""If nothing matches, a hint on standard error lists the names in the capture."""
MORE_OPTIONS = {
    "read": [["--fields", FIELDS], ["--verbose", ON_A_TERMINAL], ["--summary", ON_A_TERMINAL]],
    "sniff": [["--fields", FIELDS]],
    "probe": [[ON_A_TERMINAL]],
    "replay": [["--cluster-id", TYPED_CLUSTER_ID, "--verify", "--verbose"]],
    "diagnose": [[ON_A_TERMINAL]],
    "state": [["--observer", "*", "--keys"], ["--keys", "--wide", ON_A_TERMINAL]],
    "timeline": [[ON_A_TERMINAL]],
    "follow": [[ON_A_TERMINAL]],
}


def option_lists(command):
    yield []
    yield from MORE_OPTIONS.get(command, ())
    for option in ALL_OPTIONS:
        if option.command != command or not option.option:
            continue
        declared = option.parameter.declared
        flag = declared.names[-1]
        if declared.metavar is None and flag not in FLAGS_WITHOUT_EFFECT_ON_TEXT:
            yield [flag, *NEEDED_WITH.get(flag, ())]
        elif declared.names[0] in FILTERS_WITHOUT_MATCH:
            yield [declared.names[0], "no-such-name"]


COMMANDS = sorted({option.command for option in ALL_OPTIONS} - NOTHING_FROM_THE_WIRE)
CASES = [
    pytest.param(command, options, id=ascii(" ".join([command, *options]))[1:-1][:60])
    for command in COMMANDS
    for options in option_lists(command)
]


def test_every_command_is_covered():
    assert sorted(RUNNERS) == COMMANDS


# --- the test ---

_RAW_FILES = ("*.pcapng", "*.parquet", "stderr.txt")
"""These hold the messages and the node's log exactly as they were."""


def assert_is_plain_text(text, origin, allowed=""):
    assert {character for character in text if not character.isprintable()} <= {"\n", *allowed}, origin
    assert not re.search("^FORGED", text, re.MULTILINE), origin


def assert_file_is_harmless(path):
    if path.suffix == ".csv":  # CSV has no escapes, so a value only has to stay in its cell
        with path.open(newline="", encoding="utf-8") as file:
            assert len({len(row) for row in csv.reader(file)}) == 1
        return
    text = path.read_bytes().decode()
    if path.suffix == ".html":
        text = re.sub(r"<script>.*?</script>", "", text, flags=re.DOTALL)  # Plotly has odd characters of its own
    assert_is_plain_text(html.unescape(text), path, allowed="\xa0")


@pytest.mark.long
@pytest.mark.parametrize(("command", "options"), CASES)
def test_text_from_the_wire_stays_text(command, options, hostile_capture, request, tmp_path, monkeypatch):
    if command in ("report", "export"):
        pytest.importorskip("plotly" if command == "report" else "pyarrow")
    monkeypatch.chdir(tmp_path)

    output = RUNNERS[command](hostile_capture, options, request)

    assert output.strip() or any(tmp_path.iterdir()), "it neither printed nor wrote anything"
    assert "Traceback" not in output
    assert_is_plain_text(output, command, allowed="\t" if "--fields" in options else "")
    for path in tmp_path.rglob("*"):
        if path.is_file() and not any(map(path.match, _RAW_FILES)):
            assert_file_is_harmless(path)
