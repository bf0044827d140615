# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes command lines that users can copy into their system's shell."""

import glob
import os
import re
import shlex
import sys
import unicodedata
from collections.abc import Iterable, Iterator
from functools import cache
from importlib.util import find_spec

_PLAIN = re.compile(r"[\w+=:,./\\-]+", re.ASCII)
_ACTIVE = re.compile(r'["$`%!“”„\x00-\x1f]')
"""What cmd.exe or PowerShell would act on, even between double quotes."""
_CONTINUED = " \\"
_WORD = r"""(?:"[^"]*"|'[^']*'|\S)+"""
_UNBREAKABLE = re.compile(rf"\| .*|-{_WORD} (?![|]|-\S){_WORD}|{_WORD}")
"""The parts of a command that stay on one line: the rest of a pipeline, an option with its value, or a single word."""


def quote(word: str) -> str:
    """Return a word as one argument for a POSIX shell, or on Windows for both cmd.exe and PowerShell.

    These two have no common escape, so on Windows an active character becomes ``?``, which is a wildcard in the name of
    a capture. Check a word from the network with ``is_safe_to_paste`` first.
    """
    if sys.platform != "win32":
        return shlex.quote(word)
    if _PLAIN.fullmatch(word):
        return word
    harmless = _ACTIVE.sub("?", word)
    escaped = re.sub(r"(\\+)\Z", r"\1\1", harmless)  # a trailing backslash would escape the closing quote
    return f'"{escaped}"'


def is_safe_to_paste(word: str) -> bool:
    """Return True if a quoted word is safe to print, and reaches a program unchanged when it is pasted into a shell."""
    if not word.isprintable() or "\\" in word:  # fish treats a backslash as an escape, even in single quotes
        return False
    if word.startswith(("-", "=")):  # these aren't quoted, but PowerShell splits -a.b, and zsh expands =ls
        return False
    return sys.platform != "win32" or not _ACTIVE.search(word)


def capture_argument(path: str) -> str:
    """Return a capture's path as a word that is safe to print, and that can't be mistaken for an option.

    Each unprintable character becomes the wildcard ``?``, except for spaces such as the one in macOS's times of day.
    """
    unsafe = {char for char in path if not char.isprintable() and unicodedata.category(char) != "Zs"}
    if unsafe and os.path.lexists(path):  # it is about to become a pattern
        path = glob.escape(path)
    pattern = "".join("?" if char in unsafe else char for char in path)
    return f"./{pattern}" if pattern.startswith("-") and pattern != "-" else pattern


def join(words: Iterable[str]) -> str:
    """Return the command line of these words."""
    return " ".join(map(quote, words))


def example(command: str) -> str:
    """Adapt an example from the help, which is written for a POSIX shell, to this system.

    sudo has its own PATH, so it needs the full path of a program in a virtual environment.
    """
    if sys.platform != "win32":
        return command.replace("sudo scapy-chitchat", 'sudo "$(which scapy-chitchat)"')
    one_line = re.sub(r" \\\n +", " ", command.replace("sudo ", ""))
    one_line = one_line.replace("-i eth0", "-i Ethernet")
    return re.sub(r"\"[^\"]*\"|'([^']*)'", _with_double_quotes, one_line)


def _with_double_quotes(quoted: re.Match[str]) -> str:
    in_single_quotes = quoted[1]
    return quoted[0] if in_single_quotes is None else f'"{in_single_quotes}"'


def install_command(*packages: str) -> str:
    """Return the command that adds packages to the running environment."""
    return join([*_installer(sys.prefix), *packages])


@cache  # a live command may no longer be able to look once it has dropped root
def _installer(environment: str) -> tuple[str, ...]:
    """Return the first words of the install command. Environments created by pipx and uv don't have pip."""
    if os.path.exists(os.path.join(environment, "pipx_metadata.json")):  # Path.exists can raise PermissionError
        return ("pipx", "runpip", os.path.basename(environment), "install")
    if find_spec("pip") is None:
        return ("uv", "pip", "install", "--python", sys.executable)
    return (sys.executable, "-m", "pip", "install")  # unless this environment is active, a bare pip is another one's


def fold(command: str, width: int) -> list[str]:
    """Break a command into lines of at most ``width`` characters that a POSIX shell will join again.

    Existing line breaks are kept. An option stays with its value, and a pipe with the command that follows it. On
    Windows nothing is broken, because cmd.exe and PowerShell continue a line in different ways.
    """
    lines: list[str] = []
    for line in command.splitlines():
        if len(line) <= width or sys.platform == "win32":
            lines.append(line)
        else:
            lines += _fold_line(line, width)
    return lines


def _fold_line(line: str, width: int) -> Iterator[str]:
    text = line.removesuffix(_CONTINUED)
    ending = line[len(text) :]  # the line's own continuation mark, if it has one
    first, *pieces = _UNBREAKABLE.findall(text)
    indentation = text[: text.index(first)]
    current = indentation + first
    for number, piece in enumerate(pieces, start=1):
        suffix = ending if number == len(pieces) else _CONTINUED
        if len(f"{current} {piece}{suffix}") <= width:
            current += f" {piece}"
        else:
            yield current + _CONTINUED
            current = f"    {piece}"
    yield current + ending
