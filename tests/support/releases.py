# SPDX-License-Identifier: GPL-2.0-or-later
"""The chitchat releases that real nodes can run. They are read from the versions that tests/peer/Cargo.toml pins."""

import re

from tests.support import ROOT

_OLDEST_SUPPORTED = (0, 9, 0)
_OLDEST_WITH_V1 = (0, 12, 0)

_manifest = (ROOT / "tests" / "peer" / "Cargo.toml").read_text("utf-8")
_pins = re.findall(r'package = "chitchat", version = "=(\d+)\.(\d+)\.(\d+)"', _manifest)
_versions = sorted(tuple(map(int, pin)) for pin in _pins)


def _releases_since(oldest: tuple[int, ...]) -> tuple[str, ...]:
    return tuple(f"{version[0]}.{version[1]}" for version in _versions if version >= oldest)


RELEASES = _releases_since(_OLDEST_SUPPORTED)
"""The releases that we support, oldest first, as ``chitchat-peer --version`` names them: "0.9", "0.10" and so on."""
RELEASES_WITH_V1 = _releases_since(_OLDEST_WITH_V1)
NEWEST = RELEASES[-1]
NEWEST_CRATE = "chitchat-{}.{}.{}".format(*_versions[-1])
"""The folder that the newest release's panics are reported in, such as ``chitchat-0.9.0``."""

V2_EXISTS = "this adds an example to the format as it was before V2, but the checkout now has a real V2"
"""The reason for skipping such a test, which CI accepts."""
