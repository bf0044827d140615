# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes a sample of each kind of file that this version stores. Run it from the top of the checkout for each release:

    python -m tests.released.store_samples

It starts real nodes on loopback, and takes about two minutes. All paths in the samples are relative, so that they
contain none from this machine.
"""

import contextlib
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from scapy_chitchat import __version__
from scapy_chitchat.fuzz import Pause, read_finding
from scapy_chitchat.fuzz.coverage.corpus import ANY_NODE, Corpus
from tests.released import pickled_packets, pickled_results, unfinished
from tests.support.peers import running_nodes
from tests.support.released import FINDINGS, RELEASED_FOLDER
from tests.support.releases import NEWEST

ALICE = {"version": NEWEST, "node_id": "alice", "listen": "127.0.0.1:7280", "cluster_id": "demo"}
JOB_RUNNER = "tests/peer/target/release/job-runner --listen {listen}"


def output_of(*arguments):
    """Run a command, and return what it printed. Exit code 1 only means that the fuzzer found something."""
    result = subprocess.run([sys.executable, "-m", "scapy_chitchat", *arguments], stdout=subprocess.PIPE)
    assert result.returncode in (0, 1), arguments
    return result.stdout


def store_cluster_file(folder):
    with running_nodes(ALICE) as nodes:
        nodes.ask("alice", "set", key="role", value="leader")
        nodes.ask("alice", "set", key="zone", value="Zürich")
        (folder / "cluster.json").write_bytes(output_of("probe", ALICE["listen"], "--cluster-id", "demo", "--json"))


def store_fuzzer_files(folder):
    """Store two findings, a corpus of their messages, and a --known file that only lists the first one."""
    with TemporaryDirectory(prefix="findings-", dir="build") as scratch:
        scratch = Path(scratch).relative_to(Path.cwd())
        output_of("fuzz", "run", "--to", "127.0.0.1:7290", "--spawn", JOB_RUNNER, "--seconds", "100", "-o", scratch)
        for pattern in FINDINGS:
            (found,) = scratch.glob(f"*/{pattern}")
            shutil.copytree(found, folder / "findings" / found.name)

    findings = [read_finding(path) for path in sorted((folder / "findings").iterdir())]
    (folder / "known.txt").write_text(f"# scapy-chitchat.known 1\ncrate\n{findings[0].group}\n")
    corpus = Corpus(folder / "corpus")
    for finding in findings:
        corpus.add([message for message in finding.messages if not isinstance(message, Pause)], ANY_NODE, finding.group)


def main():
    folder = RELEASED_FOLDER / __version__
    folder.mkdir()
    Path("build").mkdir(exist_ok=True)
    store_cluster_file(folder)
    store_fuzzer_files(folder)
    pickled_packets.write_samples(folder / "pickles")
    pickled_results.write_samples(folder.relative_to(Path.cwd()))  # a finding remembers its folder
    with contextlib.chdir(RELEASED_FOLDER / "ring"):
        output_of("export", "ring-0.pcapng", "-o", folder / "tables")
    unfinished.write_sample(f"unfinished-{__version__}")


if __name__ == "__main__":
    main()
