# SPDX-License-Identifier: GPL-2.0-or-later
"""Says which modules are outside the core. Run it with Python statements to execute them without those modules."""

import sys

ANALYSIS = "cluster", "diagnosis", "analysis", "metrics", "report", "watch", "export"
CORE_OF_FUZZ = "strategies", "seeds", "case_files", "sweep"
CORE_COMMANDS = "read", "sniff", "anonymize", "probe", "replay", "fuzz.list", "fuzz.generate", "wireshark.generate"
CORE_COMMANDS += ("wireshark.install",)


def is_optional(module):
    """Return True if a module belongs to the analysis or to the fuzz runner."""
    match module.split("."):
        case ["scapy_chitchat", "fuzz", part, *_]:
            return part not in CORE_OF_FUZZ
        case ["scapy_chitchat", package, *_]:
            return package in (*ANALYSIS, "testing")
    return False


class Blocker:
    def find_spec(self, module, *_):
        if is_optional(module):
            raise RuntimeError(f"{module} was imported")  # an ImportError might be suppressed


if __name__ == "__main__":
    sys.meta_path.insert(0, Blocker())
    exec(sys.argv.pop(1))
