# SPDX-License-Identifier: GPL-2.0-or-later
"""Records how chitchat decodes each message in tests/verdicts.jsonl.gz, replacing the previous verdicts.

    python -m tools.verdicts

The tests use that file to compare our decoders with chitchat's on machines without Rust. Build tests/peer first.
"""

import argparse
import gzip
import json
import sys
from pathlib import Path

from tests.support import ROOT
from tests.support.peers import NoPeer, Oracle
from tests.support.releases import NEWEST

VERDICTS = ROOT / "tests" / "verdicts.jsonl.gz"


def record_verdicts(path: Path) -> int:
    """Rewrite the file with new verdicts on the same messages. Return the number of messages."""
    with gzip.open(path) as lines:
        messages = [bytes.fromhex(json.loads(line)["hex"]) for line in lines]
    with Oracle(NEWEST) as oracle:
        answers = oracle.ask(messages)

    # Leave the time out of the gzip header, so that the file only changes when a verdict does.
    with gzip.GzipFile(path, "wb", mtime=0) as output:
        for message, answer in zip(messages, answers, strict=True):
            error = answer.get("error") or answer.get("panic")
            verdict = {"hex": message.hex(), NEWEST: answer.get("debug"), f"{NEWEST}_error": error}
            output.write(json.dumps(verdict).encode() + b"\n")
    return len(messages)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.parse_args()
    try:
        count = record_verdicts(VERDICTS)
    except NoPeer as error:
        sys.exit(str(error))
    print(f"Recorded {count:,} verdicts from chitchat {NEWEST}.")


if __name__ == "__main__":
    main()
