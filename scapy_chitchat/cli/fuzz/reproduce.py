# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat fuzz reproduce``: tries the case of a finding again."""

from __future__ import annotations

from typing import Annotated

from scapy_chitchat.cli.common import BAD_INPUT, MOST, counted
from scapy_chitchat.cli.declaring import Command, Option
from scapy_chitchat.cli.fuzz.options import (
    EXIT_CODES,
    RETRY_HELP,
    TIMEOUT,
    FindingFolder,
    RetryOptions,
    Timeout,
    with_own_exit_code,
)
from scapy_chitchat.fuzz.trial import Trial
from scapy_chitchat.net.text import printable


@with_own_exit_code
def reproduce(
    folder: FindingFolder,
    options: RetryOptions,
    tries: Annotated[
        int,
        Option(
            "--tries N", "Number of tries; a node without a start command is tried once.", min=1, max=MOST, former="-n"
        ),
    ] = 5,
    timeout: Timeout = TIMEOUT,
) -> int:
    """Send the case of the finding in ``folder`` again, ``tries`` times, and print whether the node fails.

    ``timeout``: how many seconds without an answer count as a failure. Return the exit code: 1 if the node failed.
    """
    finding, target = options.open(folder, timeout)
    trial = Trial(target, finding)
    failed = 0
    tries = tries if target.command else 1
    try:
        for number in range(1, tries + 1):
            failure = trial.failure(finding.messages)
            same = failure is not None and failure.group == finding.group
            failed += failure is not None
            result = "lives" if failure is None else printable(failure.symptom[:120])
            print(f"{number} of {tries}: {result}{'' if same or failure is None else ', which is another failure'}")
    finally:
        target.close()
    print(f"failed {failed} of {counted(tries, 'time')}")
    return BAD_INPUT if failed else 0


COMMAND = Command(
    reproduce,
    more=RETRY_HELP + EXIT_CODES,
    examples=(
        "scapy-chitchat fuzz reproduce findings/20260101-120000/01-state.rs-237 --trust",
        "scapy-chitchat fuzz reproduce findings/20260101-120000/01-state.rs-237 \\\n"
        '    --spawn "my-fixed-node --listen 127.0.0.1:7280"',
    ),
)
