# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that each kind of file that a release wrote opens whole. The samples are in a folder for each release."""

import io
import json
import pickle
import runpy

import pytest
from scapy.layers.inet import UDP
from scapy.utils import rdpcap

from scapy_chitchat import Member, Membership, read_messages
from scapy_chitchat.export.exporting import export
from scapy_chitchat.fuzz import Known, Pause, read_finding
from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.findings.finding import write_finding
from tests.released.pickled_packets import GROUPS, describe
from tests.released.test_pickles import unpickle, without_new_fields
from tests.support.exports import read_tables
from tests.support.released import FINDINGS, RELEASED_FOLDER, RELEASES

PICKLES = [RELEASED_FOLDER / release / "pickles" for release in RELEASES if release != "1.8.1"]
"""Those of 1.8.1 need a migration, which test_pickles.py tests."""


@pytest.fixture(params=RELEASES)
def samples(request):
    return RELEASED_FOLDER / request.param


@pytest.fixture(params=FINDINGS, ids=["with pauses", "without pauses"])
def folder(request, samples):
    return finding_folder(samples, request.param)


def finding_folder(samples, pattern):
    (folder,) = (samples / "findings").glob(pattern)
    return folder


def test_cluster_file_loads(samples):
    keys = {"role": "leader", "zone": "Zürich"}
    (stored,) = json.loads((samples / "cluster.json").read_bytes())["members"]
    generation_id, heartbeat = stored["generation_id"], stored["heartbeat"]
    alice = Member("alice", "127.0.0.1:7280", generation_id=generation_id, heartbeat=heartbeat, key_values=keys)
    assert Membership.from_json((samples / "cluster.json").read_bytes()) == Membership("demo", [alice])


def test_finding_keeps_all_its_fields_when_it_is_saved_again(folder, tmp_path):
    write_finding(read_finding(folder), tmp_path)
    assert json.loads((tmp_path / "finding.json").read_bytes()) == json.loads((folder / "finding.json").read_bytes())


def test_case_script_builds_the_messages_of_its_finding(folder):
    script = runpy.run_path(str(folder / "case.py"))
    stored = [message for message in read_finding(folder).messages if not isinstance(message, Pause)]
    assert stored
    # The script goes on with the heartbeats that the fuzzer sent while it waited for the failure.
    items = script["MESSAGES"] if folder.parts[-3] == "1.8.1" else script["CASE"]
    assert [bytes(item) for item in items if not isinstance(item, int | float)][: len(stored)] == stored


def test_known_file_accepts_the_finding_that_it_lists_and_no_other(samples):
    known = Known.of((samples / "known.txt").read_text("utf-8"))
    assert [known.has(read_finding(finding_folder(samples, name)).group) for name in FINDINGS] == [True, False]


def test_corpus_loads(samples):
    stored = [[bytes(frame[UDP].payload) for frame in rdpcap(str(path))] for path in samples.glob("corpus/*.pcapng")]
    assert sorted(map(list, Corpus(samples / "corpus").cases)) == sorted(stored)
    assert len(stored) == 2


def test_tables_have_the_same_rows_as_a_new_export(samples, tmp_path):
    export(read_messages(RELEASED_FOLDER / "ring" / "ring-0.pcapng"), str(tmp_path))
    assert read_tables(samples / "tables") == read_tables(tmp_path)


@pytest.mark.parametrize(
    ("folder", "row"),
    [
        pytest.param(folder, row, id=f"{folder.parent.name}-{row['name']}")
        for folder in PICKLES
        for row in map(json.loads, (folder / "expected.jsonl").read_text("utf-8").splitlines())
    ],
)
def test_pickled_packet_has_the_same_bytes_values_and_findings(folder, row):
    description = describe(unpickle(row["name"], folder))
    assert description | {"fields": without_new_fields(description["fields"])} == row["packet"]


@pytest.mark.parametrize("name", ["lists", "items", "every-layer", "blocks"])
@pytest.mark.parametrize("release", sorted(set(RELEASES) - {"1.8.1", "2.0.0"}))
def test_pickled_fuzzed_packet_is_still_random(name, release):
    packet = unpickle(f"fuzzed-{name}", RELEASED_FOLDER / release / "pickles")
    assert len({bytes(packet) for _ in range(10)}) > 1


MODULES_IN_PICKLES = {
    "conditions", "edits.guards", "errors", "fields", "fuzzing.random_messages", "layers", "packet.wire_packet",
    "pickling",
}  # fmt: skip
"""The modules in wire/ that new pickles name. Once a release has written a name, it has to resolve forever."""


def test_new_pickles_only_name_the_modules_that_the_samples_cover():
    modules = set()

    class Recorder(pickle.Unpickler):
        def find_class(self, module, name):
            modules.add(module)
            return super().find_class(module, name)

    for group in GROUPS:
        for _, packet in group():
            Recorder(io.BytesIO(pickle.dumps(packet))).load()
    ours = {module.removeprefix("scapy_chitchat.wire.") for module in modules if module.startswith("scapy_chitchat")}
    assert ours == MODULES_IN_PICKLES
