# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat fuzz list``: prints the strategies."""

from scapy_chitchat.cli.declarations import Command
from scapy_chitchat.cli.printing.terminal_width import terminal_width, wrapped
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES


def print_strategies() -> None:
    """Print each strategy with its share of the cases and its description."""
    shares = sum(strategy.share for strategy in STRATEGIES.values())
    for strategy in STRATEGIES.values():
        start = f"{strategy.name:<11} {strategy.share / shares:4.0%}  "
        print(wrapped(start + strategy.text, terminal_width(), len(start)))


COMMAND = Command(
    print_strategies,
    more="To use only some of them, run 'scapy-chitchat fuzz run --strategy NAME'.",
    examples=("scapy-chitchat fuzz list",),
    bare=True,
)
