# SPDX-License-Identifier: GPL-2.0-or-later
"""Nodes as users run them: slow, in a wrapper, at 0.0.0.0. And nothing passes that was not checked."""

from contextlib import closing
from pathlib import Path

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz import Campaign, Known, Plan, Target, TargetDownError
from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.search import batch_sender
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.records.classes import Ack
from scapy_chitchat.records.identity import ChitchatId
from tests.support.commands import run
from tests.support.fuzzing import StubTarget, sample_finding
from tests.support.peers import free_port, running_nodes
from tests.support.systems import needs_linux, needs_spawn
from tests.support.waiting import wait_until


@pytest.fixture
def command(peer):
    return f"{peer} node --version 0.13 --node-id n --cluster-id c --interval 50 --listen {{listen}}"


def target_of(command, **more):
    return closing(Target(("127.0.0.1", free_port()), command, **more))


@needs_spawn
def test_start_timeout_error_names_the_option_and_shows_the_log():
    with target_of("sh -c 'echo Compiling app; exec sleep 100'") as target:
        target.start_timeout = 1.0
        with pytest.raises(TargetDownError, match=r"after 1 s: .*--start-timeout; its log: Compiling app"):
            target.start()


@needs_linux("/proc")
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_close_lets_a_wrapper_clean_up_and_kills_its_helpers(command, tmp_path):
    script = f'trap "touch {tmp_path}/clean; exit" TERM\n(setsid sleep 100 & echo $! >{tmp_path}/pid)\n"$@" <&0 &\nwait'
    (tmp_path / "wrapper.sh").write_text(script)
    with target_of(f"bash {tmp_path}/wrapper.sh {command}", cluster_id="c") as target:
        target.start()
        helper = Path("/proc", (tmp_path / "pid").read_text("utf-8").strip(), "cmdline")
        assert helper.read_bytes()
    assert (tmp_path / "clean").exists()
    wait_until(lambda: not helper.exists() or not helper.read_bytes())


@pytest.mark.usefixtures("short_fuzzer_waits")
def test_node_that_advertises_another_address_is_recognized(command):
    with target_of(f"{command} --advertise 127.0.0.7:7946") as target:
        target.start()
        assert target.context.receiver.gossip_advertise_addr == "127.0.0.7:7946"
        target.send([encode(syn_ack([entry(ChitchatId("newer", 2**63, "127.66.0.1:9"))], ()))])
        target.ask_all()
        assert target.prober._own_ids() == [target.context.receiver]


@pytest.mark.usefixtures("short_fuzzer_waits")
def test_silence_due_to_an_oversized_answer_is_a_known_crate_bug(command):
    crowd = [entry(ChitchatId(f"{index:0100}", 1, "127.66.0.1:9")) for index in range(600)]
    with target_of(command.replace("0.13", "0.11"), cluster_id="c", patience=0.5) as target:
        target.start()
        target.send([encode(syn_ack(part, ())) for part in (crowd[:300], crowd[300:])])
        wait_until(lambda: (failure := target.failure()) and Known("crate").has(failure.group))


@pytest.mark.parametrize(
    ("failure", "is_spawned", "why"),
    [
        (None, False, "look for a panic in its log"),
        (catalogue.SLOW, False, "CPU time can only be measured"),
        (catalogue.SPREADS_HEARTBEAT, True, "needs several nodes"),
    ],
)
@pytest.mark.usefixtures("short_fuzzer_waits")
def test_reproduce_exits_3_if_it_cannot_detect_the_failure(command, tmp_path, failure, is_spawned, why):
    finding = sample_finding((encode(Ack()),))
    finding.group, finding.kind = (failure.group, failure.kind) if failure else (finding.group, "panic")
    write_finding(finding, tmp_path / "one")
    with running_nodes({"version": "0.13", "node_id": "n", "cluster_id": "c"}) as nodes:
        where = ("--to", f"127.0.0.1:{free_port()}" if is_spawned else nodes.address["n"])
        done = run("fuzz", "reproduce", tmp_path / "one", *where, "--spawn", command * is_spawned)
    assert (done.returncode, why in done.stderr, "passed" in done.stdout) == (3, True, False)


@pytest.mark.usefixtures("short_fuzzer_waits")
def test_reproduce_replays_a_whole_run_against_another_cluster_id(command, tmp_path):
    for name, group in (("01", catalogue.MADE_UP), ("02", catalogue.OWN_VERSION), ("03", catalogue.MADE_UP)):
        finding = sample_finding((encode(syn_ack([entry(ChitchatId("forged", 1, "127.66.0.1:9"))], ())),))
        finding.group, finding.kind, finding.cluster_id, finding.known = group.group, group.kind, "ci", name == "03"
        finding.reproduced = finding.tries = 1
        write_finding(finding, tmp_path / "run" / name)
    done = run("fuzz", "reproduce", tmp_path, "--to", f"127.0.0.1:{free_port()}", "--spawn", command, "--tries", 1)
    assert (done.returncode, done.stdout.splitlines()[-1]) == (1, "2 findings: 1 failed, 1 passed")
    assert "Any sender can add forged members" in done.stdout
    assert "skipped 1 known" in done.stderr


def test_fixed_count_sends_the_same_cases_whatever_the_batch_size(tmp_path, monkeypatch):
    def sent(quick):
        monkeypatch.setattr(batch_sender, "QUICK_BATCH_SECONDS", quick)
        messages = []
        with closing(StubTarget(lambda batch: messages.extend(batch))) as target:
            Campaign(target, Plan(strategies=("order", "numbers", "lengths"), cases=90, rate=1e9), tmp_path).run()
        return messages

    in_large_batches, one_by_one = sent(100.0), sent(-1.0)
    assert in_large_batches != one_by_one
    assert sorted(in_large_batches) == sorted(one_by_one)
