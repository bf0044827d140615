# SPDX-License-Identifier: GPL-2.0-or-later
"""The files in examples/deploy can be parsed, and their commands use options that exist."""

from __future__ import annotations

import configparser
from collections.abc import Iterator
from typing import Any

import yaml

from tests.support import ROOT
from tests.support.commands import run

DEPLOY = ROOT / "examples" / "deploy"


def _commands(what: Any) -> Iterator[list[str]]:
    """Yield the value of each key ``command``, at any depth."""
    if isinstance(what, list):
        for each in what:
            yield from _commands(each)
    elif isinstance(what, dict):
        for name, value in what.items():
            if name == "command":
                yield value.split() if isinstance(value, str) else value
            else:
                yield from _commands(value)


def test_deployment_examples_only_use_options_that_exist() -> None:
    commands = [
        each for path in DEPLOY.glob("*.yaml") for each in _commands([*yaml.safe_load_all(path.read_text("utf-8"))])
    ]
    unit = configparser.ConfigParser()
    unit.read(DEPLOY / "chitchat-metrics.service")
    commands.append(unit["Service"]["ExecStart"].rpartition("/")[2].split())
    assert len(commands) == 8
    for program, *words in commands:
        if program == "scapy-chitchat":
            known = run(words[0], "-h").stdout
            assert all(word in known for word in words if word.startswith("-"))
        else:
            assert (program, words[0]) in {("dask", "scheduler"), ("dask", "worker")}
            assert all(isinstance(word, str) for word in words)
