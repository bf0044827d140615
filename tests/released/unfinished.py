# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes a sample of an interrupted distributed export, in the current format.

    python -m tests.released.unfinished

The folder is called unfinished-N, where N is the format's version. All paths are relative to ``ring/``, so that the
sample contains none from this machine.
"""

import contextlib
import shutil
from pathlib import Path

from scapy_chitchat.export.distributed.plan import FORMAT
from tests.support.distributed import export_work, interrupt_plan
from tests.support.released import RELEASED_FOLDER

CAPTURES = [Path(f"ring-{number}.pcapng") for number in range(3)]


def work(folder_name):
    """Describe an export of CAPTURES to a folder next to ``ring/``, which must be the current folder."""
    return export_work(CAPTURES, f"../{folder_name}")


def write_sample(name):
    shutil.rmtree(RELEASED_FOLDER / name, ignore_errors=True)
    with contextlib.chdir(RELEASED_FOLDER / "ring"):
        interrupt_plan(work(name), after_steps=7)  # by then, it has written both messages and events


if __name__ == "__main__":
    write_sample(f"unfinished-{FORMAT.version}")
