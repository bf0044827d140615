# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests of the ``fuzz`` commands against job-runner and cache-node, two Rust applications in tests/peer.

Each of them has eight bugs, on the lines that end with ``// BUG``. Most of the tests share one run against job-runner.
These take real time. test_culprits.py and its neighbours cover the same search quickly, with model applications.
"""

import json
import shlex
import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest

from scapy_chitchat.fuzz import read_finding
from scapy_chitchat.fuzz.oracles import delayed_failures
from tests.support import ROOT
from tests.support.commands import run
from tests.support.fuzzing import spawn_options, spawns_real_node
from tests.support.peers import PEER_FOLDER, free_port, peer_program

pytestmark = [pytest.mark.long, spawns_real_node]

KEYS_ONLY = ["--strategy", "keys", "-c", 400]


class FuzzRun(NamedTuple):
    returncode: int
    findings: list[dict]
    sarif_results: list[dict]


def command_of(application):
    return f"{shlex.quote(str(peer_program().with_name(application)))} --listen {{listen}} --interval 100"


def planted_bugs(application):
    path = f"src/bin/{application}.rs"
    lines = (PEER_FOLDER / path).read_text("utf-8").splitlines()
    return {f"{path}:{number}" for number, line in enumerate(lines, 1) if line.endswith("// BUG")}


def fuzz(application, folder, *options):
    sarif = folder / "report.sarif"
    outputs = ["-o", folder, "--json", "--sarif", sarif]
    result = run("fuzz", "run", *spawn_options(command_of(application)), *outputs, "--known", "crate", *options)
    assert result.returncode in (0, 1), result.stderr
    (sarif_run,) = json.loads(sarif.read_bytes())["runs"]
    return FuzzRun(result.returncode, json.loads(result.stdout)["findings"], sarif_run["results"])


@pytest.fixture(scope="module")
def job_runner(peer, module_private_network, tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(delayed_failures, "SLOWEST", 1.0)  # short_fuzzer_waits only lasts for one test
        patch.chdir(ROOT)  # SARIF's paths are relative to the working directory
        return fuzz("job-runner", tmp_path_factory.mktemp("findings"), *KEYS_ONLY)


def with_cause(findings):
    return [finding for finding in findings if "cause" in finding]


def assert_found_most_bugs(fuzz_run, application):
    groups = {finding["group"] for finding in fuzz_run.findings}
    assert fuzz_run.returncode == 1
    assert groups <= planted_bugs(application)
    assert len(groups) >= 7
    assert len(with_cause(fuzz_run.findings)) >= 6


def test_run_finds_seven_bugs_and_six_causes_in_job_runner(job_runner):
    assert_found_most_bugs(job_runner, "job-runner")


def test_sarif_points_to_the_planted_bugs_in_the_repository(job_runner):
    for finding, result in zip(job_runner.findings, job_runner.sarif_results, strict=True):
        location = result["locations"][0]["physicalLocation"]
        assert location["artifactLocation"]["uri"] == "tests/peer/src/bin/job-runner.rs"
        assert f"src/bin/job-runner.rs:{location['region']['startLine']}" == finding["group"]
        assert finding.get("cause", "") in result["message"]["text"].replace("{{", "{").replace("}}", "}")


def test_reproduce_fails_each_finding_and_shows_its_panic_in_the_log(job_runner):
    first, second = job_runner.findings[:2]
    result = run("fuzz", "reproduce", "--trust", "--tries", 1, first["folder"], second["folder"])
    assert result.returncode == 1
    assert result.stdout.splitlines()[-1] == "2 findings: 2 failed, 0 passed"
    assert first["group"] in result.stdout.partition("log:")[2]


def test_reproduce_triggers_the_panic_in_a_node_that_is_already_running(job_runner):
    finding = with_cause(job_runner.findings)[0]
    address = f"127.0.0.1:{free_port()}"
    command = command_of("job-runner").format(listen=address).split()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as node:
        try:
            run("fuzz", "reproduce", "--to", address, "--timeout", 2, finding["folder"])
        finally:
            node.kill()
        assert finding["group"] in node.stdout.read()


def test_run_finds_seven_bugs_and_six_causes_in_cache_node(tmp_path):
    assert_found_most_bugs(fuzz("cache-node", tmp_path, *KEYS_ONLY), "cache-node")


def test_minimize_finds_the_cause_of_an_unfinished_finding(tmp_path):
    reported = fuzz("job-runner", tmp_path, "--seconds", 0.001).findings[0]
    folder = Path(reported["folder"])
    assert reported["unfinished"]
    assert read_finding(folder).cause == ""

    result = run("fuzz", "minimize", "--trust", folder)
    assert result.returncode == 1
    assert f"cause: {read_finding(folder).cause}\n" in result.stdout
