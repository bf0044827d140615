# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for reading panics and the reasons for crashes from the log of a Rust program."""

import json
from contextlib import closing

import pytest

from scapy_chitchat.fuzz.log import (
    CHUNK,
    MAX_LOG,
    NodeLog,
    caller_in,
    crash_reason,
    excerpt,
    find_panic,
    last_words,
    panics_by_place,
)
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


AT = 'location="src/a.rs:27:9"'

REAL_PANICS = [
    # tracing-panic in the compact and pretty formats, and after a backtrace in the message
    f'ERROR gossip: tracing_panic: A panic occurred panic.payload="no" panic.{AT} peer=1',
    '  ERROR tracing_panic: A panic occurred, panic.payload: "0", panic.location: "src/a.rs:27:9"\n    at src/lib.rs:9',
    f"  12: main panic.{AT}",
    # custom hooks
    f"ERROR panic {AT}",
    f"ERROR app: panicked {AT}",
    "PANIC location=src/a.rs:27",
    f"INFO A panic occurred {AT}",
    f"WARN event=task_panic {AT}",
    f"WARN app::panic_hook: boom {AT}",
    f"WARN panic handler called {AT}",
    f"ERROR panicked=true {AT}",
    f'ERROR panic="abort requested" {AT}',
    'ERROR panic location=Some(Location { file: "src/a.rs", line: 27, col: 9 })',
    '{"level":"error","msg":"panic","node_id":"n","location":"src/a.rs:27:9"}',
    # Only the name of the hook's module says what this error is.
    f"ERROR app::panic_hook: no debug INFO {AT}",
    # panics with words that also occur in harmless lines
    f"PANIC: 0 is not a port {AT}",
    f"ERROR worker 0 has panicked {AT}",
    f"ERROR no route panic.{AT}",
    f"ERROR panic panics=0 panic=abort {AT}",
    f'ERROR A panic occurred panic.payload="no panic hook installed" panic.{AT}',
    "shard 0 workers panicked at src/a.rs:27:9:",
    "no name panicked at 'x', src/a.rs:27:9",
    "INFO app::panic_hook: thread 'no panic' panicked at src/a.rs:27:9:",
    "a task panicked at shutdown: panicked at src/a.rs:27:9:",
    # panics in or next to quotes
    'ERROR node: "panicked at src/a.rs:27:9"',
    f'ERROR message="bad key" panic="x" {AT}',
    'INFO child line="panicked at src/a.rs:27:9"',
    'ERROR key="k" error="panicked at src/a.rs:27:9"',
    "INFO set value=\"unfinishedthread 'main' panicked at src/a.rs:27:9:",
    json.dumps({"level": "INFO", "log": "\npanicked at src/a.rs:27:9:\nno"}),
]

NOT_PANICS = [
    # counters and settings
    f"INFO health ok panics=0 {AT}",
    f"INFO health ok tasks_panicked=3 {AT}",
    f"ERROR sync failed panic_count=0 {AT}",
    f"health ok, panics: 0, {AT}",
    '{"panicked":false,"location":"src/a.rs:27:9"}',
    f"built with panic=abort {AT}",
    f'supervisor on_panic="restart" {AT}',
    f"panic strategy: unwind {AT}",
    # setting up a hook
    f"installed panic hook {AT}",
    f"app::panic_hook: panic handler registered {AT}",
    # modules and files
    f"INFO app::panic: ready {AT}",
    f"INFO panic_guard: slow tick {AT}",
    f"DEBUG src/panic.rs:12: tick {AT}",
    '{"level":"info","target":"app::panic_guard","location":"src/a.rs:27:9"}',
    # denials
    "no task has panicked at startup",
    "0 workers panicked at shutdown",
    "none of the workers panicked at 12:30:00",
    "the task has not panicked at all",
    f"finished without a panic {AT}",
    f"no panics so far {AT}",
    # text from the wire, in each of the formats
    "INFO set value=\"thread 'main' panicked at 'x', src/a.rs:27:9\"",
    "INFO set value=\"thread 'main' panicked at src/a.rs:27:9:\\nx\"",
    'INFO set key="panicked (crashed).\\nMessage: x\\nLocation: src/a.rs:27"',
    f'ERROR cannot parse key="panic" {AT}',
    "WARN unknown member 'panicked at dawn'",
    'WARN ChitchatId { node_id: "a \\" panicked at dawn" }',
    json.dumps({"fields": {"message": "set", "value": "panicked at src/a.rs:27:9"}}),
    json.dumps({"message": 'wrong cluster_id="panicked at src/a.rs:27:9"'}),
]


@pytest.mark.parametrize("log", REAL_PANICS)
def test_find_panic_recognizes_a_real_panic(log):
    assert find_panic(log).place == "src/a.rs:27"


@pytest.mark.parametrize("log", NOT_PANICS)
def test_find_panic_ignores_a_line_that_only_resembles_a_panic(log):
    assert find_panic(log) is None


@pytest.mark.parametrize("log", ["worker 0 panicked at startup", "2 workers panicked at shutdown"])
def test_find_panic_recognizes_a_panic_without_a_location(log):
    assert find_panic(log).place == ""


def test_find_panic_finishes_on_a_long_line_of_repeated_fields():
    """A pattern that retried each combination of these words would take hours."""
    assert find_panic('panic payload="" location=' * 2500) is None


def test_excerpt_does_not_turn_a_harmless_line_into_a_panic_by_truncating_it():
    log = "no task has panicked at startup\n" * 100 + "panicked at src/a.rs:27:9:\n" + "more\n" * 100
    assert {find_panic(excerpt(log, size)).place for size in range(100, 500)} == {"src/a.rs:27"}


@needs_spawn
@pytest.mark.parametrize("boundary", [CHUNK - MAX_LOG, CHUNK], ids=["start of a chunk", "end of a chunk"])
def test_node_log_ignores_a_harmless_line_across_two_chunks(boundary):
    before, after = (b'value="', b'panicked at dawn"') if boundary < CHUNK else (b'value="panicked at dawn', b'"')
    log = NodeLog()
    with closing(log.file):
        log.begin_test()
        log.file.write(before.rjust(boundary, b"\n") + after.ljust(2 * MAX_LOG, b"\n"))
        log.file.flush()
        assert not log.has_panic()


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


def test_panics_by_place_has_each_whole_panic_once_however_long_the_backtraces_are():
    for length in range(700, 900):
        backtrace = f"   1: core::panicking::panic_fmt\n   2: {'f' * length}\n"
        log = "".join(f"thread 'a' panicked at src/a.rs:{line}:5:\nboom\n{backtrace}" for line in (106, 106, 207))
        found = {place: panic.text for place, panic in panics_by_place(log).items()}
        assert found == {"src/a.rs:106": "boom", "src/a.rs:207": "boom"}


def test_panics_by_place_finds_a_location_that_follows_a_long_message():
    log = "The application panicked (crashed).\nMessage:  not equal\n  left: 1\n right: 2\nLocation: src/a.rs:7\n"
    assert list(panics_by_place(log)) == ["src/a.rs:7"]
