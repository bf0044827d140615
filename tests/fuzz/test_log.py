# SPDX-License-Identifier: GPL-2.0-or-later
"""Panics and crashes are read from a log, in the forms in which Rust programs write them."""

import json
from contextlib import closing

import pytest

from scapy_chitchat.fuzz import Known
from scapy_chitchat.fuzz.failures.crate_bugs import PANICS, is_of_crate, vendored_release
from scapy_chitchat.fuzz.log import CHUNK, NodeLog, caller_in, crash_reason, find_panic, last_words
from tests.support.systems import needs_spawn

TRACING = {"message": "A panic occurred", "panic.payload": 'bad "port"', "panic.location": "src/a.rs:27:9"}


@pytest.mark.parametrize(
    "log",
    [
        "thread 'x' (12) panicked at src/a.rs:27:9:\nbad \"port\"\nstack backtrace:",
        "thread 'main' panicked at 'bad \"port\"', src/a.rs:27:9",
        "ERROR panic: thread 'w' panicked at 'bad \"port\"\n left: 1': src/a.rs:27\n   0: frame",
        'ERROR tracing_panic: A panic occurred panic.payload="bad \\"port\\"" panic.location="src/a.rs:27:9"',
        json.dumps({"level": "ERROR", "fields": TRACING}, separators=(",", ":")),
        json.dumps({"message": 'panicked at src/a.rs:27:9:\nbad "port"'}),
        'The application panicked (crashed).\nMessage:  bad "port"\nLocation: src/a.rs:27\n',
        'ERROR The application panicked (crashed).\\nMessage:  bad "port"\\nLocation: src/a.rs:27\\n',
    ],
)
def test_find_panic_reads_location_and_message_in_each_log_format(log):
    later = "thread 'main' panicked at src/b.rs:1:1:\nthe task has ended"
    assert find_panic(f"INFO started\n{log}\n{later}") == ("src/a.rs", 27, 'bad "port"')


@pytest.mark.parametrize("log", ["all is well", "INFO src/main.rs:10: no panic so far", "location=src/a.rs:3"])
def test_find_panic_ignores_ordinary_log_lines(log):
    assert find_panic(log) is None


@pytest.mark.parametrize("before", [0, CHUNK - 20, 3 * CHUNK])
@needs_spawn
def test_node_log_finds_a_coloured_panic_in_a_large_log(before):
    log = NodeLog()
    with closing(log.file):
        log.begin_test()
        log.file.write(b"a line\n" * (before // 7))
        log.file.write(b'A panic occurred \x1b[3mpanic.location\x1b[0m\x1b[2m=\x1b[0m"/x/app/src/a.rs:27:9"\n')
        log.file.write(b"another line\n" * 200_000)
        log.file.flush()
        assert log.has_panic()
        assert find_panic(log.text()).place == "app/src/a.rs:27"


def test_crash_reason_leaves_out_details_that_vary_between_cases():
    assert crash_reason("thread 'w' has overflowed its stack\nfatal runtime error: stack overflow") == "stack overflow"
    assert crash_reason("memory allocation of 70368744177664 bytes failed") == "memory allocation failed"
    assert crash_reason('Error: shard 17 is invalid: "x"') == crash_reason("Error: shard 4 is invalid: y") != ""
    assert crash_reason("INFO all is well") == ""


def test_known_pattern_without_a_reason_matches_crashes_with_any_reason():
    overflow, allocation = (
        f"ended with signal SIGABRT: {why}" for why in ("stack overflow", "memory allocation failed")
    )
    assert all(map(Known(["ended with signal SIGABRT"]).has, (overflow, allocation)))
    assert list(map(Known(["The node ends with signal SIGABRT: stack*"]).has, (overflow, allocation))) == [True, False]


def test_last_words_picks_the_error_out_of_a_failed_start():
    assert last_words("error: unexpected argument '--x'\n\nUsage: node\n").startswith("error: unexpected argument")
    assert last_words("INFO go\nError: cannot bind\n\nCaused by:\n  in use") == "Error: cannot bind Caused by: in use"
    assert "node.toml" in last_words("panicked at src/main.rs:1:1:\nno node.toml\nnote: run with `RUST_BACKTRACE=1`")


@pytest.mark.parametrize(
    "group",
    [
        "src/state.rs:237",
        "chitchat/src/state.rs:237",
        "chitchat-app-0.13.0/src/state.rs:237",
        "chitchat-0.14.0/src/state.rs:237",
        "chitchat-0.13.0/src/state.rs:238",
        "no longer answers a Syn",
        "a message to one node makes another panic that never got it: src/main.rs:3",
    ],
)
def test_known_crate_does_not_match_other_lines_releases_or_crates(group):
    assert is_of_crate("chitchat-0.13.0/src/state.rs:237")
    assert not is_of_crate(group)
    assert not Known("crate").has(group)


def test_find_panic_allows_spaces_in_the_path():
    found = find_panic("panicked at /home/a b/.cargo/registry/src/x/chitchat-0.13.0/src/state.rs:5:9:\nno")
    assert found.place == "chitchat-0.13.0/src/state.rs:5"


def test_caller_in_finds_the_caller_of_a_standard_library_panic():
    frames = "  3: a\n     at /rustc/f00/library/core/src/panicking.rs:75:14\n  4: b\n     at ./src/plan.rs:12:5\n"
    assert caller_in(f"panicked at library/alloc/src/raw_vec.rs:24:5:\nx\n{frames}")[:2] == ("src/plan.rs", 12)
    assert caller_in(f"panicked at src/main.rs:24:5:\nx\n{frames}") is None


def test_vendored_release_is_read_from_cargo_toml(tmp_path):
    release, file = min(PANICS).removeprefix("chitchat-").split("/", 1)
    for folder, expected in (("vendor", release), ("patched", "")):
        package = tmp_path / folder / "chitchat"
        package.mkdir(parents=True)
        (package / "Cargo.toml").write_text(f'[package]\nversion = "{release}"\n')
        found = vendored_release(f"{package.as_posix()}/{file}")
        assert (found, is_of_crate(f"chitchat/{file}", found)) == (expected, bool(expected))


@pytest.mark.parametrize(
    ("line", "is_known"),
    [
        ("panicked: invalid [address]*", True),
        ("src/a.rs:* panicked: invalid*", True),
        ("src/b.rs:* panicked: invalid*", False),
        ("panicked: invalid port*", False),
    ],
)
def test_known_matches_a_panic_by_its_message(line, is_known):
    group, symptom = "src/a.rs:7", "panicked: invalid [address]: x"
    assert Known([line]).has(group, symptom) is is_known
    assert Known([line]).unmet([group], [symptom]) == ([] if is_known else [line])
