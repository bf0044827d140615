# SPDX-License-Identifier: GPL-2.0-or-later
"""How commands are declared, what their help says, and what a terminal is told."""

from __future__ import annotations

import ast
import os
import re
import shlex
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields, replace
from functools import cache, reduce, wraps
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from typing import Annotated, Any, ClassVar

import pytest
import typer
from rich.console import detect_legacy_windows
from typer.main import get_command
from typer.testing import CliRunner

from scapy_chitchat.cli import COMMANDS, COMMANDS_PACKAGE
from scapy_chitchat.cli.common import counted
from scapy_chitchat.cli.declarations import Argument, Option
from scapy_chitchat.cli.options import shared as options
from scapy_chitchat.cli.typer_app import application, flattened
from scapy_chitchat.util import shell
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support import PCAPS, ROOT, commands
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND, CommandResult
from tests.support.options import ALL_OPTIONS
from tests.support.systems import IS_WINDOWS, unix_module

TWO_MEANINGS = {
    "--interface": "where to capture; where to send whole packets",
    "-i": "as --interface",
    "-v": "the tree of a message; a line an answer",
    "--verbose": "as -v",
    "-c": "how many messages; how many cases",
    "--count": "as -c",
    "--json": "a line for each item; one report of fuzz run",
    "--timeout": "for an answer to a probe; until a fuzzed node has failed",
    "--findings": "messages with findings; the folder of the fuzzer's",
    "--cluster": "a filter; another name of --cluster-id",
    "--cluster-id": "as --cluster",
    "--to": "who gets it; the node to speak to",
    "-o": "a folder for findings; one for tables; a file for the dissector; a page",
    "--force": "a file that is none of ours; a folder with an earlier export",
    "--output": "a file for the dissector, which may be standard output; a page, or a folder, which has to be named",
    "--tries": "Syns of a probe; tries of a case",
    "--port": "of messages; what a dissector claims",
    "--summary": "tables of messages; of events",
    "--rate": "evenly so many; at most so many",
    "--limit": "items of a tree; rows of a table",
    "--seconds": "of a capture; of a whole run; of minimizing, which has another default and bound",
}
"""Options that are declared twice, since they mean two things."""


def run_80_wide(*arguments: str, **environment: str) -> CommandResult:
    """The command line, in a terminal's width."""
    return commands.run(*arguments, env={**os.environ, "COLUMNS": "80", **environment})


@cache
def every_command() -> tuple[tuple[str, ...], ...]:
    """The words of each command, groups too."""

    def below(command: object, words: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
        for name, inner in getattr(command, "commands", {}).items():
            yield (*words, name)
            yield from below(inner, (*words, name))

    return tuple(below(get_command(application()), ()))


@cache
def help_of(*words: str, width: int = 80) -> str:
    """What ``-h`` of a command shows."""
    environment = {"COLUMNS": str(width + detect_legacy_windows())}  # there, Rich leaves a column free
    asked = CliRunner().invoke(application(words), [*words, "-h"], prog_name="scapy-chitchat", env=environment)
    return asked.output.replace("┌", "╭")


# --- declared once ---


def test_only_options_with_two_meanings_are_declared_twice() -> None:
    declared: Counter[str] = Counter()
    for path in (ROOT / "scapy_chitchat" / "cli").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text("utf-8"))):
            if isinstance(node, ast.Call) and ast.unparse(node.func) in ("Option", "typer.Option", "filter_option"):
                texts = [argument.value for argument in node.args if isinstance(argument, ast.Constant)]
                usage = next((text for text in texts if isinstance(text, str)), "")
                declared.update(word.rstrip(",") for word in usage.split() if word.startswith("-"))
    assert declared["--node"] == 1
    assert {name for name, times in declared.items() if times > 1} == set(TWO_MEANINGS)


@dataclass(frozen=True)
class Toy:
    """A group that two commands share."""

    PANEL: ClassVar[str] = "Toys"
    colour: Annotated[str, Option("--colour", help="Which colour.")] = "red"
    many: Annotated[int, Option("--many", panel="Elsewhere", help="How many.")] = 1


def test_flattened_turns_dataclass_fields_into_options() -> None:
    app = typer.Typer()
    seen: list[tuple[str, str, Toy]] = []

    def first(name: Annotated[str, Argument("NAME", "What to call it.")], toy: Toy) -> int:
        seen.append(("first", name, toy))
        return 3

    def second(toy: Toy) -> None:
        seen.append(("second", "", toy))

    app.command("first")(flattened(first))
    app.command("second")(flattened(second))
    assert CliRunner().invoke(app, ["first", "--colour", "blue", "x"]).exit_code == 3
    assert CliRunner().invoke(app, ["second", "--many", "4"]).exit_code == 0
    assert seen == [("first", "x", Toy(colour="blue")), ("second", "", Toy(many=4))]
    shown = CliRunner().invoke(app, ["second", "--help"]).output
    assert "Toys" in shown
    assert "Elsewhere" in shown


def test_flattened_rejects_two_groups_with_the_same_field_name() -> None:
    @dataclass(frozen=True)
    class Other:
        colour: Annotated[str, Option("--hue")] = ""

    def both(toy: Toy, other: Other) -> None: ...

    both.__annotations__ = {"toy": Toy, "other": Other}
    with pytest.raises(ValueError, match="colour"):
        flattened(both)


def test_read_and_sniff_share_the_message_options() -> None:
    shared = {f"--{name}" for name in ("port", "node", "key", "cluster", "type", "dedup", "json", "fields", "summary")}
    for name in ("read", "sniff"):
        assert shared <= set(re.findall(r"--[a-z-]+", help_of(name)))
    assert len(fields(options.MessageOptions)) > len(shared)


FORMER = [
    ("fuzz run --to x", "--time", "--seconds", "2m"),
    ("fuzz run --to x", "-n", "-c", "7"),
    ("fuzz run --to x", "--patience", "--timeout", "500ms"),
    ("fuzz generate --json", "-n", "--count", "7"),
    ("fuzz reproduce x", "-n", "--tries", "7"),
    ("fuzz reproduce x", "--patience", "--timeout", "2"),
    ("fuzz minimize x", "--time", "--seconds", "2"),
    ("fuzz corpus x --to x --spawn x", "--time", "--seconds", "0"),
    ("replay --to x x", "--version", "--protocol", "0"),
    ("timeline x", "--from", "--since", "+1"),
    ("timeline x", "--to", "--until", "+1"),
]


@pytest.mark.parametrize(("line", "former", "name", "value"), FORMER)
def test_former_option_name_works_but_is_hidden_from_help(
    line: str, former: str, name: str, value: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.chdir(tmp_path)
    command = _command_of(line.split())
    shown = re.findall(r"(?<![\w-])--?[a-z][a-z-]*", help_of(*command))
    assert (name in shown, former in shown) == (True, False)
    module = import_module(".".join((COMMANDS_PACKAGE, *command)))
    calls: list[dict[str, object]] = []
    record = wraps(module.COMMAND.run)(lambda **arguments: calls.append(arguments))  # nothing is run or sent
    monkeypatch.setattr(module, "COMMAND", replace(module.COMMAND, run=record))
    for more in ([], [name, value], [former, value]):
        assert run_80_wide(*line.split(), *more).returncode == 0
    assert calls[0] != calls[1] == calls[2]


def test_replay_protocol_accepts_only_known_versions(tmp_path: Path) -> None:
    for version in (*ProtocolVersion, max(ProtocolVersion) + 1):
        done = run_80_wide(
            "replay", "-w", str(tmp_path / "out.pcapng"), "--protocol", str(int(version)), str(THREE_NODES_PCAP)
        )
        assert done.returncode == (0 if isinstance(version, ProtocolVersion) else 2)


def test_every_option_has_a_type_that_the_parser_supports() -> None:
    options = {bool, str, int, float, Path, str | None, int | None, float | None, Path | None, list[str], list[int]}
    options.add(Sequence[str])
    for use in ALL_OPTIONS:
        assert use.parameter.kind in (options if use.option else {str, list[str]}), use


# --- types ---


@pytest.mark.long
@pytest.mark.parametrize("given", [["Ack", "Syn"], ["ack,SYN"], ["ack, syn,"], ["Ack,Ack,syn"]])
def test_type_filter_ignores_case_and_accepts_lists(given: list[str]) -> None:
    words = [word for value in given for word in ("--type", value)]
    lines = run_80_wide("read", "--fields", "type", *words, str(THREE_NODES_PCAP)).stdout.splitlines()
    assert Counter(lines) == {"Ack": 188, "Syn": 188}


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("read -c 1.5", "'--count': '1.5' is not a whole number; see"),
        ("read --port 1 --port x", "'--port': 'x' is not a whole number; see"),
        ("read --port 1 --port=65536", "'--port': must be at most 65,535, not 65536; see"),
        ("state --phi-threshold x", "'--phi-threshold': 'x' is not a number; see"),
        ("probe --cluster a --protocol 255", "'--protocol': '255' is not one of auto, 0, 1"),
    ],
)
def test_invalid_option_value_exits_2_with_one_line(line: str, said: str) -> None:
    done = run_80_wide(*line.split())
    assert (done.returncode, done.stderr.count("\n"), said in done.stderr) == (2, 1, True)


def test_unknown_type_exits_2_and_lists_the_valid_types() -> None:
    done = run_80_wide("read", "--type", "Ack,Sin", str(THREE_NODES_PCAP))
    assert (done.returncode, done.stdout) == (2, "")
    assert "unknown type 'Sin'; choose from Syn, SynAck, Ack, BadCluster; see scapy-chitchat read -h" in done.stderr


# --- help and errors ---


@pytest.mark.parametrize("words", list(every_command()), ids=" ".join)
def test_help_examples_use_only_options_that_exist(words: tuple[str, ...]) -> None:
    shown = help_of(*words, width=200 if IS_WINDOWS else 80)  # its shells have no common way to continue a line
    assert re.search(r"^ Examples?:", shown, re.MULTILINE)
    text = shown.partition("Example")[2].partition("╭")[0]
    joined = re.sub(r"\\\s*\n", " ", text).replace('"$(which scapy-chitchat)"', "scapy-chitchat")
    examples = [line.strip() for line in joined.splitlines() if "scapy-chitchat" in line]
    assert examples
    for example in examples:
        part = next(part for part in example.split("|") if "scapy-chitchat" in part)
        given = shlex.split(part.partition("scapy-chitchat")[2])
        assert tuple(given[: len(words)]) == words
        taken = set(re.findall(r"(?<![\w-])--?[a-zA-Z][a-z-]*", help_of(*_command_of(given))))
        assert {word for word in given if re.match(r"--?[a-zA-Z]", word)} <= taken


@pytest.mark.skipif(IS_WINDOWS, reason="cmd.exe and PowerShell have no common way to continue a line")
@pytest.mark.parametrize("words", list(every_command()), ids=" ".join)
def test_every_example_can_be_pasted_from_an_80_column_terminal(words: tuple[str, ...]) -> None:
    module = import_module(".".join([COMMANDS_PACKAGE, *words]))
    declared = getattr(module, "COMMAND", None) or module.GROUP
    shown = re.split(r"^ Examples?:", help_of(*words), flags=re.MULTILINE)[1].partition("╭")[0]
    assert _as_a_shell_reads(shown) == _as_a_shell_reads("\n".join(map(shell.example, declared.examples)))


def _as_a_shell_reads(text: str) -> list[list[str]]:
    """The words of each command. A backslash only continues a line if nothing follows it, not even a space."""
    return [shlex.split(line) for line in text.replace("\\\n", "").splitlines() if line.strip()]


@pytest.mark.skipif(IS_WINDOWS, reason="cmd.exe and PowerShell have no common way to continue a line")
@pytest.mark.parametrize(
    ("command", "lines"),
    [
        ("read --key a capture", ["read --key a capture"]),
        ("read a.pcap --key readiness", ["read a.pcap \\", "    --key readiness"]),
        ("read --key 'a b c d e' f", ["read \\", "    --key 'a b c d e' \\", "    f"]),
        ("read a.pcap -w - | jq .x", ["read a.pcap -w - \\", "    | jq .x"]),
        ("read a.pcap b.pcap cd \\\n  -v", ["read a.pcap b.pcap \\", "    cd \\", "  -v"]),
    ],
)
def test_fold_breaks_a_long_command_between_options(command: str, lines: list[str]) -> None:
    assert shell.fold(command, 20) == lines


def _command_of(words: list[str]) -> list[str]:
    """The words of a command line that name the command."""
    longest = max((command for command in every_command() if tuple(words[: len(command)]) == command), key=len)
    return list(longest)


@pytest.mark.parametrize("width", [60, 80, 120])
def test_help_paragraphs_fill_the_terminal_width(width: int) -> None:
    shown = help_of("fuzz", "run", width=width)
    prose = shown.partition("Usage:")[2].partition("Examples:")[0]
    for paragraph in prose.split("\n" + " " * width + "\n"):
        lines = [line.rstrip() for line in paragraph.splitlines() if line.strip()]
        for line, following in pairwise(lines):
            assert len(line) + 1 + len(following.split()[0]) >= width - 1, f"{line!r} ends early"


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "help_of"),
    [
        (["--bogus"], "scapy-chitchat"),
        (["reed"], "scapy-chitchat"),
        (["read", "--bogus"], "scapy-chitchat read"),
        (["fuzz", "rum"], "scapy-chitchat fuzz"),
        (["fuzz", "run", "--json"], "scapy-chitchat fuzz run"),
        (["fuzz", "generate", "-n", "1"], "scapy-chitchat fuzz generate"),
        (["fuzz", "generate", "--json", "--strategy", "none"], "scapy-chitchat fuzz generate"),
        (["wireshark", "install", "--bogus"], "scapy-chitchat wireshark install"),
        (["replay", "--asap", "--rate", "1", "--to", "127.0.0.1:9", str(THREE_NODES_PCAP)], "scapy-chitchat replay"),
    ],
)
def test_usage_error_points_to_the_help_of_its_command(arguments: list[str], help_of: str) -> None:
    done = run_80_wide(*arguments)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.lower().endswith(f"see {help_of} -h\n")
    assert done.stderr.count("\n") == 1


# --- terminals ---


def on_terminal(*arguments: str, **environment: str) -> bytes:
    """What a command writes to a terminal."""
    master, slave = unix_module("pty").openpty()
    variables = {**os.environ, "TERM": "xterm-256color", **environment}
    variables = {name: value for name, value in variables.items() if value}
    process = subprocess.Popen([*COMMAND, *arguments], stdout=slave, stderr=slave, env=variables)
    os.close(slave)
    seen = b""
    try:
        while part := os.read(master, 65536):
            seen += part
    except OSError:
        pass  # the terminal's other end is closed
    process.wait()
    os.close(master)
    return seen


@pytest.mark.long
@pytest.mark.parametrize("arguments", [["read"], ["read", "-v"], ["read", "--findings"], ["read", "--summary"]])
def test_no_color_and_dumb_terminal_disable_colours(arguments: list[str]) -> None:
    capture = str(PCAPS / "v0-bad-cluster.pcap")
    command = [*arguments, capture] if arguments[-1] != "--findings" else [*arguments, str(THREE_NODES_PCAP)]
    plain = [on_terminal(*command, NO_COLOR="1"), on_terminal(*command, TERM="dumb")]
    assert plain[0] == plain[1]
    assert b"\x1b" not in plain[0]
    if arguments[-1] != "--findings":
        assert b"\x1b[" in on_terminal(*command, NO_COLOR="")


# --- words ---


@pytest.mark.parametrize(
    ("number", "word", "plural", "text"),
    [
        (0, "key", "", "0 keys"),
        (1, "member", "", "1 member"),
        (1201, "key", "", "1,201 keys"),
        (2, "entry", "entries", "2 entries"),
    ],
)
def test_counted_uses_singular_plural_and_thousands_separators(number: int, word: str, plural: str, text: str) -> None:
    assert counted(number, word, plural) == text


# --- start and completion ---

COMPLETE = {"_SCAPY_CHITCHAT_COMPLETE": "complete_bash"}
"""How a shell asks for the words that complete its line."""


HEAVY = {"scapy", "rich", "yaml", "asyncio"}
"""What takes long to import, and is not needed to read a capture."""


@pytest.mark.parametrize("command", ["read -c 1", "read --json", "state --json", "timeline --json", "diagnose --json"])
def test_commands_start_without_heavy_modules(command: str) -> None:
    script = (
        "import atexit, sys; atexit.register(lambda: print(*sys.modules, file=sys.stderr)); "
        f"sys.argv[1:] = {[*command.split(), str(THREE_NODES_PCAP)]!r}; from scapy_chitchat.cli import main; main()"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert not set(done.stderr.splitlines()[-1].split()) & HEAVY


def test_version_imports_no_third_party_package() -> None:
    script = (
        "import sys; sys.argv[1:] = ['--version']; from scapy_chitchat.cli import main; main(); print(*sys.modules)"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    loaded = set(done.stdout.split())
    assert "scapy_chitchat.cli" in loaded
    assert not loaded & {"scapy", "typer", "rich", "msgspec", "zstandard"}


@pytest.mark.parametrize(
    ("arguments", "environment", "scapy"),
    [
        (["read", "-h"], {}, False),
        ([], {**COMPLETE, "COMP_WORDS": "scapy-chitchat read --type Syn", "COMP_CWORD": "3"}, False),
        (["read", str(THREE_NODES_PCAP)], {}, False),
    ],
    ids=["help", "completion", "work"],
)
def test_read_help_and_completion_do_not_import_scapy(
    arguments: list[str], environment: dict[str, str], scapy: bool
) -> None:
    script = (
        "import atexit, sys; atexit.register(lambda: print('scapy' in sys.modules, file=sys.stderr)); "
        f"sys.argv[1:] = {arguments!r}; from scapy_chitchat.cli import main; main()"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, encoding="utf-8", check=True, env=os.environ | environment
    )
    assert done.stdout
    assert done.stderr.splitlines()[-1] == str(scapy)


@pytest.mark.parametrize(
    ("words", "offered"),
    [
        ("re", {"read", "replay", "report"}),
        ("fuzz re", {"reproduce"}),
        ("read --st", {"--stats", "--status", "--stream-limit"}),
        ("read --type Syn", {"Syn", "SynAck"}),
        ("fuzz run --strategy se", {"sequences"}),
    ],
)
def test_completion_offers_commands_options_and_values(words: str, offered: set[str]) -> None:
    line = f"scapy-chitchat {words}"
    last = str(len(line.split()) - 1)
    done = run_80_wide(**COMPLETE, COMP_WORDS=line, COMP_CWORD=last)
    assert set(done.stdout.split()) == offered


def test_value_completion_runs_for_every_option() -> None:
    root: Any = get_command(application())
    completed = set()
    for words in every_command():
        command = reduce(lambda group, name: group.commands[name], words, root)
        context = command.context_class(command, info_name=" ".join(words))
        for option in command.params:
            if option.shell_complete(context, ""):
                completed.add(f"{words[-1]} {option.opts[0]}")
    assert {"export --tables", "read --type", "read --status", "run --strategy", "probe --protocol"} <= completed


def test_main_help_lists_every_command_with_its_summary() -> None:
    listed = " ".join(help_of(width=200).split())
    for name, first in COMMANDS.items():
        assert f"{name} {first}" in listed
        assert first in " ".join(help_of(name, width=200).split())
    assert re.findall(r"│ (\w+) ", listed) == list(COMMANDS)
