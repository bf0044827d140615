# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for reading panics and the reasons for crashes from the log of a Rust program."""

import json
from contextlib import closing

import pytest

from scapy_chitchat.fuzz.log import CHUNK, NodeLog, caller_in, crash_reason, find_panic, last_words
from tests.support.systems import needs_spawn

TRACING_FIELDS = {"message": "A panic occurred", "panic.payload": 'bad "port"', "panic.location": "src/a.rs:27:9"}

PANIC_FORMATS = {
    "current Rust": "thread 'x' (12) panicked at src/a.rs:27:9:\nbad \"port\"\nstack backtrace:",
    "older Rust": "thread 'main' panicked at 'bad \"port\"', src/a.rs:27:9",
    "log-panics": "ERROR panic: thread 'w' panicked at 'bad \"port\"\n left: 1': src/a.rs:27\n   0: frame",
    "tracing": 'ERROR tracing_panic: A panic occurred panic.payload="bad \\"port\\"" panic.location="src/a.rs:27:9"',
    "tracing as JSON": json.dumps({"level": "ERROR", "fields": TRACING_FIELDS}, separators=(",", ":")),
    "inside a JSON string": json.dumps({"message": 'panicked at src/a.rs:27:9:\nbad "port"'}),
    "color-eyre": 'The application panicked (crashed).\nMessage:  bad "port"\nLocation: src/a.rs:27\n',
    "color-eyre escaped": 'ERROR The application panicked (crashed).\\nMessage:  bad "port"\\nLocation: src/a.rs:27\\n',
}
"""The same panic, as various panic hooks and loggers write it."""


@pytest.mark.parametrize("panic", PANIC_FORMATS.values(), ids=PANIC_FORMATS)
def test_find_panic_reads_the_first_panic_in_each_log_format(panic):
    later_panic = "thread 'main' panicked at src/b.rs:1:1:\nthe task has ended"
    assert find_panic(f"INFO started\n{panic}\n{later_panic}") == ("src/a.rs", 27, 'bad "port"')


@pytest.mark.parametrize("log", ["all is well", "INFO src/main.rs:10: no panic so far", "location=src/a.rs:3"])
def test_find_panic_ignores_ordinary_log_lines(log):
    assert find_panic(log) is None


def test_find_panic_allows_spaces_in_the_path():
    panic = find_panic("panicked at /home/a b/.cargo/registry/src/x/chitchat-0.13.0/src/state.rs:5:9:\nno")
    assert panic.place == "chitchat-0.13.0/src/state.rs:5"


@needs_spawn
@pytest.mark.parametrize(
    "offset",
    [
        pytest.param(0, id="at the start"),
        pytest.param(CHUNK - 20, id="across two chunks"),
        pytest.param(3 * CHUNK, id="in a later chunk"),
    ],
)
def test_node_log_finds_a_coloured_panic_in_a_large_log(offset):
    filler = b"a line\n"
    log = NodeLog()
    with closing(log.file):
        log.begin_test()
        log.file.write(filler * (offset // len(filler)))
        log.file.write(b'A panic occurred \x1b[3mpanic.location\x1b[0m\x1b[2m=\x1b[0m"/x/app/src/a.rs:27:9"\n')
        log.file.write(b"another line\n" * 200_000)
        log.file.flush()
        assert log.has_panic()
        assert find_panic(log.text()).place == "app/src/a.rs:27"


BACKTRACE = "  3: a\n     at /rustc/f00/library/core/src/panicking.rs:75:14\n  4: b\n     at ./src/plan.rs:12:5\n"


def test_caller_in_finds_the_caller_of_a_standard_library_panic():
    caller = caller_in(f"panicked at library/alloc/src/raw_vec.rs:24:5:\nx\n{BACKTRACE}")
    assert (caller.path, caller.line) == ("src/plan.rs", 12)


def test_caller_in_returns_none_for_a_panic_in_the_application():
    assert caller_in(f"panicked at src/main.rs:24:5:\nx\n{BACKTRACE}") is None


@pytest.mark.parametrize(
    ("log", "reason"),
    [
        ("thread 'w' has overflowed its stack\nfatal runtime error: stack overflow", "stack overflow"),
        ("memory allocation of 70368744177664 bytes failed", "memory allocation failed"),
        ("INFO all is well", ""),
    ],
)
def test_crash_reason_recognizes_fatal_runtime_errors(log, reason):
    assert crash_reason(log) == reason


def test_crash_reason_leaves_out_details_that_vary_between_cases():
    reason = crash_reason('Error: shard 17 is invalid: "x"')
    assert "is invalid" in reason
    assert crash_reason("Error: shard 4 is invalid: y") == reason


def test_last_words_starts_at_the_error_and_not_at_the_usage_text():
    assert last_words("error: unexpected argument '--x'\n\nUsage: node\n").startswith("error: unexpected argument")


def test_last_words_joins_an_error_and_its_cause_into_one_line():
    assert last_words("INFO go\nError: cannot bind\n\nCaused by:\n  in use") == "Error: cannot bind Caused by: in use"


def test_last_words_includes_the_message_of_a_panic():
    assert "no node.toml" in last_words("panicked at src/main.rs:1:1:\nno node.toml\nnote: run with `RUST_BACKTRACE=1`")
