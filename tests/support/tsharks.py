# SPDX-License-Identifier: GPL-2.0-or-later
"""Running tsharks on a dissector, and what they and Scapy show of a message, as leaves: (filter name, bytes).

Which tsharks are tested: the one on PATH; the long tests also take one in each folder that get_tshark.sh made. The
environment variable CHITCHAT_TSHARK_FOLDERS names these folders, with colons between them. They take root, for chroot;
tests run there as an ordinary user.

The dissector is the file in Lua or, in the long tests, the plugin built from C. Wireshark loads that for ordinary users
alone: so root runs tshark as one.
"""

from __future__ import annotations

import atexit
import hashlib
import itertools
import json
import os
import re
import shutil
import stat
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from scapy.fields import ConditionalField
from scapy.packet import NoPayload, Packet, Raw

from scapy_chitchat.wire.conditions import ABSENT
from scapy_chitchat.wire.fields import AddressField, NoteField
from scapy_chitchat.wire.lists import BlocksField, ItemsField
from scapy_chitchat.wire.packet import Malformed
from scapy_chitchat.wireshark import dissector
from scapy_chitchat.wireshark.c import plugin
from scapy_chitchat.wireshark.install import PLUGIN_NAME
from scapy_chitchat.wireshark.model.names import snake_case
from tests.support import ROOT
from tests.support.captures import REPRESENTATIVE_CAPTURES, capture_id, capture_paths, is_quick_capture
from tests.support.programs import program_skip_reason
from tests.support.systems import IS_ROOT

LUA_DISSECTOR = ROOT / "lua" / "chitchat.lua"
NOBODY_UID = 65534
DISSECT_ALL_DATAGRAMS = ("-o", "chitchat.ports:7280")
"""Options by which tshark takes for messages all datagrams that ``write_datagrams`` writes: whoever names a port means
whatever comes there, and on the usual ports the magic number decides."""

GUARDS = ("-fsanitize=address,undefined", "-fno-sanitize-recover=undefined", "-g")
"""How a compiler is told to end a program at the first byte that is read out of place."""

Leaf = tuple[str, bytes]


# --- tsharks ---


def temporary(root: Path) -> Path:
    """The folder for temporary files of the system at ``root``: TMPDIR for this one, unless others cannot enter it."""
    own = Path(tempfile.gettempdir()).resolve()
    is_open = all(folder.stat().st_mode & stat.S_IXOTH for folder in (own, *own.parents))
    return own if own.is_relative_to(root) and is_open else root / "tmp"


@cache
def world_readable_folder(root: Path) -> Path:
    """A folder below ``root`` that any user can read, for as long as this process lives."""
    folder = Path(tempfile.mkdtemp(prefix="chitchat-tests-", dir=temporary(root)))
    folder.chmod(0o755)
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


@dataclass(frozen=True)
class Tshark:
    """A tshark, of this machine or in a folder with a system of its own, with the dissector in Lua or the one in C."""

    folder: Path | None = None
    in_c: bool = False
    has_sanitizers: bool = False
    """Whether the plugin is built with the compiler's checks of memory and of undefined behaviour."""

    def __str__(self) -> str:
        name = "tshark" if self.folder is None else self.folder.name
        return f"{name}-{'.'.join(map(str, self.version()))}{'-in_C' if self.in_c else ''}"

    @property
    def root(self) -> Path:
        """The folder of its system."""
        return self.folder or Path("/")

    def _is_apart(self) -> bool:
        """Whether it runs as another user, who cannot read everything."""
        return self.folder is not None or (self.in_c and IS_ROOT)

    def command(self) -> list[str]:
        """How to call it."""
        # a home without settings and plugins of whoever runs the tests
        home = self.home() if self.in_c else world_readable_folder(self.root)
        variables = ["-u", "XDG_CONFIG_HOME", f"HOME=/{home.relative_to(self.root)}"]
        if self.has_sanitizers:
            find = [*self.command_prefix(), "cc", "-print-file-name=libasan.so"]
            library = subprocess.run(find, capture_output=True, text=True, check=True).stdout.strip()
            # each piece of memory by itself, or nobody would notice when one runs into the next
            variables += [
                f"LD_PRELOAD={library}",
                "ASAN_OPTIONS=detect_leaks=0",
                "WIRESHARK_DEBUG_WMEM_OVERRIDE=simple",
            ]
        if self._is_apart():
            return ["chroot", f"--userspec={NOBODY_UID}:{NOBODY_UID}", str(self.root), "env", *variables, "tshark"]
        return ["env", *variables, "tshark"]

    @cache  # noqa: B019  (there is a handful of them)
    def version(self) -> tuple[int, ...]:
        """Its version."""
        command = ["tshark"] if self.folder is None else ["chroot", str(self.folder), "tshark"]
        said = subprocess.run([*command, "--version"], capture_output=True, text=True, check=True).stdout
        found = re.search(r"\d+\.\d+\.\d+", said)
        assert found, said
        return tuple(map(int, found[0].split(".")))

    def command_prefix(self) -> list[str]:
        """What stands before a command of its system."""
        return [] if self.folder is None else ["chroot", str(self.folder)]

    def is_lenient(self) -> bool:
        """Whether it takes some broken blocks that a node refuses, as libzstd before 1.5.7 does."""
        command = [*self.command_prefix(), "pkg-config", "--atleast-version=1.5.7", "libzstd"]
        return self.in_c and subprocess.run(command).returncode != 0

    @cache  # noqa: B019
    def home(self) -> Path:
        """The home of a user who has the plugin; it stays for the next run."""
        text = dissector.c()
        flags = ["-Werror", *(GUARDS if self.has_sanitizers else ())]
        name = hashlib.sha256("".join([text, *plugin.FLAGS, *flags]).encode()).hexdigest()[:16]
        home = temporary(self.root) / f"chitchat-plugin-{name}"
        plugins = home / ".local/lib/wireshark/plugins" / plugin.built_for(self.command_prefix()) / "epan"
        if not (plugins / PLUGIN_NAME).exists():
            plugins.mkdir(parents=True, exist_ok=True)
            folder = world_readable_folder(self.root)
            source, built = folder / "chitchat.c", folder / PLUGIN_NAME
            source.write_text(text)
            inside = [Path("/") / path.relative_to(self.root) for path in (source, built)]
            plugin.build(inside[0], inside[1], flags=flags, command_prefix=self.command_prefix())
            built.replace(plugins / PLUGIN_NAME)
        return home

    def path_of(self, file: Path) -> str:
        """Where it sees a file; one that it could not read is copied to where it can."""
        if not self._is_apart():
            return str(file)
        copy = world_readable_folder(self.root) / f"{abs(hash(str(file.resolve())))}-{file.name}"
        if not copy.exists() or copy.stat().st_mtime < file.stat().st_mtime:
            shutil.copy(file, copy)
            copy.chmod(0o644)
        return f"/{copy.relative_to(self.root)}"

    def dissector(self, script: Path = LUA_DISSECTOR) -> list[str]:
        """The options that load a dissector in Lua; none for the one in C, which is in its place."""
        return [] if self.in_c else ["-X", f"lua_script:{self.path_of(script)}"]

    def run(self, capture: Path, *options: str, script: Path = LUA_DISSECTOR) -> str:
        """What it prints of a capture. Fails on whatever a script got wrong: the exit status would not tell."""
        return self._call(*self.dissector(script), "-r", self.path_of(capture), *options)

    def glossary(self, kind: str, script: Path = LUA_DISSECTOR) -> list[list[str]]:
        """What it says with ``-G kind`` about the protocol: the columns of each line."""
        lines = self._call("-G", kind, *self.dissector(script)).splitlines()
        return [line.split("\t") for line in lines if "\tchitchat." in line]

    def _call(self, *arguments: str) -> str:
        ran = subprocess.run([*self.command(), *arguments], capture_output=True)
        errors = "\n".join(
            line for line in ran.stderr.decode("utf-8", "replace").splitlines() if "could be danger" not in line
        )
        assert not errors.strip(), errors
        assert ran.returncode == 0, f"exit status {ran.returncode}"
        return ran.stdout.decode("utf-8", "replace")


def all_tsharks() -> list[Any]:
    """Every tshark there is to test, as parameters of tests; a sentence where there is none."""
    found = [] if program_skip_reason("tshark") else [Tshark()]
    for name in filter(None, os.environ.get("CHITCHAT_TSHARK_FOLDERS", "").split(":")):
        folder = Path(name)
        if IS_ROOT and (folder / "usr/bin/tshark").exists():
            found.append(Tshark(folder))
    if not found:
        return [pytest.param(None, marks=pytest.mark.skip(reason=program_skip_reason("tshark")))]
    return [pytest.param(each, id=str(each), marks=[pytest.mark.long] if each.folder else []) for each in found]


def all_compiled() -> list[Any]:
    """Every tshark with the dissector in C; a sentence where that cannot be built."""
    found = []
    for each in all_tsharks():
        tshark = each.values[0] and Tshark(each.values[0].folder, in_c=True)
        reason = "" if tshark else program_skip_reason("tshark")
        try:
            plugin.built_for(tshark.command_prefix() if tshark else ())
        except plugin.CannotBuildError as error:
            reason = str(error)
        marks = [pytest.mark.skip(reason=reason)] if reason else []
        found.append(pytest.param(tshark, id=str(tshark), marks=[pytest.mark.long, *marks]))
    return found


every_tshark = pytest.mark.parametrize("tshark", all_tsharks())

last_tshark = pytest.mark.parametrize("tshark", all_tsharks()[-1:])
"""For what takes long: versions of Wireshark differ in little."""

every_c_dissector = pytest.mark.parametrize("tshark", all_compiled())

DISSECTORS = [*all_tsharks(), *all_compiled()]
"""That in Lua and that in C, in every tshark."""

every_dissector = pytest.mark.parametrize("tshark", DISSECTORS)

both_dissectors = pytest.mark.parametrize("tshark", [*all_tsharks()[-1:], *all_compiled()[-1:]])
"""In the last tshark alone."""


def dissectors_with_captures() -> list[Any]:
    """Both dissectors with every capture in one tshark, the last; with few in the others, which differ in little."""
    last = all_tsharks()[-1].values[0]
    found = []
    for capture, each in itertools.product(capture_paths(), DISSECTORS):
        tshark = each.values[0]
        if capture.name.partition(".")[0] in REPRESENTATIVE_CAPTURES or (tshark and tshark.folder == last.folder):
            marks = [*each.marks, *([] if is_quick_capture(capture) else [pytest.mark.long])]
            found.append(pytest.param(tshark, capture, id=f"{capture_id(capture)}-{each.id}", marks=marks))
    return found


every_dissector_with_captures = pytest.mark.parametrize(("tshark", "capture"), dissectors_with_captures())

every_chroot_tshark = pytest.mark.parametrize(
    "tshark", [each for each in all_tsharks() if each.values[0] and each.values[0].folder]
)
"""Those that have a system of their own, whose plugin folders the tests may touch."""


# --- what tshark shows ---


def protocol_trees(output: str, protocol: str = "chitchat") -> Iterator[tuple[int, list[Any]]]:
    """Of `-T json -x`: frame number and the protocol's tree, as pairs in order (names repeat, so no dict would do)."""
    for packet in json.loads(output, object_pairs_hook=list):
        layers = dict(dict(packet)["_source"])["layers"]
        number = int(_find(dict(layers)["frame"], "frame.number"))
        for name, tree in layers:
            if name == protocol:
                yield number, tree


def _find(pairs: list[Any], name: str) -> Any:
    return next(value for key, value in pairs if key == name)


def _is_branch(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(pair, (list, tuple)) and len(pair) == 2 for pair in value)


def tshark_leaves(tree: list[Any]) -> Iterator[Leaf]:
    """The leaves of a protocol's tree, in order, without what Wireshark made up (generated fields, experts)."""
    raw: dict[str, bytes] = {}
    for name, value in tree:
        if name.endswith("_raw"):
            hexadecimal, kind = value[0], value[4]
            raw = {name[: -len("_raw")]: bytes.fromhex(hexadecimal)} if kind else {}
        elif name.startswith("_ws."):
            continue
        elif isinstance(value, list) and value and _is_branch(value):
            yield from tshark_leaves(value)
        elif ".response_" not in name and ".finding." not in name:
            if raw.get(name):
                yield name, raw[name]
            raw = {}


# --- what Scapy shows ---


def scapy_leaves(packet: Packet, prefix: str = "chitchat", between: str = "") -> Iterator[Leaf]:
    """The fields of a dissected message as leaves, in wire order; those of no bytes left out."""
    layer: Packet = packet
    while not isinstance(layer, NoPayload):
        if isinstance(layer, Malformed):
            yield from _leaf(f"{prefix}.malformed.load", layer.load)
        elif isinstance(layer, Raw):
            yield from _leaf(f"{prefix}.trailing_data", layer.load)
        else:
            yield from _layer_leaves(layer, f"{prefix}.{between}")
        layer = layer.payload


def _layer_leaves(layer: Packet, start: str) -> Iterator[Leaf]:
    for field in layer.fields_desc:
        if isinstance(field, ConditionalField) and not field.cond(layer):
            continue
        value = layer.getfieldval(field.name)
        bare = field.fld if isinstance(field, ConditionalField) else field
        if value is ABSENT or value is None or isinstance(bare, NoteField):
            continue
        if isinstance(bare, (BlocksField, ItemsField)):
            for item in value:
                yield from scapy_leaves(item, start.partition(".")[0], f"{snake_case(type(item).__name__)}.")
        else:
            data = bare.addfield(layer, b"", value)
            suffix = "v6" if isinstance(bare, AddressField) and len(data) == 16 else ""
            yield from _leaf(start + bare.name + suffix, data)


def _leaf(name: str, data: bytes) -> Iterator[Leaf]:
    if data:
        yield name, data


def first_difference(left: Sequence[Leaf], right: Sequence[Leaf]) -> str:
    """Where two lists of leaves part; nothing where they do not."""
    for index, (one, other) in enumerate(itertools.zip_longest(left, right)):
        if one != other:
            return f"leaf {index}: {one} is not {other}"
    return ""
