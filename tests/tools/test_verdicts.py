# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the tool that records tests/verdicts.jsonl.gz."""

import gzip
import json

from tests.support.programs import needs_peer
from tools.verdicts import record_verdicts


@needs_peer
def test_recording_reproduces_the_committed_verdicts_without_a_timestamp(verdicts, tmp_path):
    path = tmp_path / "verdicts.jsonl.gz"
    with gzip.open(path, "wt", encoding="utf-8") as outdated:
        for verdict in verdicts:
            print(json.dumps({"hex": verdict["hex"], "0.9": "an old verdict"}), file=outdated)

    record_verdicts(path)

    with gzip.open(path) as recorded:
        assert [json.loads(line) for line in recorded] == verdicts
        assert recorded.mtime == 0
