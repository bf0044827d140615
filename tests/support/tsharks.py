# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs tshark with the Lua or C dissector, and turns its output and Scapy's layers into lists that can be compared.

The quick tests use the tshark on PATH with the Lua dissector. The long tests add the C plugin, and the tshark in each
folder that tests/wireshark/get_tshark.sh has set up. List those folders in CHITCHAT_TSHARK_FOLDERS, separated by
colons. Using them needs root, because they are entered with chroot.

Both dissectors are built from the current source, so you don't have to regenerate anything before you test a change.
Wireshark ignores the personal plugins and some environment variables of root, so root runs it as the user "nobody".
"""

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
from functools import cache, lru_cache
from pathlib import Path
from typing import Any

import pytest
from scapy.fields import ConditionalField
from scapy.packet import NoPayload, Packet, Raw

from scapy_chitchat.wire.conditions import ABSENT
from scapy_chitchat.wire.fields import AddressField, NoteField
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.lists.items_field import ItemsField
from scapy_chitchat.wire.packet.wire_packet import Malformed
from scapy_chitchat.wireshark import dissector
from scapy_chitchat.wireshark.c import plugin
from scapy_chitchat.wireshark.install import FILE_NAME, PLUGIN_NAME
from scapy_chitchat.wireshark.model.names import snake_case
from tests.support import ROOT
from tests.support.captures import REPRESENTATIVE_CAPTURES, capture_id, capture_paths, is_quick_capture
from tests.support.programs import program_skip_reason
from tests.support.systems import IS_ROOT

LUA_DISSECTOR = ROOT / "lua" / "chitchat.lua"
"""The committed dissector, which may be out of date. Tests should use ``current_lua_dissector()``."""

PERSONAL_PLUGINS = ".local/lib/wireshark/plugins"
"""The plugin folder in a user's home."""

NOBODY_UID = 65534

DISSECT_ALL_DATAGRAMS = ("-o", "chitchat.ports:7280")
"""Options that make tshark dissect everything that ``write_datagrams`` writes, even without a valid magic number."""

UNUSED_DATA = {"manuf", "enterprises.tsv", "services", "wka", "diameter", "dtds", "tpncp", "wimaxasncp"}
"""Wireshark's lists of vendors and ports, and its dictionaries for protocols that no test uses."""

GUARDS = ("-fsanitize=address,undefined", "-fno-sanitize-recover=undefined", "-g")
"""Compiler options that abort the program on an invalid memory access or on undefined behaviour."""

Leaf = tuple[str, bytes]
"""The filter name and the bytes of a field that has no fields inside it."""


# --- files that every tshark can read ---


def temporary(root: Path) -> Path:
    """Return the temporary folder of the system at ``root``. TMPDIR is only used if other users can enter it."""
    tmpdir = Path(tempfile.gettempdir()).resolve()
    is_open = all(folder.stat().st_mode & stat.S_IXOTH for folder in (tmpdir, *tmpdir.parents))
    return tmpdir if tmpdir.is_relative_to(root) and is_open else root / "tmp"


@cache
def world_readable_folder(root: Path) -> Path:
    """Return a folder below ``root`` that any user can read. It's removed when this process exits."""
    folder = Path(tempfile.mkdtemp(prefix="chitchat-tests-", dir=temporary(root)))
    folder.chmod(0o755)
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


@cache
def current_lua_dissector() -> Path:
    """Generate the Lua dissector from the current source, once per session, and return its path."""
    path = world_readable_folder(Path(Path(tempfile.gettempdir()).anchor)) / FILE_NAME
    path.write_text(dissector.lua(), "utf-8", newline="\n")
    return path


def _checksum(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:16]


# --- running tshark ---


@dataclass(frozen=True)
class Tshark:
    """A version of tshark, together with one of the two dissectors."""

    folder: Path | None = None
    """The chroot that it's installed in, or None for the tshark on PATH."""
    in_c: bool = False
    has_sanitizers: bool = False
    """Whether the C plugin is built with ``GUARDS``."""
    installs_lua: bool = False
    """Whether the Lua dissector is loaded from the plugin folder. Programs other than tshark have no ``-X`` option."""

    def __str__(self) -> str:
        name = "tshark" if self.folder is None else self.folder.name
        return f"{name}-{'.'.join(map(str, self.version()))}{'-in_C' if self.in_c else ''}"

    @property
    def root(self) -> Path:
        """The root folder of the system that it runs on."""
        return self.folder or Path("/")

    def version(self) -> tuple[int, ...]:
        return _version(*self.command_prefix())

    def command_prefix(self) -> list[str]:
        """Return what to put before a command to run it on this tshark's system."""
        return [] if self.folder is None else ["chroot", str(self.folder)]

    def command(self, program: str = "tshark", **variables: str) -> list[str]:
        """Return the command that starts tshark, or another Wireshark program, with these environment variables."""
        # The developer's own settings and plugins must not affect the tests.
        home = self.home() if self._uses_plugin_folder() else world_readable_folder(self.root)
        variables["HOME"] = self.inside(home)
        if self.has_sanitizers:
            find_asan = [*self.command_prefix(), "cc", "-print-file-name=libasan.so"]
            variables["LD_PRELOAD"] = subprocess.check_output(find_asan, text=True).strip()
            variables["ASAN_OPTIONS"] = "detect_leaks=0"
            # Wireshark's own allocator packs objects together, which would hide overflows from the sanitizer.
            variables["WIRESHARK_DEBUG_WMEM_OVERRIDE"] = "simple"
        command = ["env", "-u", "XDG_CONFIG_HOME", *(f"{name}={value}" for name, value in variables.items()), program]
        if self._runs_as_nobody():
            return ["chroot", f"--userspec={NOBODY_UID}:{NOBODY_UID}", str(self.root), *command]
        return command

    def quick_command(self, program: str = "tshark") -> list[str]:
        """Like ``command``, but without UNUSED_DATA, which is over a third of Wireshark 4.0's start-up time."""
        data_folder = self.data_folder()
        if not (data_folder / "manuf").exists():  # newer versions have the largest lists built in
            return self.command(program)
        trimmed = world_readable_folder(self.root) / "data"
        if not trimmed.exists():
            trimmed.mkdir()
            for path in data_folder.iterdir():
                if path.name not in UNUSED_DATA:
                    (trimmed / path.name).symlink_to(self.inside(path))
        return self.command(program, WIRESHARK_DATA_DIR=self.inside(trimmed))

    @cache  # noqa: B019
    def data_folder(self) -> Path:
        """Return the folder with the files that come with Wireshark, such as its coloring rules."""
        command = [*self.command_prefix(), "tshark", "-G", "folders"]
        folders = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        match = re.search(r"^Global configuration:\s*(.*)", folders, re.MULTILINE)
        assert match, folders
        return self.root / match[1].removeprefix("/")

    def program(self) -> str:
        """Return the full path of the tshark program on its own system."""
        path = "/usr/bin/tshark" if self.folder else shutil.which("tshark")
        assert path
        return path

    def inside(self, path: Path) -> str:
        """Return a path below ``root`` as this tshark sees it."""
        return str(path) if self.folder is None else f"/{path.relative_to(self.folder)}"

    def path_of(self, file: Path) -> str:
        """Return a path at which this tshark can read a file, which may mean copying it."""
        if not self._runs_as_nobody():
            return str(file)
        content = file.read_bytes()
        copy = world_readable_folder(self.root) / f"{_checksum(content)}-{file.name}"
        if not copy.exists():
            copy.write_bytes(content)
            copy.chmod(0o644)
        return self.inside(copy)

    def is_lenient(self) -> bool:
        """Return whether it accepts some corrupt blocks that a node rejects, as libzstd did before 1.5.7."""
        if self.in_c:
            command = [*self.command_prefix(), "pkg-config", "--atleast-version=1.5.7", "libzstd"]
            return subprocess.run(command).returncode != 0
        if self.version() < (4, 4):  # Lua has no access to Wireshark's own zstd
            return False
        # The version that it runs with comes after the one that it was compiled with.
        versions = re.findall(r"Zstandard (\d+)\.(\d+)\.(\d+)", _version_text(*self.command_prefix()))
        return bool(versions) and tuple(map(int, versions[-1])) < (1, 5, 7)

    @cache  # noqa: B019  (there are only a few instances)
    def home(self) -> Path:
        """Return a home folder that has the dissector in its plugin folder."""
        return self._home_with_c_plugin() if self.in_c else self._home_with_lua_plugin()

    def dissector(self, script: Path | None = None) -> list[str]:
        """Return the options that load a Lua script, by default the dissector. A plugin doesn't need any."""
        if self._uses_plugin_folder():
            return []
        return ["-X", f"lua_script:{self.path_of(script or current_lua_dissector())}"]

    def run(self, capture: Path, *options: str, script: Path | None = None) -> str:
        """Return what tshark prints for a capture. Fails if it prints an error, since Lua errors still exit with 0.

        Starting tshark is slow, so tests that ask for the same thing share one run. What counts is
        the content of the capture and the script, not their paths.
        """
        return self._cached_run(_FileByContent(capture), options, script and _FileByContent(script))

    @lru_cache(maxsize=32)  # noqa: B019
    def _cached_run(self, capture: _FileByContent, options: tuple[str, ...], script: _FileByContent | None) -> str:
        return self._call(*self.dissector(script and script.path), "-r", self.path_of(capture.path), *options)

    @cache  # noqa: B019
    def glossary(self, kind: str) -> list[list[str]]:
        """Return the columns of each line about chitchat in the output of ``tshark -G kind``."""
        lines = self._call("-G", kind, *self.dissector()).splitlines()
        return [line.split("\t") for line in lines if "\tchitchat." in line]

    def _call(self, *arguments: str) -> str:
        result = subprocess.run([*self.quick_command(), *arguments], capture_output=True)
        assert error_lines(result.stderr.decode("utf-8", "replace")) == []
        assert result.returncode == 0
        return result.stdout.decode("utf-8", "replace")

    def _uses_plugin_folder(self) -> bool:
        return self.in_c or self.installs_lua

    def _runs_as_nobody(self) -> bool:
        return self.folder is not None or can_run_tshark_as_nobody()

    def _home_with_lua_plugin(self) -> Path:
        home = world_readable_folder(self.root) / "home-with-lua"
        (home / PERSONAL_PLUGINS).mkdir(parents=True, exist_ok=True)
        shutil.copy(current_lua_dissector(), home / PERSONAL_PLUGINS)
        return home

    def _home_with_c_plugin(self) -> Path:
        """Compiling takes seconds, so this home is named after the source and kept for later sessions."""
        text = dissector.c()
        flags = ["-Werror", *(GUARDS if self.has_sanitizers else ())]
        home = temporary(self.root) / f"chitchat-plugin-{_checksum(''.join([text, *plugin.FLAGS, *flags]).encode())}"
        installed = home / PERSONAL_PLUGINS / plugin.built_for(self.command_prefix()) / "epan" / PLUGIN_NAME
        if not installed.exists():
            source = world_readable_folder(self.root) / "chitchat.c"
            built = source.with_name(PLUGIN_NAME)
            source.write_text(text, "utf-8")
            plugin.build(
                Path(self.inside(source)), Path(self.inside(built)), flags=flags, command_prefix=self.command_prefix()
            )
            installed.parent.mkdir(parents=True, exist_ok=True)
            built.replace(installed)  # in one step, because another session may be about to load it
        return home


class _FileByContent:
    """A cache key that is the same for all files with the same content."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._checksum = _checksum(path.read_bytes())

    def __hash__(self) -> int:
        return hash(self._checksum)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _FileByContent) and self._checksum == other._checksum


@cache
def can_run_tshark_as_nobody() -> bool:
    """Return whether we are root and can switch to that user. Some containers don't allow it."""
    command = ["chroot", f"--userspec={NOBODY_UID}:{NOBODY_UID}", "/", "sh", "-c", "command -v tshark"]
    return IS_ROOT and bool(shutil.which("chroot")) and subprocess.run(command, capture_output=True).returncode == 0


@cache
def _version_text(*command_prefix: str) -> str:
    return subprocess.run([*command_prefix, "tshark", "--version"], capture_output=True, text=True, check=True).stdout


def _version(*command_prefix: str) -> tuple[int, ...]:
    output = _version_text(*command_prefix)
    match = re.search(r"\d+\.\d+\.\d+", output)
    assert match, output
    return tuple(map(int, match[0].split(".")))


def error_lines(stderr: str) -> list[str]:
    """Return the lines of tshark's standard error, other than its warning about running as root."""
    return [line for line in stderr.splitlines() if line.strip() and "could be dangerous" not in line]


# --- marks that supply the ``tshark`` argument ---


def all_tsharks() -> list[Any]:
    """Return a test parameter for each tshark with the Lua dissector, or a single skipped one if there is no tshark."""
    skip_reason = program_skip_reason("tshark")
    tsharks = [] if skip_reason else [Tshark()]
    for name in filter(None, os.environ.get("CHITCHAT_TSHARK_FOLDERS", "").split(":")):
        if IS_ROOT and Path(name, "usr/bin/tshark").exists():
            tsharks.append(Tshark(Path(name)))
    if not tsharks:
        return [pytest.param(None, marks=pytest.mark.skip(reason=skip_reason))]
    return [
        pytest.param(tshark, id=str(tshark), marks=[pytest.mark.long] if tshark.folder else []) for tshark in tsharks
    ]


def all_compiled(*, mark_repeats: bool = True) -> list[Any]:
    """Return a test parameter for each tshark with the C plugin. It's skipped where the plugin can't be built.

    Every test of the plugin runs in the last tshark, so ``mark_repeats`` marks the others as ``second_plugin``.
    """
    parameters = []
    tsharks = all_tsharks()
    for parameter in tsharks:
        (with_lua,) = parameter.values
        tshark = with_lua and Tshark(with_lua.folder, in_c=True)
        skip_reason = c_plugin_skip_reason(tshark.command_prefix()) if tshark else program_skip_reason("tshark")
        marks = [pytest.mark.skip(reason=skip_reason)] if skip_reason else []
        if mark_repeats and parameter is not tsharks[-1]:
            marks.append(pytest.mark.second_plugin)
        parameters.append(pytest.param(tshark, id=str(tshark), marks=[pytest.mark.long, *marks]))
    return parameters


def c_plugin_skip_reason(command_prefix: Sequence[str] = ()) -> str:
    """Return why the C plugin can't be built, or an empty string if it can."""
    try:
        headers = plugin.built_for(command_prefix)
    except (plugin.CannotBuildError, OSError) as error:
        return str(error)
    if command_prefix:
        return ""
    if shutil.which("tshark") and headers != "{}.{}".format(*_version()):
        return f"the headers are those of Wireshark {headers}, so point PKG_CONFIG_PATH at those of your tshark"
    return program_skip_reason("cc")


_WITH_LUA, _WITH_C = all_tsharks(), all_compiled()

DISSECTORS = [*_WITH_LUA, *_WITH_C]

every_dissector = pytest.mark.parametrize("tshark", DISSECTORS)
"""Both dissectors, in every tshark."""

every_tshark = pytest.mark.parametrize("tshark", _WITH_LUA)
"""The Lua dissector, in every tshark."""

every_c_dissector = pytest.mark.parametrize("tshark", _WITH_C)
"""The C plugin, in every tshark."""

both_dissectors = pytest.mark.parametrize("tshark", [_WITH_LUA[0], _WITH_C[-1]])
"""Each dissector once, for checks that don't depend on the version: Lua in the first tshark, and C in the last."""

last_tshark = pytest.mark.parametrize("tshark", _WITH_LUA[-1:])
"""The Lua dissector in just one tshark, for slow tests."""

every_chroot_tshark = pytest.mark.parametrize(
    "tshark", [parameter for parameter in _WITH_LUA if parameter.values[0] and parameter.values[0].folder]
)
"""The Lua dissector in every tshark that has a system of its own, where tests may touch the global plugin folder."""


def dissectors_with_captures() -> list[Any]:
    """Pair both dissectors with every capture in the last tshark, and with the representative ones in the others."""
    (last,) = _WITH_LUA[-1].values
    parameters = []
    for capture, parameter in itertools.product(capture_paths(), DISSECTORS):
        (tshark,) = parameter.values
        is_representative = capture.name.partition(".")[0] in REPRESENTATIVE_CAPTURES
        if is_representative or (tshark and tshark.folder == last.folder):
            is_quick = is_representative and is_quick_capture(capture)
            marks = [*parameter.marks, *([] if is_quick else [pytest.mark.long])]
            parameters.append(pytest.param(tshark, capture, id=f"{capture_id(capture)}-{parameter.id}", marks=marks))
    return parameters


every_dissector_with_captures = pytest.mark.parametrize(("tshark", "capture"), dissectors_with_captures())


# --- the leaves that tshark shows ---


def protocol_trees(output: str, protocol: str = "chitchat") -> Iterator[tuple[int, list[Any]]]:
    """Yield each frame's number and protocol tree from the output of ``-T json``.

    Field names repeat within a tree, so it's a list of (name, value) pairs rather than a dict.
    """
    for packet in json.loads(output, object_pairs_hook=list):
        layers = dict(dict(packet)["_source"])["layers"]
        frame = dict(dict(layers)["frame"])
        for name, tree in layers:
            if name == protocol:
                yield int(frame["frame.number"]), tree


def _is_branch(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(pair, (list, tuple)) and len(pair) == 2 for pair in value)


def tshark_leaves(tree: list[Any]) -> Iterator[Leaf]:
    """Yield the leaves of a tree from ``-T json -x`` in order, without generated fields and expert items."""
    raw: dict[str, bytes] = {}  # a field's bytes come just before it, under NAME_raw
    for name, value in tree:
        if name.endswith("_raw"):
            hexadecimal, field_type = value[0], value[4]
            raw = {name.removesuffix("_raw"): bytes.fromhex(hexadecimal)} if field_type else {}
        elif name.startswith("_ws."):
            continue
        elif value and _is_branch(value):
            yield from tshark_leaves(value)
        elif ".response_" not in name and ".finding." not in name:
            if raw.get(name):
                yield name, raw[name]
            raw = {}


# --- the leaves that Scapy shows ---


def scapy_leaves(packet: Packet, prefix: str = "chitchat", between: str = "") -> Iterator[Leaf]:
    """Yield the non-empty fields of a dissected message in wire order, named ``prefix.`` + ``between`` + field."""
    layer: Packet = packet
    while not isinstance(layer, NoPayload):
        if isinstance(layer, Malformed):
            yield from _leaf(f"{prefix}.malformed.load", layer.load)
        elif isinstance(layer, Raw):
            yield from _leaf(f"{prefix}.trailing_data", layer.load)
        else:
            yield from _layer_leaves(layer, prefix, between)
        layer = layer.payload


def _layer_leaves(layer: Packet, prefix: str, between: str) -> Iterator[Leaf]:
    for declared in layer.fields_desc:
        if isinstance(declared, ConditionalField) and not declared.cond(layer):
            continue
        field = declared.fld if isinstance(declared, ConditionalField) else declared
        value = layer.getfieldval(field.name)
        if value is ABSENT or value is None or isinstance(field, NoteField):
            continue
        if isinstance(field, (BlocksField, ItemsField)):
            for item in value:
                yield from scapy_leaves(item, prefix, f"{snake_case(type(item).__name__)}.")
        else:
            data = field.addfield(layer, b"", value)
            suffix = "v6" if isinstance(field, AddressField) and len(data) == 16 else ""
            yield from _leaf(f"{prefix}.{between}{field.name}{suffix}", data)


def _leaf(name: str, data: bytes) -> Iterator[Leaf]:
    if data:
        yield name, data


def first_difference(left: Sequence[Leaf], right: Sequence[Leaf]) -> str:
    """Describe the first place where two lists of leaves differ, or return an empty string if they are equal."""
    for index, (left_leaf, right_leaf) in enumerate(itertools.zip_longest(left, right)):
        if left_leaf != right_leaf:
            return f"leaf {index}: {left_leaf} != {right_leaf}"
    return ""
