# SPDX-License-Identifier: GPL-2.0-or-later
"""An interrupted export by several machines: ``python -m tests.released.unfinished`` writes the folder unfinished-N.

N is the version of the notes' format. Paths are relative to the folder ``ring``, so that the files hold no others.
"""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from pathlib import Path

from scapy_chitchat.export.distributed.plan import FORMAT
from scapy_chitchat.export.distributed.tasks import Work
from tests.support.distributed import InlineExecutor, export_work, run_plan

RELEASED = Path(__file__).parent
CAPTURES = [Path(f"ring-{number}.pcapng") for number in range(3)]
NAME = f"unfinished-{FORMAT.version}"


def work(name: str) -> Work:
    """The export whose folder has this name, beside the current one, which is ``ring``."""
    return export_work(CAPTURES, f"../{name}")


if __name__ == "__main__":
    shutil.rmtree(RELEASED / NAME, ignore_errors=True)
    os.chdir(RELEASED / "ring")
    with suppress(KeyboardInterrupt):
        run_plan(work(NAME), InlineExecutor(7))
