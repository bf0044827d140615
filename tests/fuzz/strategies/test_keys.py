# SPDX-License-Identifier: GPL-2.0-or-later
"""The strategy that attacks an application's keys: its values, its guard, and what it finds in real applications."""

import hashlib
import json
import re
from itertools import islice
from pathlib import Path

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.fuzz import Context, cases, read_finding
from scapy_chitchat.fuzz.strategies.differences import difference
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.keys import keys_in
from scapy_chitchat.fuzz.strategies.messages import ack, section
from scapy_chitchat.fuzz.strategies.real_keys import RealKeys
from scapy_chitchat.fuzz.strategies.wrong_values import wrong_values
from scapy_chitchat.net.hosts import has_other_host, to_loopback
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.replay.remote_addresses import names_elsewhere
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.peers import PEER_FOLDER, free_port


@pytest.mark.parametrize(
    ("value", "wrong"),
    [
        ("8", ["", "0", "-1", "7", "NaN", str(2**64)]),
        ("127.0.0.1:80", ["127.0.0.1", "127.0.0.1:65536", "[::1]:80"]),
        ("a,b", ["a", "a,b,", "?,b"]),
        ("512MB", ["512", "0MB", "512?"]),
        ('{"a":{"n":4},"b":[1]}', ["null", '{"b":[1]}', '{"a":{"n":0},"b":[1]}', '{"a":{"n":4},"b":[]}']),
        ("[]", ['[""]', "[0]"]),
        ('{"m":{}}', ['{"m":{"a":0}}']),
        ('{"a":{"b":{"c":{"d":[1,"x"]}}}}', ['{"a":{"b":{"c":{"d":[1,""]}}}}']),
        ("localhost", ["é?"]),
    ],
)
def test_wrong_values_depend_on_the_type_of_the_real_value(value, wrong):
    assert set(wrong) <= {each.text for each in wrong_values(value)}


@pytest.mark.parametrize(
    ("value", "moved"),
    [
        ("10.42.3.12:7281,10.42.3.13:7281", "127.66.3.12:7281,127.66.3.13:7281"),
        ("[2001:db8::7]:80", "[::1]:80"),
        ("2001:db8:1:2:3:4:5:6", "::1"),
        ("redis:6379", "localhost:6379"),
        ("peer=alice:4000", "peer=localhost:4000"),
        ("64:ff9b::a00:1", "::1"),
        ("db-0.prod:5432", "localhost:5432"),
        ("postgres://me:secret@db/x", "postgres://me:secret@localhost/x"),
        ('{"host":"db","url":"https://example.org/a"}', '{"host":"localhost","url":"https://localhost/a"}'),
    ],
)
def test_remote_host_in_a_value_is_detected_and_moved_to_loopback(value, moved):
    def message(text, times=1):
        return encode(ack(section(FAKE_NODES[0], [KeyValueOp("k", text, 1, "Set")]) * times))

    assert to_loopback("k", value) == ("k", moved)
    assert names_elsewhere(message(value))
    assert names_elsewhere(message(value, times=2)), "also in a message that our decoder refuses"
    assert not names_elsewhere(message(moved))


@pytest.mark.parametrize(
    "text",
    [
        "mail:10,video:20",
        "1.2.3",
        "12:30:45",
        "cpu:4000,mem:8192",
        "v1:1024",
        "a-1:70000",
        "1::2",
        "logs:01JX:source:123456789:1,2",
    ],
)
def test_has_other_host_ignores_values_that_only_resemble_addresses(text):
    assert not has_other_host("shard:2048", text)


def test_deviations_of_an_address_contain_no_other_host_names():
    real = RealKeys()
    deviations = real.learn(KeyValueOp(*pair, 1, "Set") for pair in (("db_host", "db-1"), ("api", "10.0.0.1:80")))
    assert real.values == {"db_host": "localhost", "api": "127.66.0.1:80"}
    names = {each.value for each in deviations if re.fullmatch(r"[\w.-]+", each.value or "")}
    assert names == {"localhost", "127.66.0.1"}


def test_zero_is_among_the_likeliest_deviations_of_every_json_field():
    value = json.dumps({f"field{number}": 4 for number in range(40)})
    deviations = RealKeys().learn([KeyValueOp("meta", value, 1, "Set")])
    likely = {each.part for each in deviations if each.rank < 2 and ":0" in (each.value or "")}
    assert likely >= {f"/field{number}" for number in range(40)}


@pytest.mark.parametrize(
    ("real", "wrong", "said"),
    [
        ('{"a": {"b": [1, 2]}}', '{"a":{"b":[1,0]}}', ".a.b[1] is 0 instead of 2"),
        ('{"a b": false, "c": 1}', '{"a b":0,"c":1}', '."a b" is 0 instead of false'),
        ('{"a": 1, "b": 2}', '{"b":2}', ".a is absent instead of 1"),
        ("4", "0", ""),
        ('{"a": 1}', "[" * 10_000, ""),
        (
            f"{'x' * 50}4{'y' * 50}",
            f"{'x' * 50}0{'y' * 50}",
            f'"{"x" * 12}0{"y" * 12}" replaces "{"x" * 12}4{"y" * 12}"',
        ),
    ],
    ids=["nested", "another type", "absent", "short", "no JSON", "long text"],
)
def test_difference_describes_the_part_that_changed(real, wrong, said):
    assert difference(real, wrong) == said


def test_keys_strategy_still_generates_the_released_values():
    value = json.dumps({"host": "db", "empty": [], **{f"field{number}": [4, "a"] for number in range(9)}})
    captured = (encode(ack(section(FAKE_NODES[0], [KeyValueOp("meta", value, 1, "Set")]))),)
    made = (
        op.value
        for case in islice(cases(1, ["keys"], Context(captured=captured)), 600)
        for op in keys_in(case.messages)
    )
    assert hashlib.sha256("".join(made).encode()).hexdigest()[:16] == "90bcc36d611a639b"


def test_keys_cases_change_one_captured_key_and_use_only_loopback():
    captured = tuple(message.data for message in read_messages(PCAPS / "quickwit-rolling-restart.pcap.gz"))
    made = [case.messages for case in islice(cases(1, ["keys"], Context(captured=captured)), 300)]
    plain = {op.key: op.value for op in keys_in(made[0])}
    assert plain["grpc_advertise_addr"].startswith("127.")
    for messages in made[1:]:
        final = {op.key: op.value for op in keys_in(messages)}
        assert len({key for key, _ in final.items() ^ plain.items()}) == 1
        assert not any(map(names_elsewhere, messages))


def test_cases_leaves_out_the_keys_strategy_without_a_capture():
    assert "keys" not in {case.strategy for case in islice(cases(1), 200)}


def planted(name):
    lines = (PEER_FOLDER / "src" / "bin" / f"{name}.rs").read_text("utf-8").splitlines()
    return {f"src/bin/{name}.rs:{number}" for number, line in enumerate(lines, 1) if line.endswith("// BUG")}


def fuzz(peer, folder, name, *options):
    where = (
        "--to",
        f"127.0.0.1:{free_port()}",
        "--spawn",
        f"{peer.with_name(name)} --listen {{listen}} --interval 100",
    )
    return run("fuzz", "run", *where, "-o", folder, "--json", "--known", "crate", *options)


@pytest.mark.long
@pytest.mark.parametrize("name", ["job-runner", "cache-node"])
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_run_finds_the_planted_bugs_and_their_causes(peer, tmp_path, name):
    done = fuzz(peer, tmp_path, name, "--strategy", "keys", "-c", 400)
    findings = json.loads(done.stdout)["findings"]
    found = {each["group"] for each in findings}
    assert done.returncode == 1
    assert found <= planted(name)
    assert len(found) >= 7
    assert sum("cause" in each for each in findings) >= 6
    again = run("fuzz", "reproduce", "--trust", "--tries", 1, *(each["folder"] for each in findings[:2]))
    assert (again.returncode, again.stdout.splitlines()[-1]) == (1, "2 findings: 2 failed, 0 passed")


@pytest.mark.long
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_minimize_finds_the_cause_of_an_unfinished_finding(peer, tmp_path):
    (first, *_) = json.loads(fuzz(peer, tmp_path, "job-runner", "--seconds", 0.001).stdout)["findings"]
    assert first["unfinished"]
    assert not read_finding(Path(first["folder"])).cause
    done = run("fuzz", "minimize", "--trust", first["folder"])
    assert done.returncode == 1
    assert f"cause: {read_finding(Path(first['folder'])).cause}\n" in done.stdout


@pytest.mark.long
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_sarif_points_to_the_planted_bug_in_the_repository(peer, tmp_path, monkeypatch):
    monkeypatch.chdir(PEER_FOLDER.parent.parent)
    fuzz(peer, tmp_path, "job-runner", "-c", 100, "--stop-on-first", "--sarif", tmp_path / "a.sarif")
    (result,) = json.loads((tmp_path / "a.sarif").read_text("utf-8"))["runs"][0]["results"]
    place = result["locations"][0]["physicalLocation"]
    assert place["artifactLocation"]["uri"] == "tests/peer/src/bin/job-runner.rs"
    assert f"src/bin/job-runner.rs:{place['region']['startLine']}" in planted("job-runner")
    assert " the key " in result["message"]["text"] or " the further key " in result["message"]["text"]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 11))
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_assert_survives_passes_a_plain_node_if_crate_bugs_are_known(peer, tmp_path, seed):
    command = f"{peer} node --version 0.13 --node-id n --cluster-id c --listen {{listen}} --key a=1 --interval 50"
    with NodeUnderTest(command, findings=tmp_path) as node:
        progress = node.assert_survives(500, seed=seed, known="crate", state=True)
    assert progress.cases == 500
    assert any(finding.of_crate for finding in progress.findings)


@pytest.mark.long
def test_assert_survives_fails_with_the_cause_of_an_application_bug(peer, tmp_path):
    with (
        NodeUnderTest(f"{peer.with_name('job-runner')} --listen {{listen}}", findings=tmp_path) as node,
        pytest.raises(AssertionError, match=r"(?s)job-runner\.rs.*cause: a member"),
    ):
        node.assert_survives(500, known="crate")


@pytest.mark.long
def test_assert_survives_takes_keys_from_a_capture(peer, tmp_path):
    command = f"{peer} node --version 0.13 --node-id n --cluster-id c --listen {{listen}} --interval 50"
    with NodeUnderTest(command, findings=tmp_path) as node:
        progress = node.assert_survives(40, strategies=["keys"], capture=PCAPS / "quickwit-rolling-restart.pcap.gz")
    assert progress.cases == 40, "a node without keys has only six"
