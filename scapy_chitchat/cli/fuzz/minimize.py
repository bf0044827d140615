# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat fuzz minimize``: reduces the case of a finding further."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

from scapy_chitchat.cli.common import BAD_INPUT, INTERRUPTED, MOST, StatusLine, WrongUsage, counted
from scapy_chitchat.cli.declaring import Command, Option
from scapy_chitchat.cli.fuzz.options import EXIT_CODES, RETRY_HELP, FindingFolder, RetryOptions, with_own_exit_code
from scapy_chitchat.fuzz.finding import CampaignFinding, write_finding
from scapy_chitchat.fuzz.trial import Trial, narrow_finding
from scapy_chitchat.net.text import printable


@with_own_exit_code
def minimize(
    folder: FindingFolder,
    options: RetryOptions,
    seconds: Annotated[
        float, Option("--seconds SECONDS", "Stop after this time.", min=1.0, max=MOST, former="--time")
    ] = 120.0,
) -> int:
    """Make the case of the finding in ``folder`` smaller for at most ``seconds``, and save it. Return the exit code."""
    finding = options.read(folder)
    target = options.target(finding)
    if not target.command:
        target.close()
        raise WrongUsage("each try needs a fresh node: give the command that starts it with --spawn")
    before = _size(finding)
    activity = ""
    status = StatusLine(lambda: printable(activity))

    def show(text: str) -> None:
        nonlocal activity
        activity = text
        status.update()

    code, has_started = 0, False
    try:
        trial = Trial(target, finding)
        trial.start()
        trial.require_check()
        has_started = True
        narrow_finding(finding, target, (), seconds, show)
        finding.spawn, finding.check, finding.to = target.command, target.check, target.address_text
    except KeyboardInterrupt:
        code = INTERRUPTED
    finally:
        target.close()
        if has_started:
            write_finding(finding, Path(folder))
    status.clear()
    print(printable(finding.title), *finding.details, f"{before} became {_size(finding)}", sep="\n")
    print(f"failed {finding.reproduced} of {counted(finding.tries, 'time')}" if finding.tries else finding.repetitions)
    if finding.unfinished:
        print("the time ran out before the case was fully reduced: run this again, or with a longer --seconds")
    return code or (BAD_INPUT if finding.reproduced else 0)


def _size(finding: CampaignFinding) -> str:
    return f"{counted(len(finding.messages), 'message')} of {counted(finding.size, 'byte')}"


COMMAND = Command(
    minimize,
    more=RETRY_HELP + EXIT_CODES,
    examples=("scapy-chitchat fuzz minimize findings/20260101-120000/01-main.rs-27 --trust --seconds 300",),
)
