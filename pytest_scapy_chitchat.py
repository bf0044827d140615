# SPDX-License-Identifier: GPL-2.0-or-later
"""The pytest plugin of scapy-chitchat, with the fixture ``chitchat_node``.

Every pytest run loads this module. It is outside the package, because importing the package binds the layers to Scapy,
which only a test that uses the fixture should cause. Scapy imports it too, where pytest may be missing.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest

    from scapy_chitchat.testing.node import NodeUnderTest

NAME = "chitchat_node"
"""The name of the fixture, the marker and the ini option."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that start the node and name the folder for findings."""
    group = parser.getgroup("chitchat", "nodes of chitchat under test")
    command_help = "Command that starts the node of the fixture chitchat_node; {listen} stands for the node's address."
    group.addoption("--chitchat-node", metavar="COMMAND", help=command_help)
    group.addoption("--chitchat-findings", metavar="FOLDER", default="findings", help="Folder to write findings to.")
    group.addoption(
        "--chitchat-start-timeout", metavar="SECONDS", type=float, default=20.0, help="Time for the node to start."
    )
    check_help = "Command that exits with 0 if the application at {listen} is ready and works."
    group.addoption("--chitchat-check", metavar="COMMAND", help=check_help)
    parser.addini(NAME, command_help)
    parser.addini("chitchat_check", check_help)


def pytest_configure(config: pytest.Config) -> None:
    """Register the fixture, and the marker of the same name, which has the command that starts a test's node."""
    import pytest

    config.addinivalue_line(
        "markers", f"{NAME}(command, check=None): the commands that start and check the fixture's node"
    )

    class Fixtures:
        @pytest.fixture
        def chitchat_node(self, request: pytest.FixtureRequest) -> Iterator[NodeUnderTest]:
            """Start a fresh node for a test: by the command of the marker, of --chitchat-node, or of the ini file."""
            yield from _running_node(request)

    config.pluginmanager.register(Fixtures(), "chitchat-fixtures")


def scapy_ext(ext: object) -> None:
    """Do nothing. Scapy loads an extension only if each of its top-level modules has this function."""


def _running_node(request: pytest.FixtureRequest) -> Iterator[NodeUnderTest]:
    import pytest

    from scapy_chitchat.fuzz.process import TargetDownError
    from scapy_chitchat.testing.node import NodeUnderTest

    marker = request.node.get_closest_marker(NAME)
    config = request.config
    command = next(iter(marker.args), marker.kwargs.get("command")) if marker else None
    command = command or config.getoption("--chitchat-node") or config.getini(NAME)
    if not command:
        pytest.fail(
            "no node to test: give the command that starts it with --chitchat-node or in the ini file", pytrace=False
        )
    try:
        findings, seconds = Path(config.getoption("--chitchat-findings")), config.getoption("--chitchat-start-timeout")
        check = marker.kwargs.get("check") if marker else None
        check = check or config.getoption("--chitchat-check") or config.getini("chitchat_check")
        node = NodeUnderTest(command, findings=findings, start_timeout=seconds, check=check)
    except (TargetDownError, TypeError, ValueError) as error:
        pytest.fail(str(error).replace("--start-timeout", "--chitchat-start-timeout"), pytrace=False)
    with node:
        yield node
