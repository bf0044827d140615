# SPDX-License-Identifier: GPL-2.0-or-later
"""The known bugs in the published releases of chitchat, which an application's author can't fix.

A panic only counts at its exact line in a published release, so that a panic in the application or in a patched copy of
the crate is never mistaken for one of these. ``python -m tools.fuzz_versions`` checks the list against real nodes.
"""

import re
from pathlib import Path

from scapy_chitchat.fuzz.failures.catalogue import ENTRIES, SILENCE, SPREADS_PANIC
from scapy_chitchat.fuzz.failures.titles import with_reason

UNKNOWN_RELEASE = "if this is a vendored chitchat, its version is unknown: add the finding to --known yourself"
"""The hint for a panic in a folder `chitchat` without a version in its name."""

TOO_LARGE = "its answer does not fit into a datagram"
"""The reason given when a node doesn't answer probes, but still rejects a Syn from another cluster."""

_RELEASES = ("0.9.0", "0.10.0", "0.10.1", "0.11.0", "0.11.1", "0.11.2", "0.12.0", "0.13.0", "0.14.0")
# Each row has one panic's line number in each of those releases, or None if the release doesn't have the bug.
_LINES = (
    # a key that begins with a character of several bytes
    ("listener.rs", (110, 110, 110, 110, 110, 110, 110, 110, 110)),
    # a digest that leaves no room for a delta; the second row only with overflow checks
    ("delta.rs", (413, 438, 438, 438, 438, 438, 438, 438, 438)),
    ("lib.rs", (140, 138, 138, 138, 154, 154, None, None, None)),
    # two keys with the same version
    ("delta.rs", (None, 462, 462, 462, 462, 462, 462, 462, 462)),
    # an item of more than 65,535 bytes
    ("serialize.rs", (None, None, 344, 355, 355, 355, 355, 355, 355)),
    # a SetMaxVersion below an earlier version
    ("state.rs", (None, 239, 236, 237, 237, 237, 237, 237, 237)),
    # a reset that lowers a member's versions
    ("state.rs", (None, 605, None, None, None, None, None, None, None)),
    # the node writes after its own version was set to 2^64 - 1; with overflow checks, in each of four methods
    ("state.rs", (489, 477, 474, 475, 475, 475, 475, 475, 475)),
    ("state.rs", (306, 296, 293, 294, 294, 294, 294, 294, 294)),
    ("state.rs", (325, 316, 313, 314, 314, 314, 314, 314, 314)),
    ("state.rs", (349, 340, 337, 338, 338, 338, 338, 338, 338)),
    ("state.rs", (371, 359, 356, 357, 357, 357, 357, 357, 357)),
)

PANICS = frozenset(
    f"chitchat-{release}/src/{file}:{line}"
    for file, lines in _LINES
    for release, line in zip(_RELEASES, lines, strict=True)
    if line
)
"""The places of the crate's panics."""

_OTHERS = {
    *(group for group, entry in ENTRIES.items() if entry.of_crate),
    with_reason(SILENCE.group, TOO_LARGE),
    *(with_reason(SPREADS_PANIC.group, place) for place in PANICS),
}


def is_of_crate(group: str, release: str = "") -> bool:
    """Return True if a group of failures is a known failure of the published crate. ``release``: of a vendored copy."""
    if release:
        group = group.replace("chitchat/src/", f"chitchat-{release}/src/")
    return group in PANICS or group in _OTHERS


def vendored_release(path: str) -> str:
    """Return the chitchat release of a source file that came from ``cargo vendor`` or Git, or else ""."""
    package, _, _ = path.rpartition("/src/")
    if not re.search(r"(^|/)(vendor|git/checkouts/.+)/chitchat$", package):
        return ""
    try:
        manifest = Path(package, "Cargo.toml").read_text("utf-8")
    except OSError, ValueError:
        return ""
    version = re.search(r'^version *= *"(.+)"', manifest, re.MULTILINE)
    return version[1] if version else ""
