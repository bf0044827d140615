# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests who can read the output of every command that writes, depending on who can read its input."""

import os
import shutil
import stat
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from scapy_chitchat.cli.commands.fuzz import corpus as corpus_command
from scapy_chitchat.fuzz.coverage.corpus import Corpus, write_case
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.workflows.campaign import Campaign
from scapy_chitchat.fuzz.workflows.minimization import Minimization
from scapy_chitchat.util.output_files import write_whole
from scapy_chitchat.util.privacy import Privacy, privacy_of
from tests.cli.outputs.output_options import OUTPUT_FILES, OUTPUT_FOLDERS
from tests.support.commands import run
from tests.support.fuzzing import CONTEXT, sample_finding
from tests.support.options import ALL_OPTIONS
from tests.support.packets import SYN
from tests.support.systems import needs_root, needs_unix

pytestmark = [needs_unix("file modes"), pytest.mark.usefixtures("usual_umask", "no_node_or_compiler")]

OTHER_ID = 12345
FUZZ_RUN = "--to {silent_node} --cluster-id c -c 1 --capture in.pcap"
LIVE = "-i lo --seconds 0.1 --user root --force"

MODES = {
    # What the command needs besides the output "out", and then the modes of a new, an empty and an existing output,
    # from a private input and from a public one. An existing file starts with 644, and a folder with 755.
    "read -w":                  ("in.pcap --force",                "600 640 640", "644 644 644"),
    "replay -w":                ("in.pcap --force",                "600 640 640", "644 644 644"),
    "anonymize -o":             ("in.pcap --force",                "644 644 644", "644 644 644"),
    "report -o":                ("in.pcap --force",                "600 640 640", "644 644 644"),
    "export -o":                ("in.pcap --force --jsonl",        "700 750 750", "755 755 755"),
    "sniff -w":                 (LIVE,                             "600 640 640", "600 640 640"),
    "diagnose -w":              (LIVE,                             "600 640 640", "600 640 640"),
    "watch -w":                 (LIVE,                             "600 640 640", "600 640 640"),
    "fuzz generate -w":         ("-c 5 --capture in.pcap --force", "600 640 640", "644 644 644"),
    "fuzz run --junit":         (f"{FUZZ_RUN} --force",            "600 640 640", "644 644 644"),
    "fuzz run --sarif":         (f"{FUZZ_RUN} --force",            "600 640 640", "644 644 644"),
    "wireshark generate -o":    ("--force",                        "644 644 644", "644 644 644"),
    "wireshark build -o":       ("--force",                        "644 644 644", "644 644 644"),
    "wireshark build --source": ("--force",                        "644 644 644", "644 644 644"),
    # These add to a folder that other runs share, so the modes are those of the captures that they write there.
    "fuzz run -o":              (FUZZ_RUN,                         "600 600 600", "644 644 644"),
    "fuzz run --corpus":        (f"{FUZZ_RUN} --coverage",         "600 600 600", "644 644 644"),
}  # fmt: skip

ADD_TO_FOLDER = ("fuzz run -o", "fuzz run --corpus")

UPDATERS = {
    "fuzz corpus FOLDER": "test_shortened_cases_are_as_private_as_the_corpus",
    "fuzz minimize FOLDER": "test_minimized_finding_is_as_private_as_its_case",
    "fuzz reproduce FOLDER": "it only changes two counts in an existing file",
    "wireshark install --folder": "it reads no capture",
    "wireshark uninstall --folder": "it only deletes",
}
"""The commands that change a folder instead of having an output, with their test or the reason for having none."""


@pytest.fixture
def usual_umask(monkeypatch):
    monkeypatch.delenv("SUDO_UID", raising=False)
    umask = os.umask(0o022)
    yield
    os.umask(umask)


@pytest.fixture
def write(run_in_folder, no_node_or_compiler, monkeypatch):
    """A function that runs a row of MODES, and returns the result of the command."""

    def start_campaign(campaign, target, plan, folder, status, captured, corpus, *more):
        """Save a finding and a new case, as a campaign would."""
        real_init(campaign, target, plan, folder, status, captured, corpus, *more)
        write_finding(sample_finding(), folder / "01-finding")
        corpus.add((SYN,), CONTEXT, "")

    real_init = Campaign.__init__
    monkeypatch.setattr(Campaign, "__init__", start_campaign)
    monkeypatch.setattr("scapy_chitchat.cli.commands.fuzz.run.CorpusOptions.explorer", lambda *_: None)

    def write(writer):
        for command, library in (("report", "plotly"), ("export", "pyarrow"), ("watch", "textual")):
            if writer.startswith(command):
                pytest.importorskip(library)
        if writer.startswith("watch"):
            monkeypatch.setattr("scapy_chitchat.cli.commands.watch._has_terminal", lambda: True)
            monkeypatch.setattr("scapy_chitchat.cli.commands.watch.set_deadline", lambda: None)
            monkeypatch.setattr("scapy_chitchat.watch.app.WatchApp.run", lambda app: app.watcher.start())
        command, option = writer.rsplit(" ", 1)
        return run_in_folder(command, option, "out", defaults=MODES[writer][0])

    return write


def mode_of(path):
    return f"{stat.S_IMODE(os.stat(path).st_mode):o}"


def prepare(writer, state):
    """Make "out" a new, an empty or an existing output."""
    out = Path("out")
    shutil.rmtree(out) if out.is_dir() else out.unlink(missing_ok=True)
    if state == "new":
        return
    if writer not in ("export -o", *ADD_TO_FOLDER):
        out.write_text("old" if state == "existing" else "")
        return
    out.mkdir()
    if state == "existing":
        (out / "messages").mkdir()


def test_every_command_that_writes_has_a_row():
    updaters = [option for option in ALL_OPTIONS if option.role == "updated"]
    writers = {*map(str, OUTPUT_FILES + OUTPUT_FOLDERS + updaters), "fuzz run --corpus"}
    assert writers == MODES.keys() | UPDATERS.keys(), "add the new output to MODES, and pass it privacy_of(its inputs)"


@pytest.mark.parametrize("is_private", [True, False], ids=["private", "public"])
@pytest.mark.parametrize("writer", MODES)
def test_mode_of_the_output(request, writer, is_private):
    arguments, from_private, from_public = MODES[writer]
    if arguments == LIVE:
        request.getfixturevalue("private_network")
    write = request.getfixturevalue("write")
    os.chmod("in.pcap", 0o600 if is_private else 0o644)
    modes = []
    for state in ("new", "empty", "existing"):
        prepare(writer, state)
        result = write(writer)
        assert "can read" not in result.stderr
        if writer in ADD_TO_FOLDER:
            assert mode_of("out") == "755", result.stderr
            modes += map(mode_of, Path("out").rglob("*.pcapng"))
        else:
            modes.append(mode_of("out"))
    assert " ".join(modes) == (from_private if is_private else from_public), result.stderr


PRIVATE_FILES = ["read -w", "replay -w", "report -o", "fuzz generate -w", "fuzz run --junit"]


@needs_root
@pytest.mark.parametrize("state", ["new", "existing"])
@pytest.mark.parametrize("writer", [*PRIVATE_FILES, "export -o", *ADD_TO_FOLDER])
def test_result_belongs_to_whoever_ran_sudo(write, monkeypatch, writer, state):
    os.chmod("in.pcap", 0o600)
    prepare(writer, state)
    monkeypatch.setenv("SUDO_UID", str(OTHER_ID))
    write(writer)
    results = Path("out").rglob("*.pcapng") if writer in ADD_TO_FOLDER else [Path("out"), *Path("out").rglob("*")]
    assert {path.stat().st_uid for path in results} == {OTHER_ID}


@needs_root
def test_sudo_protects_a_public_file_that_the_caller_can_write_but_does_not_own(monkeypatch):
    with TemporaryDirectory() as folder:  # the caller can't enter pytest's own folders
        os.chown(folder, OTHER_ID, OTHER_ID)
        capture, output = Path(folder, "in.pcap"), Path(folder, "out")
        capture.touch(0o600)
        output.touch()
        output.chmod(0o666)
        monkeypatch.setenv("SUDO_UID", str(OTHER_ID))
        write_whole(output, b"keys", privacy_of([capture]))
        assert (mode_of(output), output.read_bytes()) == ("660", b"keys")


@needs_root
def test_export_leaves_another_user_s_folder_open_and_makes_the_tables_private(write):
    os.chmod("in.pcap", 0o600)
    os.mkdir("out")
    os.chown("out", OTHER_ID, OTHER_ID)
    write("export -o")
    assert mode_of("out") == "755"
    assert {mode_of(path) for path in Path("out").rglob("*") if path.is_file()} == {"600"}


def test_new_private_folder_may_be_behind_a_link(tmp_path):
    (tmp_path / "real" / "inner").mkdir(parents=True)
    (tmp_path / "link").symlink_to("real/inner")
    Privacy(is_private=True).make_folder(tmp_path / "link" / ".." / "new")
    assert (tmp_path / "real" / "new").is_dir()


def test_new_private_folder_may_end_in_a_dot(tmp_path):
    Privacy(is_private=True).make_folder(os.path.join(tmp_path, "new", "."))
    assert (tmp_path / "new").is_dir()


@pytest.mark.parametrize("chmod", [Mock(side_effect=PermissionError), Mock()], ids=["refused", "ignored"])
@pytest.mark.parametrize("writer", [*PRIVATE_FILES, "export -o"])
def test_command_warns_and_carries_on_if_the_file_system_has_no_modes(write, monkeypatch, writer, chmod):
    os.chmod("in.pcap", 0o600)
    prepare(writer, "existing")
    monkeypatch.setattr(os, "chmod", chmod)
    result = write(writer)
    assert (result.returncode, result.stderr.count("other users can read out")) == (0, 1)


@pytest.mark.parametrize("writer", PRIVATE_FILES)
def test_target_of_a_dangling_link_is_private(write, writer):
    os.chmod("in.pcap", 0o600)
    os.symlink("target", "out")
    write(writer)
    assert mode_of("target") == "600"


@pytest.mark.parametrize("writer", ["read -w", "report -o", "export -o"])
def test_output_keeps_its_mode_if_the_input_is_unusable(write, writer):
    Path("in.pcap").write_text("not a capture at all, but long enough for one")
    os.chmod("in.pcap", 0o600)
    prepare(writer, "existing")
    before = mode_of("out")
    assert write(writer).returncode != 0
    assert mode_of("out") == before


@pytest.mark.parametrize(
    "how", ["--jobs=1", *(pytest.param(how, marks=pytest.mark.long) for how in ("--jobs=2", "url"))]
)
@pytest.mark.parametrize("sharing", ["other file", "writable", "link"])
def test_tables_are_private_if_their_folder_cannot_protect_them(run_in_folder, sharing, how):
    pytest.importorskip("distributed" if how == "url" else "pyarrow")
    os.chmod("in.pcap", 0o600)
    os.mkdir("out")
    if sharing == "other file":
        Path("out/index.html").touch()
    elif sharing == "writable":
        os.chmod("out", 0o1777)
    else:
        os.mkdir("elsewhere")
        os.symlink("../elsewhere", "out/messages")
    arguments = ["-o", Path("out").absolute().as_uri()] if how == "url" else ["-o", "out", how]
    assert run_in_folder("export", *arguments).returncode == 0
    assert {mode_of(path) for path in Path().rglob("*.jsonl")} == {"600"}
    assert mode_of("out") == {"other file": "755", "writable": "1777", "link": "750"}[sharing]


@pytest.mark.parametrize("mode", [0o600, 0o644], ids=oct)
def test_shortened_cases_are_as_private_as_the_corpus(tmp_path, udp_receiver, monkeypatch, mode):
    write_case(tmp_path, (SYN, SYN), "").chmod(mode)
    monkeypatch.setattr(corpus_command, "minimize_on", lambda *_: ([(SYN,)], []))
    assert run("fuzz", "corpus", tmp_path, "--to", udp_receiver.endpoint, "--spawn", "false").returncode == 0
    assert Corpus(tmp_path).cases == [(SYN,)]
    assert [mode_of(path) for path in tmp_path.glob("*.pcapng")] == [f"{mode:o}"]


def test_minimized_finding_is_as_private_as_its_case(tmp_path):
    finding = sample_finding(reproduced=1)
    write_finding(finding, tmp_path)
    (tmp_path / "case.pcapng").chmod(0o600)
    (tmp_path / "case.py").unlink()
    Minimization.save(SimpleNamespace(finding=finding, stored=finding))
    assert [mode_of(tmp_path / name) for name in ("case.pcapng", "case.py", "stderr.txt")] == ["600", "600", "640"]


@pytest.mark.parametrize("mode", [0o600, 0o644], ids=oct)
def test_frames_saved_in_watch_are_as_private_as_the_capture(run_in_folder, mode):
    host = pytest.importorskip("scapy_chitchat.watch.screens.host")
    watching = pytest.importorskip("tests.support.watching")
    os.chmod("in.pcap", mode)
    host.ScreenHost.save.__wrapped__(Mock(watcher=watching.watcher_of(Path("in.pcap")), live=False), "out")
    assert mode_of("out") == f"{mode:o}"
