# SPDX-License-Identifier: GPL-2.0-or-later
"""Coverage of a running program, and what a campaign makes of it. The program is a small one in chitchat's place."""

from __future__ import annotations

import os
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz.coverage.corpus import Corpus, minimize_corpus, read_corpus, write_case
from scapy_chitchat.fuzz.coverage.mapping import Place
from scapy_chitchat.fuzz.coverage.reached import CodeCoverage
from scapy_chitchat.fuzz.strategies.draw import ANY_NODE, Context
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.strategies.variation import readdress
from scapy_chitchat.records.identity import ChitchatId
from tests.support.commands import run
from tests.support.fuzzing import CONTEXT
from tests.support.peers import free_port
from tests.support.programs import skip_unless_installed
from tests.support.systems import needs_linux, needs_spawn

SOURCE = """\
use std::net::UdpSocket;

fn kind(data: &[u8]) -> u8 {
    if data.len() < 4 {
        return 9;
    }
    match data[3] {
        0 => 0,
        1 => 1,
        _ => {
            let rare = data.len() as u8;
            rare | 1
        }
    }
}

fn sized(data: &[u8]) -> u8 {
    let size = match data.len() >> 16 {
        9 => return 3,
        0 => 1,
        1 => 2,
        _ => return 0,
    };
    size + 1
}

fn never() -> u8 {
    7
}

fn main() {
    let socket = UdpSocket::bind(std::env::args().nth(1).unwrap()).unwrap();
    let mut data = [0; 65536];
    loop {
        let (size, from) = socket.recv_from(&mut data).unwrap();
        if sized(&data[..size]) == 200 || kind(&data[..size]) == 200 {
            never();
        }
        socket.send_to(&data[..size], from).unwrap();
    }
}
"""
"""Answers with what it gets."""

FILE = "chitchat-0.0.1/src/main.rs"


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    skip_unless_installed("rustc")
    source = tmp_path_factory.mktemp("built") / FILE
    source.parent.mkdir(parents=True)
    source.write_text(SOURCE)
    built = source.parent.parent / "echo"
    counters = ["-C", "instrument-coverage", "-C", "llvm-args=-runtime-counter-relocation"]
    done = subprocess.run(["rustc", "-O", *counters, "-o", built, source], capture_output=True, text=True, check=False)
    if done.returncode:  # a linker or the runtime of the counters may be missing
        pytest.skip(f"rustc cannot build with counters: {done.stderr.strip().splitlines()[0]}")
    return built


@pytest.fixture
def port() -> int:
    return free_port()


def line(text: str) -> int:
    return SOURCE.split("\n").index(text) + 1


@needs_linux("/proc and ELF")
def test_code_coverage_tracks_the_lines_that_a_running_program_reaches(program: Path, port: int) -> None:
    with closing(CodeCoverage()) as coverage, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as opened:
        opened.settimeout(5)
        process = subprocess.Popen([program, f"127.0.0.1:{port}"], env={**os.environ, **coverage.environment})
        try:
            opened.connect(("127.0.0.1", port))
            answered(opened, b"\x53\xb0\x00\x00")
            coverage.begin()
            coverage.take_new()
            first = coverage.lines()[FILE]
            assert line("        0 => 0,") in first.reached
            assert line("    size + 1") in first.reached, "two ways lead there, and only one was taken"
            assert (
                not {line("        1 => 1,"), line("        return 9;"), line("            rare | 1")} & first.reached
            )
            answered(opened, b"ab")
            assert {start[0] for _, start, _, _ in coverage.new()} == {line("        return 9;")}
            answered(opened, b"\x53\xb0\x00\x07")
        finally:
            process.kill()  # it loses none of its counters
            process.wait()
    last = coverage.lines()[FILE]
    assert {line("        return 9;"), line("            rare | 1")} <= last.reached
    unreached = (
        "        1 => 1,",
        "        9 => return 3,",
        "        1 => 2,",
        "        _ => return 0,",
        "            never();",
    )
    assert last.code - last.reached == set(map(line, unreached)) | set(
        range(line("fn never() -> u8 {"), line("    7") + 2)
    )


def answered(opened: socket.socket, data: bytes) -> None:
    """Send until the program listens and answers."""
    for _ in range(200):
        try:
            opened.send(data)
            opened.recv(100)
            return
        except ConnectionRefusedError:
            time.sleep(0.02)
    raise AssertionError("no answer")


@needs_linux("/proc and ELF")
def test_run_with_coverage_saves_cases_that_reach_new_code(program: Path, port: int, tmp_path: Path) -> None:
    target = ("--to", f"127.0.0.1:{port}", "--spawn", f"{program} 127.0.0.1:{port}")
    folder = tmp_path / "corpus"
    more = ("--coverage", "--corpus", folder, "--findings", tmp_path, "--strategy", "truncation", "--strategy", "order")
    done = run("fuzz", "run", *target, *more, "-n", "300")
    assert done.returncode == 0, done.stderr
    assert f"{FILE}  " in done.stdout
    kept = read_corpus(folder)
    assert any(len(messages[0]) < 4 for messages in kept), "ordinary messages are longer"
    assert f"{len(kept)} cases that reached new code" in done.stdout or len(kept) == 1
    write_case(folder, (b"ab", b"cd"), "the same in two messages")
    small = run("fuzz", "corpus", folder, *target)
    assert small.returncode == 0, small.stderr
    assert [len(messages) for messages in read_corpus(folder)] == [1] * len(kept)


@needs_spawn
def test_coverage_of_an_uninstrumented_program_exits_3(tmp_path: Path, port: int) -> None:
    echo = tmp_path / "echo.py"
    echo.write_text(
        "import socket\n"
        "s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)\n"
        f"s.bind(('127.0.0.1', {port}))\n"
        "while True: s.sendto(*s.recvfrom(65536))\n"
    )
    target = ("--to", f"127.0.0.1:{port}", "--spawn", f"python3 {echo}")
    done = run("fuzz", "run", *target, "--coverage", "--findings", tmp_path, "-n", "3")
    assert done.returncode == 3
    assert "does not write coverage data: build it with -C instrument-coverage" in done.stderr


def test_corpus_cases_can_be_readdressed_to_any_node(tmp_path: Path) -> None:
    messages = (encode(syn_ack([entry(CONTEXT.receiver)], ())),)
    corpus = Corpus(tmp_path)
    corpus.add((*messages, Pause(20), b"no message"), CONTEXT, "said")
    (again,) = read_corpus(tmp_path)
    assert b"own" not in b"".join(again)
    assert again[-2:] == (Pause(20), b"no message")
    other = Context("elsewhere", ChitchatId("another", 9, "127.0.0.1:9"))
    (kept,) = Corpus(tmp_path).cases
    assert b"another" in b"".join(readdress(kept, ANY_NODE, other))
    assert readdress(kept, ANY_NODE, CONTEXT)[: len(messages)] == messages


def test_minimize_corpus_drops_redundant_cases_and_messages() -> None:
    def reaches(messages: CaseMessages) -> set[Place]:
        return {Place("f", (message[0], 1), (message[0], 2), False) for message in messages if message}

    cases = [(b"a",), (b"a", b"b"), (b"c", b"", b"d", b"a"), (b"d",), (b"",)]
    assert minimize_corpus(cases, reaches, 9.0) == [(b"c", b"d", b"a"), (b"b",)]


def test_unreadable_corpus_file_exits_2_and_is_named(tmp_path: Path) -> None:
    (tmp_path / "x.pcapng").write_bytes(b"no capture")
    done = run("fuzz", "run", "--to", "127.0.0.1:9", "--corpus", tmp_path)
    assert done.returncode == 2
    assert "x.pcapng" in done.stderr


@pytest.fixture(autouse=True)
def nothing_left(tmp_path: Path) -> Iterator[None]:
    """Profiles go where they are looked for, and nowhere else."""
    yield
    assert not list(Path.cwd().glob("*.profraw"))
