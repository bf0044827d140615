# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a damaged finding, corpus, ``--known`` file or cluster file gets one sentence and the documented error."""

import json
import os
import shutil
import sys
from pathlib import Path
from unittest.mock import patch

import pytest

from scapy_chitchat import Membership
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.fuzz import read_finding
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node.answering_machine import as_membership
from scapy_chitchat.records.classes import Syn
from scapy_chitchat.records.codec import encode
from tests.support.commands import run
from tests.support.fuzzing import StubTarget
from tests.support.model_applications import virtual_time
from tests.support.released import RELEASED_FOLDER
from tests.support.systems import needs_unix


def nested(depth):
    return "[" * depth + "]" * depth


def replace_with_folder(path):
    path.unlink()
    path.mkdir()


def replace_with_link_to_itself(path):
    """This makes a file unreadable even for root."""
    path.unlink()
    path.symlink_to(path.name)


DAMAGE = [
    pytest.param(Path.unlink, id="missing"),
    pytest.param(lambda path: path.write_bytes(b""), id="empty"),
    pytest.param(replace_with_folder, id="folder"),
    pytest.param(replace_with_link_to_itself, id="unreadable", marks=needs_unix("symbolic links")),
    pytest.param(lambda path: os.truncate(path, path.stat().st_size - 10), id="truncated"),
    pytest.param(lambda path: path.write_bytes(b"\xff\xc0" * 50), id="not UTF-8"),
    pytest.param(lambda path: path.write_text(nested(40_000)), id="deeply nested"),
]
BAD_VALUES = [
    *("null", "true", "[]", "{}", '""', '"x"', '"x:1"', '"\\u0000:1"', '"\\ud800"', f'"{"x" * 70_000}"'),
    *("0", "-1", "0.5", str(2**64), "9" * 400, "9" * 5000, "1e300", "-1e300", "1e999", "NaN", "Infinity"),
    *('["a", -1, "b"]', '[["a", 1, "b"]]', f'["a", {2**64}, "127.0.0.1:1"]'),
    *('{"least_age": 1e300}', '{"late_keys": {"k": 1e300}}', f'"scapy-chitchat.finding {"9" * 5000}"'),
    nested(200),
]
"""JSON texts to try as the value of each key."""


def with_value(fields, key, text):
    """Return an object as JSON, with ``text`` as the value of ``key``."""
    return json.dumps({**fields, key: "<here>"}).replace('"<here>"', text)


def assert_is_one_clear_line(message):
    assert message.removesuffix("\n").isprintable()
    assert len(message) < 500
    assert "set_int_max_str_digits" not in message


def assert_is_usage_error(result):
    assert (result.returncode, result.stdout) == (2, "")
    assert_is_one_clear_line(result.stderr)


# --- findings ---


@pytest.fixture
def finding(tmp_path):
    return Path(shutil.copytree(RELEASED_FOLDER / "finding", tmp_path / "finding"))


FINDING_FIELDS = json.loads((RELEASED_FOLDER / "finding" / "finding.json").read_text("utf-8"))
FINDING_KEYS = ["format", "unknown", *CampaignFinding.__struct_fields__]


@pytest.mark.parametrize("name", ["finding.json", "case.pcapng"])
@pytest.mark.parametrize("damage", DAMAGE)
def test_finding_with_a_damaged_file_is_rejected(finding, name, damage):
    damage(finding / name)
    with pytest.raises(ValueError, match=f"not a finding's folder: .*{name}"):
        read_finding(finding)
    assert_is_usage_error(run("fuzz", "reproduce", finding))


@pytest.mark.parametrize("name", ["case.py", "stderr.txt", "README.txt"])
def test_finding_is_read_without_the_files_that_are_only_for_people(finding, name):
    replace_with_folder(finding / name)
    assert read_finding(finding).messages


def test_finding_nested_around_the_recursion_limit_is_rejected(finding):
    """Just below the limit, the file can be parsed, but printing or saving it again would fail."""
    for depth in range(sys.getrecursionlimit() - 150, sys.getrecursionlimit() + 10):
        for key in ("format", "unknown"):
            (finding / "finding.json").write_text(with_value(FINDING_FIELDS, key, nested(depth)))
            with pytest.raises(ValueError, match="nested"):
                read_finding(finding)


@pytest.mark.parametrize(
    ("key", "text"),
    [
        ("waits", "1e300"),
        ("waits", "-1"),
        ("timeout", "-1"),
        ("nodes", "1000000"),
        ("tries", "-1"),
        ("startup", '{"least_age": 1e300}'),
        ("startup", '{"late_keys": {"k": 1e300}}'),
        ("receiver", '["a", -1, "127.0.0.1:1"]'),
        ("members", '[["a", 1, "b"]]'),
        ("cluster_id", json.dumps("x" * 70_000)),
        ("spawn", '"a\\u0000"'),
        ("to", '"\\u0000:1"'),
    ],
    ids=lambda text: text[:30],
)
def test_finding_with_an_impossible_value_is_rejected(finding, key, text):
    (finding / "finding.json").write_text(with_value(FINDING_FIELDS, key, text))
    with pytest.raises(ValueError, match=rf"finding\.json: .*{key}"):
        read_finding(finding)


def write_case_with_pause(path, port, seconds):
    with path.open("wb") as file, CaptureWriter(file) as writer:
        for nanoseconds in (0, seconds * 10**9):
            writer.datagram(Endpoints("127.0.0.1", 7281, "127.0.0.1", port), encode(Syn()), nanoseconds)


def test_finding_that_pauses_for_a_century_is_rejected(finding):
    write_case_with_pause(finding / "case.pcapng", 17412, 100 * 365 * 86400)
    with pytest.raises(ValueError, match=r"case\.pcapng: .* more than a day"):
        read_finding(finding)


def failing_target(*_, **__):
    target = StubTarget(lambda messages: Failure(FINDING_FIELDS["symptom"], kind="exit") if messages else None)
    target.launcher.command = "node"
    return target


@pytest.mark.long
@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize("key", FINDING_KEYS)
def test_finding_with_any_value_is_either_rejected_or_usable(finding, key):
    without_key = json.dumps({name: value for name, value in FINDING_FIELDS.items() if name != key})
    for text in (without_key, *(with_value(FINDING_FIELDS, key, value) for value in BAD_VALUES)):
        shutil.copy(RELEASED_FOLDER / "finding" / "case.pcapng", finding)  # minimize replaces it
        (finding / "finding.json").write_text(text)
        try:
            read_finding(finding)
        except ValueError as error:
            assert_is_one_clear_line(str(error))
            continue
        for command in ("reproduce", "minimize"):
            with patch("scapy_chitchat.cli.commands.fuzz.node_options.target_for", failing_target), virtual_time():
                result = run("fuzz", command, "--to", "127.0.0.1:9", "--spawn", "node", "--check", "", finding)
            assert result.returncode in (1, 3), (text[-100:], result.stderr[-1000:])
            assert result.stdout or result.stderr, "it gave neither a result nor a reason"


# --- corpora and --known files ---


@pytest.fixture
def corpus(tmp_path):
    folder = Path(shutil.copytree(RELEASED_FOLDER / "corpus", tmp_path / "corpus"))
    (folder / "format.txt").write_text("scapy-chitchat.corpus 1\n")
    return folder


@pytest.fixture
def never_starts(monkeypatch):
    """Fail if a ``fuzz`` command gets as far as looking up its node."""
    for module in ("run", "corpus"):
        monkeypatch.setattr(f"scapy_chitchat.cli.commands.fuzz.{module}.address_of", pytest.fail)


def shrink(corpus):
    return run("fuzz", "corpus", corpus, "--to", "127.0.0.1:9", "--spawn", "node")


@pytest.mark.parametrize("damage", DAMAGE[1:])
def test_corpus_with_a_damaged_case_is_rejected(corpus, damage, never_starts):
    case = next(corpus.glob("*.pcapng"))
    damage(case)
    result = shrink(corpus)
    assert_is_usage_error(result)
    assert case.name in result.stderr


def test_corpus_with_a_case_that_pauses_for_a_century_is_rejected(corpus, never_starts):
    write_case_with_pause(corpus / "mine.pcapng", 7280, 100 * 365 * 86400)
    result = shrink(corpus)
    assert_is_usage_error(result)
    assert "mine.pcapng" in result.stderr


UNUSABLE_TEXT_FILES = [
    pytest.param(replace_with_folder, id="folder"),
    pytest.param(lambda path: path.write_bytes(b"\xff\xc0"), id="not UTF-8"),
    pytest.param(lambda path: path.write_text(f"{path.read_text().strip()}{'9' * 5000}"), id="huge version"),
]


@pytest.mark.parametrize("damage", UNUSABLE_TEXT_FILES)
def test_corpus_with_a_damaged_format_file_is_rejected(corpus, damage, never_starts):
    damage(corpus / "format.txt")
    assert_is_usage_error(shrink(corpus))


@pytest.mark.parametrize("damage", [*UNUSABLE_TEXT_FILES, DAMAGE[0], DAMAGE[3]])
def test_damaged_known_file_is_rejected(tmp_path, damage, never_starts):
    known = tmp_path / "known.txt"
    known.write_text("# scapy-chitchat.known 1\n")
    damage(known)
    assert_is_usage_error(run("fuzz", "run", "--to", "127.0.0.1:9", "--known", known))


# --- cluster files ---

CLUSTER_FIELDS = json.loads((RELEASED_FOLDER / "cluster.json").read_text("utf-8"))


@pytest.mark.parametrize("damage", DAMAGE)
def test_damaged_cluster_file_is_rejected(tmp_path, damage):
    path = Path(shutil.copy(RELEASED_FOLDER / "cluster.json", tmp_path))
    damage(path)
    # As with any other path, a file that can't be opened raises OSError.
    with pytest.raises(ValueError if path.is_file() else OSError, match=r"cluster\.json"):
        as_membership(path)


def cluster_files_with(text):
    """Yield cluster files that have this JSON as the value of each key in turn."""
    member = CLUSTER_FIELDS["members"][0]
    key_value = member["key_values"][0]
    members = [with_value(member, key, text) for key in member]
    members += [with_value(member, "key_values", f"[{with_value(key_value, key, text)}]") for key in key_value]
    yield from (with_value(CLUSTER_FIELDS, key, text) for key in ["format", *CLUSTER_FIELDS])
    yield from (with_value(CLUSTER_FIELDS, "members", f"[{member}]") for member in members)


@pytest.mark.parametrize("text", [*BAD_VALUES, nested(40_000)], ids=lambda text: text[:30])
def test_cluster_file_with_any_value_is_either_rejected_or_usable(text):
    for file in cluster_files_with(text):
        try:
            cluster = Membership.from_json(file)
        except ValueError as error:
            assert_is_one_clear_line(str(error)[:400])
        else:
            encode(cluster.answer(Syn(cluster_id="prod")))
