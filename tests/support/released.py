# SPDX-License-Identifier: GPL-2.0-or-later
"""Locates the files that earlier releases wrote, and matches the error for a file from a later release."""

from tests.support import ROOT

RELEASED_FOLDER = ROOT / "tests" / "released"
RELEASES = sorted(path.name for path in RELEASED_FOLDER.glob("[0-9]*"))
"""The versions that have a folder with one sample of each kind."""
FINDINGS = "*-job-runner.rs-104", "allowed-*-Any-sender-can-add-forged-members"
"""The findings in each of those folders."""
NEWER_FORMAT_ERROR = "is a newer format than this version of scapy-chitchat reads .*: update scapy-chitchat"
