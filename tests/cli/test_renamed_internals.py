# SPDX-License-Identifier: GPL-2.0-or-later
"""Renames an internal in a copy of typer or Scapy, as any of their releases might, and checks what still works."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import scapy
import typer

from tests.support import ROOT
from tests.support.commands import COMMAND

TYPER_INTERNALS = """
    get_runtime_param coerce multiple nargs parse_args get_params is_flag display_type_rich format_help get_help_option
    list_commands make_parser opts format_message option_name NoSuchOption MissingParameter NoArgsIsHelpError
    standalone_mode command_path info_name ctx
"""

COMMANDS_WORK = """
from tests.support.captures import THREE_NODES_PCAP as capture
from tests.support.commands import output_of, run
assert "Syn" in output_of("read", "-c", 1, capture)
assert "--json" in output_of("read", "-h")
assert "--json" in output_of("read", "--help")
assert "replay" in output_of("-h")
for words in ["sniff", "-r", "x"], ["follow", capture], ["read", "-c", "many", capture]:
    assert run(*words).returncode == 2
# The interface doesn't exist, so exit code 1 means that replay got as far as trying to send.
for words, code in (["-w", ""], 2), (["--as-captured", "-w", ""], 1), ([], 1):
    assert run("replay", "-i", "no-such", *words, capture).returncode == code
"""

PAIR_TWICE = """
import sys
from tests.support.pairing import pair_messages, syn, syn_ack
assert syn_ack(version=0).answers(syn(0))
print("before sr", file=sys.stderr)
for _ in range(2):
    assert pair_messages([syn(0)], [syn_ack(version=0)])
"""


def run_with_renamed(library, name, folder, *arguments, files="**/*.py"):
    """Run Python with a copy of a library in which a name has changed, and check that it succeeds."""
    copy = Path(shutil.copytree(library.__path__[0], folder / library.__name__))
    renamed = 0
    for path in copy.glob(files):
        text, count = re.subn(rf"\b{name}\b", f"{name}_renamed", path.read_text("utf-8"))
        if count:
            path.write_text(text, "utf-8")
        renamed += count
    assert renamed, f"{library.__name__} no longer has {name}, so check whether we still rely on it"
    environment = os.environ | {"PYTHONPATH": str(folder)}
    result = subprocess.run([sys.executable, *arguments], cwd=ROOT, env=environment, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    return result


@pytest.mark.long
@pytest.mark.parametrize("name", TYPER_INTERNALS.split())
def test_commands_help_and_guard_survive_a_renamed_internal_of_typer(name, tmp_path):
    run_with_renamed(typer, name, tmp_path, "-c", COMMANDS_WORK)


@pytest.mark.long
def test_plain_generate_survives_a_renamed_field_class_of_scapy(tmp_path):
    result = run_with_renamed(scapy, "_XStrField", tmp_path, "-m", "scapy_chitchat", "wireshark", "generate")
    assert "Chitchat Gossip" in result.stdout


@pytest.mark.long
@pytest.mark.parametrize("name", ["_process_packet", "hlst", "ans"])
def test_sr_warns_once_if_it_cannot_see_scapys_state(name, tmp_path):
    result = run_with_renamed(scapy, name, tmp_path, "-c", PAIR_TWICE, files="sendrecv.py")
    assert [part.count("may pair chitchat responses") for part in result.stderr.split("before sr")] == [0, 1]


def test_bare_command_prints_its_help_on_several_lines_without_rich():
    result = subprocess.run(COMMAND, env=os.environ | {"TYPER_USE_RICH": "0"}, capture_output=True, text=True)
    assert len(result.stdout.splitlines()) > 10
