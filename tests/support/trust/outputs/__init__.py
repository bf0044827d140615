# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges the outputs other than ``diagnose`` against what really happened in a story.

Each module in OUTPUTS has a ``mistakes(simulation, view, capture)`` function, which yields the name of each check that
failed and what it failed on. They all apply the same rules:

- A healthy cluster or a clean rollout raises no alarm, but a lasting fault does.
- Nothing is shown as current once its evidence is old.
- "All", "throughout", "highest" and every count are true of the nodes that were really running.
- A folded line has the count, the times and the order of the events behind it.
- Nodes that are affected alike are shown alike.
"""

from importlib import import_module

OUTPUTS = ("monitoring", "events", "delays", "report")


def mistakes_in(output, simulation, view, capture):
    return list(import_module(f"{__name__}.{output}").mistakes(simulation, view, capture))
