# SPDX-License-Identifier: GPL-2.0-or-later
"""Locates the files that earlier releases wrote, and matches the error for a file from a later release."""

from tests.support import ROOT

RELEASED_FOLDER = ROOT / "tests" / "released"
NEWER_FORMAT_ERROR = "is a newer format than this version of scapy-chitchat reads .*: update scapy-chitchat"
