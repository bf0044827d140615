# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the results that each release has pickled load whole. pickled_results.py shows how they were made."""

import json
import lzma
import re
import subprocess
import sys

import pytest

from tests.support import ROOT
from tests.support.released import RELEASED_FOLDER, RELEASES

FOLDERS = [RELEASED_FOLDER / release for release in RELEASES if release not in ("1.8.1", "2.0.0", "3.0.0")]

LOAD = """
import json, lzma, pickle, sys
results = pickle.load(lzma.open(sys.argv[1]))  # before anything else is imported
repr(results)
from tests.released.pickled_results import describe
print(json.dumps(describe(pickle.loads(pickle.dumps(results)))))
"""

NOT_RESULTS = {
    *("Chitchat", "ChitchatSyn", "ChitchatSynAck", "ChitchatAck", "ChitchatBadCluster", "NodeDigest", "NodeOp"),
    *("KeyValueOp", "SetMaxVersionOp", "Malformed", "NotDissected", "ABSENT", "Block"),  # see test_pickles.py
    *("ChitchatSession", "ChitchatNode_am", "GossipSocket", "NodeUnderTest", "Target", "Campaign", "Cluster"),
    *("Diagnosis", "Sightings", "CaptureWriter", "Columns", "CaptureSocket", "Messages", "ToNode", "ToFile"),
    *("ToInterface", "Context", "Plan", "Known", "Settings", "Endpoints", "Pace"),
}
"""The manual's packets, the objects that do the work, and their arguments."""


def stored_description(folder):
    return json.loads(lzma.decompress((folder / "results.json.xz").read_bytes()))


def without_new_attributes(loaded, stored):
    """Return a description without the attributes that have been added since it was stored."""
    if isinstance(loaded, dict) and isinstance(stored, dict):
        return {name: without_new_attributes(loaded[name], stored[name]) for name in loaded.keys() & stored.keys()}
    if isinstance(loaded, list) and isinstance(stored, list):
        return [without_new_attributes(*pair) for pair in zip(loaded, stored, strict=True)]
    return loaded


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_stored_finding_has_no_path_from_the_machine_that_made_it(folder):
    assert "/tests/released/" not in json.dumps(stored_description(folder))


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_results_load_whole_in_a_new_process(folder):
    command = [sys.executable, "-c", LOAD, folder / "results.pickle.xz"]
    process = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert process.returncode == 0, process.stderr
    stored = stored_description(folder)
    assert without_new_attributes(json.loads(process.stdout), stored) == stored


def test_latest_release_has_a_sample_of_every_result_class_in_the_manual():
    pages = "".join(page.read_text("utf-8") for page in (ROOT / "docs" / "reference").glob("python*.md"))
    documented = set(re.findall(r"^### `([A-Z]\w+)`", pages, re.MULTILINE))
    stored = set(re.findall(r'"class": "(\w+)"', json.dumps(stored_description(FOLDERS[-1]))))
    assert documented - NOT_RESULTS - stored == {"ProbeError"}  # only its subclasses are raised
