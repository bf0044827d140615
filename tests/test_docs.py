# SPDX-License-Identifier: GPL-2.0-or-later
"""The pages and the docstrings: links lead somewhere, and public constants say what they are."""

from __future__ import annotations

import ast
import doctest
import re
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from typer.main import get_command

from scapy_chitchat.cli.typer_app import application
from tests.support import ROOT

PACKAGES = sorted(path.parent.name for path in (ROOT / "scapy_chitchat").glob("*/__init__.py"))
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").glob("*.md"))]
"""The pages that are written by hand."""
REFERENCE = sorted((ROOT / "docs" / "reference").glob("*.md"))


def anchors(page: Path) -> set[str]:
    """The anchors of a page's headings, as GitHub makes them."""
    titles = re.findall(r"^#+ (.+)$", page.read_text("utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in titles}


@pytest.mark.parametrize("page", PAGES + REFERENCE, ids=lambda page: page.name)
def test_relative_links_and_anchors_exist(page: Path) -> None:
    links = re.findall(r"\]\(([^)\s]+)\)", re.sub(r"```.*?```", "", page.read_text("utf-8"), flags=re.DOTALL))
    for link in links:
        if "://" in link:
            continue
        place, _, anchor = link.partition("#")
        target = (page.parent / place).resolve() if place else page
        assert target.exists(), link
        if anchor:
            assert anchor in anchors(target), link


def printed_commands(page: str) -> Iterator[list[str]]:
    """The arguments of each ``scapy-chitchat …`` line in a page's blocks, without pipes, redirections and comments."""
    for block in re.findall(r"^```\w*\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
        for line in block.replace("\\\n", " ").splitlines():
            if found := re.match(r"(?:\$ )?(?:sudo )?(?:\.venv/bin/)?scapy-chitchat ([a-z-].*)", line):
                words = shlex.shlex(found[1], posix=True, punctuation_chars="|>&;")
                words.whitespace_split = True
                arguments = list(words)
                end = next((at for at, word in enumerate(arguments) if word[0] in "|>&;"), len(arguments))
                yield arguments[:end]


COMMAND = get_command(application())


def parse(arguments: list[str]) -> None:
    """Parse a command line without running it. Raises what the command would complain of."""
    command = COMMAND
    for at, name in enumerate(arguments):
        if name not in getattr(command, "commands", {}):
            command.make_context("scapy-chitchat", arguments[at:])
            return
        command = command.commands[name]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_commands_on_a_page_only_use_options_that_exist(page: Path) -> None:
    for arguments in printed_commands(page.read_text("utf-8")):
        try:
            parse(arguments)
        except Exception as error:
            pytest.fail(f"{shlex.join(arguments)}: {error}")


def test_command_check_detects_an_unknown_option() -> None:
    (arguments,) = printed_commands("```\n$ scapy-chitchat read --no-such c.pcap | head  # a comment\n```\n")
    assert arguments == ["read", "--no-such", "c.pcap"]
    with pytest.raises(Exception, match="no-such"):
        parse(arguments)


def python_examples(page: Path) -> str:
    """The blocks of a page that show a Python session. Those of the guide need nodes, and tests/manual has them."""
    found = re.findall(r"^```\w*\n(>>> .*?)^```$", page.read_text("utf-8"), re.MULTILINE | re.DOTALL)
    return "" if page.name == "guide.md" else "\n".join(found)


def test_the_pages_that_teach_python_have_examples() -> None:
    assert {"README.md", "scapy.md", "python.md"} <= {page.name for page in PAGES + REFERENCE if python_examples(page)}


@pytest.mark.parametrize("page", list(filter(python_examples, PAGES + REFERENCE)), ids=lambda page: page.name)
def test_python_examples_print_what_the_page_shows(page, tmp_path, monkeypatch):
    shutil.copytree(ROOT / "pcaps", tmp_path / "pcaps")
    monkeypatch.chdir(tmp_path)
    examples = doctest.DocTestParser().get_doctest(python_examples(page), {}, page.name, page.name, 0)
    options = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE | doctest.IGNORE_EXCEPTION_DETAIL
    printed: list[str] = []
    result = doctest.DocTestRunner(optionflags=options).run(examples, out=printed.append)
    assert not result.failed, "".join(printed)


def test_recommended_display_filters_only_use_fields_that_exist() -> None:
    from scapy_chitchat.wireshark.experts import EXPERTS
    from scapy_chitchat.wireshark.filters import FILTERS

    names = set(re.findall(r'"(chitchat\.[a-z0-9_.]+)"', (ROOT / "lua" / "chitchat.lua").read_text("utf-8")))
    names |= {f"chitchat.{code.replace('-', '_')}" for code in EXPERTS}
    names |= {f"chitchat.{name}" for name in ("ports", "tree_items", "late_after", "skip_bytes")}  # preferences
    used = set(re.findall(r"chitchat\.[a-z0-9_.]+", "\n".join(each.condition for each in FILTERS)))
    for page in ("wireshark.md", "reference/wireshark-analysis.md"):
        used |= set(
            re.findall(r"(?<![-/])chitchat\.(?!so\b|lua\b)[a-z0-9_.]+", (ROOT / "docs" / page).read_text("utf-8"))
        )
    assert len(used) > 10
    assert used <= names


def undocumented(source: str) -> Iterator[str]:
    """The public constants of a module behind which no string says what they are.

    Declarations of commands are none, and a type variable of one letter is like a local name.
    """
    body = ast.parse(source).body
    for node, following in zip(body, [*body[1:], None], strict=True):
        if isinstance(node, ast.Assign):
            target = node.targets[0]
        elif isinstance(node, ast.AnnAssign):
            target = node.target
        else:
            continue
        if not isinstance(target, ast.Name) or not re.fullmatch(r"[A-Z][A-Z0-9_]+", target.id):
            continue
        explained = isinstance(following, ast.Expr) and isinstance(following.value, ast.Constant)
        if not explained and not (target.id in ("COMMAND", "GROUP") and _calls(node, "Command", "Group")):
            yield target.id


def _calls(node: ast.Assign | ast.AnnAssign, *names: str) -> bool:
    return isinstance(node.value, ast.Call) and isinstance(node.value.func, ast.Name) and node.value.func.id in names


@pytest.mark.parametrize("package", PACKAGES)
def test_public_constants_have_docstrings(package: str) -> None:
    modules = (ROOT / "scapy_chitchat" / package).rglob("*.py")
    assert not {f"{path.name}: {name}" for path in modules for name in undocumented(path.read_text("utf-8"))}


def test_contributing_page_lists_every_package() -> None:
    table = (
        (ROOT / "docs" / "contributing.md")
        .read_text("utf-8")
        .partition("| package | contents |")[2]
        .partition("\n\n")[0]
    )
    assert sorted(re.findall(r"^\| `(\w+)` \|", table, re.MULTILINE)) == PACKAGES


def test_readme_is_short_and_links_to_every_page() -> None:
    readme = (ROOT / "README.md").read_text("utf-8")
    assert len(readme.splitlines()) < 140
    named = {ROOT / name for name in re.findall(r"\((docs/[\w/-]+\.md)[)#]", readme)}
    assert named == {*PAGES[1:], *REFERENCE}


def test_docstring_check_detects_an_undocumented_constant() -> None:
    assert list(undocumented('AA = 1\n"""Bytes."""\nBB = 2\n_CC = 3\nDD: int = 4\n')) == ["BB", "DD"]
