# SPDX-License-Identifier: GPL-2.0-or-later
"""The pytest plugin of scapy-chitchat, with the fixture ``chitchat_node``.

Every pytest run loads this module. It is outside the package, because importing the package binds the layers to Scapy,
which only a test that uses the fixture should cause. Scapy imports it too, where pytest may be missing.
"""

import os
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

lazy import pytest

NAME = "chitchat_node"
"""The name of the fixture, the marker and the ini option."""

_OPTIONS = ("--chitchat-node", "--chitchat-findings", "--chitchat-start-timeout", "--chitchat-check")


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Add the options that start the node and name the folder for findings."""
    group = parser.getgroup("chitchat", "testing chitchat nodes")
    command_help = "Command that starts the node for the chitchat_node fixture. Write {listen} where its address goes."
    group.addoption("--chitchat-node", metavar="COMMAND", help=command_help)
    group.addoption("--chitchat-findings", metavar="FOLDER", default="findings", help="Where to save findings.")
    group.addoption(
        "--chitchat-start-timeout",
        metavar="SECONDS",
        type=float,
        default=20.0,
        help="How long to wait for the node to start.",
    )
    check_help = "Health check command. It must exit with 0 if the application at {listen} is ready and working."
    group.addoption("--chitchat-check", metavar="COMMAND", help=check_help)
    parser.addini(NAME, command_help)
    parser.addini("chitchat_check", check_help)
    pluginmanager.register(_restart_plugin(), "chitchat-restart")


def pytest_configure(config: pytest.Config) -> None:
    """Register the fixture, and the marker of the same name, which has the command that starts a test's node."""
    config.addinivalue_line(
        "markers", f"{NAME}(command, check=None): the commands that start and check the fixture's node"
    )

    class Fixtures:
        @pytest.fixture
        def chitchat_node(self, request: pytest.FixtureRequest) -> Iterator[object]:
            """Start a fresh node for each test, using the command from the marker, --chitchat-node or the ini file."""
            yield from _running_node(request)

    config.pluginmanager.register(Fixtures(), "chitchat-fixtures")


def scapy_ext(ext: object) -> None:
    """Do nothing. Scapy loads an extension only if each of its top-level modules has this function."""


def _restart_plugin() -> object:
    """Return a plugin that makes ``--chitchat-findings FOLDER`` work like ``--chitchat-findings=FOLDER``.

    pytest looks for its ini file before it loads any plugin. It doesn't know our options at that point, so it mistakes
    a value that is an existing path for a test path, and searches from there. No hook runs early enough to prevent
    that, so we start pytest again with the "=" added.
    """

    class Restart:
        is_needed = False

        @pytest.hookimpl(hookwrapper=True, tryfirst=True)
        def pytest_load_initial_conftests(
            self, early_config: pytest.Config, parser: pytest.Parser, args: list[str]
        ) -> Iterator[None]:
            """Keep the abandoned first start from loading conftest.py files, capturing output or measuring coverage."""
            sources = (early_config.invocation_params.args, _environment_arguments())
            self.is_needed = any(len(_with_paths_attached(given)) < len(given) for given in sources)
            if self.is_needed:
                args.clear()
                early_config.known_args_namespace = parser.parse_known_args(["--noconftest", "--capture=no"])
            yield

        @pytest.hookimpl(tryfirst=True)
        def pytest_cmdline_main(self, config: pytest.Config) -> int | None:
            if not self.is_needed:
                return None
            invocation = config.invocation_params
            with pytest.MonkeyPatch.context() as patch:
                if addopts := _environment_arguments():
                    patch.setenv("PYTEST_ADDOPTS", shlex.join(_with_paths_attached(addopts)))
                return pytest.main(_with_paths_attached(invocation.args), invocation.plugins)

    return Restart()


def _environment_arguments() -> list[str]:
    return shlex.split(os.environ.get("PYTEST_ADDOPTS", ""))


def _with_paths_attached(arguments: Sequence[str]) -> list[str]:
    """Return the arguments with each existing path that follows one of our options attached to it with "="."""
    attached: list[str] = []
    for argument in map(str, arguments):
        previous = attached[-1] if attached else ""
        if previous in _OPTIONS and os.path.exists(argument):  # Path.exists() fails on a long command
            attached[-1] += f"={argument}"
        else:
            attached.append(argument)
    return attached


def _running_node(request: pytest.FixtureRequest) -> Iterator[object]:
    # These can't be lazy imports, because pytest looks at every name in a plugin, which would resolve them.
    from scapy_chitchat.fuzz.process import TargetDownError
    from scapy_chitchat.testing.node import NodeUnderTest

    marker = request.node.get_closest_marker(NAME)
    config = request.config
    command = next(iter(marker.args), marker.kwargs.get("command")) if marker else None
    command = command or config.getoption("--chitchat-node") or config.getini(NAME)
    if not command:
        pytest.fail("no node to test: specify its start command with --chitchat-node or in the ini file", pytrace=False)
    try:
        findings, seconds = Path(config.getoption("--chitchat-findings")), config.getoption("--chitchat-start-timeout")
        check = marker.kwargs.get("check") if marker else None
        check = check or config.getoption("--chitchat-check") or config.getini("chitchat_check")
        node = NodeUnderTest(command, findings=findings, start_timeout=seconds, check=check)
    except (TargetDownError, TypeError, ValueError) as error:
        message = str(error).replace("--start-timeout", "--chitchat-start-timeout")
        raise pytest.fail.Exception(message, pytrace=False) from None
    with node:
        yield node
