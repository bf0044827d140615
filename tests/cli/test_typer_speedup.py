# SPDX-License-Identifier: GPL-2.0-or-later
"""Commands start without importing pydantic, and work the same with a typer version where we can't avoid it."""

import subprocess
import sys

import pytest
import typer

from scapy_chitchat.cli import typer_internals
from scapy_chitchat.cli.typer_internals import skip_conversion
from tests.support import PCAPS
from tests.support.commands import run

CAPTURE = PCAPS / "v0-bad-cluster.pcap"


@pytest.mark.parametrize("command", ["read", "diagnose"])
def test_command_does_not_import_pydantic(command):
    arguments = [sys.executable, "-X", "importtime", "-m", "scapy_chitchat", command, CAPTURE]
    result = subprocess.run(arguments, capture_output=True, text=True)
    assert "cluster" in result.stdout
    imported = {line.rpartition("|")[2].strip() for line in result.stderr.splitlines()}
    assert "typer" in imported
    assert "pydantic" not in imported, f"typer {typer.__version__} starts slowly: update typer_internals.py"


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param(["read", "-c", "3", "--type", "Syn", "--type", "Ack", CAPTURE, CAPTURE], id="repeated values"),
        pytest.param(["read", "-c", "many", CAPTURE], id="invalid number"),
        pytest.param(["follow", CAPTURE], id="missing argument"),
        pytest.param(["diagnose"], id="optional files left out"),
    ],
)
def test_command_gives_the_same_result_without_the_speedup(arguments, monkeypatch):
    with_speedup = run(*arguments)
    assert "Syn" in with_speedup.stdout or with_speedup.returncode == 2
    monkeypatch.setattr(typer_internals, "skip_conversion", lambda parameter: None)
    assert run(*arguments) == with_speedup


class FutureConverter:
    def coerce(self, *arguments, **options):
        return "converted by typer"

    convert = coerce


class FutureParameter:
    """An option in a future version of typer."""

    multiple = False
    nargs = 1

    def get_runtime_param(self, ctx=None):
        return FutureConverter()


def test_conversion_is_skipped_whatever_the_typer_version(monkeypatch):
    monkeypatch.setattr(typer, "__version__", "99.0.0")
    parameter = FutureParameter()
    skip_conversion(parameter)
    assert parameter.get_runtime_param().coerce("3", param=parameter, ctx=None) == "3"


@pytest.mark.parametrize(
    "convert",
    [
        pytest.param(lambda param: param.get_runtime_param().convert("3"), id="renamed method"),
        pytest.param(lambda param: param.get_runtime_param(None).coerce(param, "3"), id="moved arguments"),
        pytest.param(lambda param: param.get_runtime_param().coerce("3", param=param, ctx=None, new=1), id="keyword"),
        pytest.param(lambda param: param.get_runtime_param().coerce(object(), param=param, ctx=None), id="sentinel"),
    ],
)
def test_unfamiliar_call_is_left_to_typer(convert):
    parameter = FutureParameter()
    skip_conversion(parameter)
    assert convert(parameter) == "converted by typer"


def test_parameter_without_the_internal_method_is_left_alone():
    skip_conversion(object())
