# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads captures with sharkd, Wireshark's daemon, which is several times quicker than starting tshark for each one.

One sharkd opens capture after capture, as the Wireshark GUI does, and shows each of them as it looks after two passes.
Use tshark for anything else, such as a single pass or a display filter.
"""

import json
import subprocess
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

import pytest

from tests.support.tsharks import Tshark

INFO_COLUMN = -1
"""Info is the last of Wireshark's default columns, whose number depends on the version."""


class Sharkd:
    """The sharkd that comes with a tshark, running the same dissector. Tests get one from the ``sharkd`` fixture."""

    def __init__(self, tshark: Tshark) -> None:
        self._tshark = replace(tshark, installs_lua=not tshark.in_c)
        self._process: subprocess.Popen[bytes] | None = None
        self._stderr = TemporaryFile()  # noqa: SIM115
        self._loaded = b""

    def columns(self, capture: Path, *fields: str) -> list[tuple[str, ...]]:
        """Return a row for each frame, as the packet list would show these fields in custom columns."""
        columns = {f"column{index}": f"{field}:0" for index, field in enumerate(fields)}
        self._load(capture)
        return [tuple(frame["c"]) for frame in self._request("frames", **columns)]

    def column(self, capture: Path, field: str) -> list[str]:
        """Return the value of a single field in each frame."""
        return [value for (value,) in self.columns(capture, field)]

    def info(self, capture: Path) -> list[str]:
        """Return each frame's Info column."""
        self._load(capture)
        return [frame["c"][INFO_COLUMN] for frame in self._request("frames")]

    def details(self, capture: Path, frame: int = 1) -> list[str]:
        """Return the lines under Chitchat in a frame's packet details, without their indentation."""
        self._load(capture)
        tree = self._request("frame", frame=frame, proto=True)["tree"]
        (chitchat,) = (protocol for protocol in tree if protocol.get("f") == "chitchat")
        return _labels(chitchat)

    def set_preference(self, name: str, value: str) -> None:
        """Change a preference for the rest of this session. Don't do this to the shared ``sharkd`` fixture."""
        self._start()
        self._request("setconf", name=name, value=value)
        self._loaded = b""

    def close(self) -> None:
        if self._process:
            with self._process:
                self._process.terminate()
        self._stderr.close()

    def _start(self) -> None:
        if self._process is None or self._process.poll() is not None:  # so that a crash only fails one test
            command = [*self._tshark.quick_command("sharkd"), "-"]
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._stderr
            )
            self._loaded = b""

    def _load(self, capture: Path) -> None:
        self._start()
        content = capture.read_bytes()
        if content != self._loaded:
            assert self._request("load", file=self._tshark.path_of(capture)) == {"status": "OK"}
            self._loaded = content

    def _request(self, method: str, **params: object) -> Any:
        assert self._process
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        self._process.stdin.write(json.dumps(request).encode() + b"\n")
        self._process.stdin.flush()
        line = next(filter(bytes.strip, self._process.stdout), None)
        if line is None:
            self._process.wait()
            self._stderr.seek(0)
            pytest.fail(f"sharkd exited with {self._process.returncode}: {self._stderr.read()[-2000:]!r}")
        response = json.loads(line)
        assert "result" in response, response
        return response["result"]


def _labels(node: dict[str, Any]) -> list[str]:
    return [label for child in node.get("n", ()) for label in (child["l"], *_labels(child))]
