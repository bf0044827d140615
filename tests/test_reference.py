# SPDX-License-Identifier: GPL-2.0-or-later
"""The pages of docs/reference are up to date, and name all that the program offers."""

from __future__ import annotations

import json
import re
from typing import NamedTuple

import pytest

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.metrics.families import _traffic
from scapy_chitchat.metrics.tally import Tally
from tests.support import ROOT
from tools import examples, reference
from tools.reference import exit_codes, json_keys, json_samples, metrics, options
from tools.reference.markdown import OutOfStepError, table
from tools.surface.released import load

RELEASED = load()
"""What the program offers, as tests/surface has seen it by running the commands."""


def released(prefix: str) -> set[str]:
    return {entry.removeprefix(prefix) for entry in RELEASED if entry.startswith(prefix)}


def first_cells(name: str) -> set[str]:
    """The names in the first column of a page's tables."""
    return set(re.findall(r"(?m)^\| `([^`]+)` \|", (reference.FOLDER / name).read_text("utf-8")))


@pytest.mark.parametrize("name", reference.PAGES)
def test_generated_page_is_up_to_date(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "37")
    monkeypatch.setenv("HOME", "/nowhere")
    text = reference.text_of(name)
    assert (reference.FOLDER / name).read_text("utf-8") == text, "run python -m tools.regenerate"
    assert str(ROOT) not in text


def test_no_other_page_claims_to_be_generated() -> None:
    pages = [page for page in reference.FOLDER.iterdir() if reference.FIRST_LINE in page.read_text("utf-8")]
    assert {page.name for page in pages} == set(reference.PAGES)


@pytest.mark.parametrize("command", [*json_keys.COMMANDS, "replay"])
def test_every_printed_json_key_is_documented(command: str) -> None:
    keys, _ = json_keys.COMMANDS["read" if command == "replay" else command]
    printed = {key for key in released(f"json {command} ") if not key.endswith(("[]", "*"))}
    assert printed <= set(keys())


@pytest.mark.parametrize("command", ["probe", "follow", "fuzz generate"])
def test_documented_keys_of_handwritten_json_are_really_printed(command: str) -> None:
    keys, _ = json_keys.COMMANDS[command]
    assert set(keys()) <= released(f"json {command} ")


def test_recorded_probe_sample_has_the_current_keys() -> None:
    recorded = json.loads(json_samples.PROBED.read_text("utf-8"))
    keys = {*recorded, *(f"members[].{key}" for key in recorded["members"][0])}
    assert keys == {key for key in json_keys.probe() if key.count(".") < 2}


def test_samples_on_the_json_page_are_valid_json() -> None:
    blocks = re.findall(r"(?s)```json\n(.*?)```", (reference.FOLDER / "json.md").read_text("utf-8"))
    assert len([json.loads(block) for block in blocks]) == len(json_samples.ARGUMENTS) + 1


def test_each_option_is_listed_with_its_command_or_in_a_linked_group() -> None:
    page = (reference.FOLDER / "options.md").read_text("utf-8")
    sections = dict(re.findall(r"(?ms)^##+ ([^\n]+)\n(.*?)(?=^##|\Z)", page))
    for name, command in options.commands():
        own = sections[name or "scapy-chitchat"]
        text = own + "".join(sections[group] for group in options.SHARED if f"[{group}]" in " ".join(own.split()))
        listed = set(re.findall(r"-[\w-]+", " ".join(re.findall(r"(?m)^\| `([^`]+)`", text))))
        assert {word for each in command.params if not each.hidden for word in each.opts if word[0] == "-"} <= listed
    assert page.count("| `--stream-limit") == 1


def test_every_optional_event_key_is_documented_under_some_event_kind() -> None:
    common = {"time", "frame", "event", "cluster_id", "node_id", "generation_id", "observer", "observer_generation_id"}
    assert {key for kind in json_keys.EVENTS.values() for key in kind.keys.split()} == set(
        json_keys.timeline()
    ) - common


@pytest.mark.parametrize(("name", "prefix"), [("findings.md", "finding "), ("json.md", "event ")])
def test_every_finding_code_and_event_kind_is_documented(name: str, prefix: str) -> None:
    assert set() < released(prefix) <= first_cells(name)


def test_every_dissector_field_and_preference_is_documented() -> None:
    names = released("wireshark chitchat.") | released("wireshark preference ")
    fields = {cell for cell in first_cells("wireshark-fields.md") if re.fullmatch(r"chitchat\.\S+", cell)}
    assert fields == {f"chitchat.{name}" for name in names}


def test_every_exit_code_is_documented() -> None:
    described = {str(number) for codes in (exit_codes.COMMON, *exit_codes.OWN.values()) for number in codes}
    assert described == {value for entry, value in RELEASED.items() if entry.startswith("exit code ")}


def test_every_reason_label_of_the_metrics_is_documented() -> None:
    samples = [sample for family in _traffic(Tally(), Counters(), 0) for sample in family.samples]
    served = {(sample.name, sample.labels["reason"]) for sample in samples if "reason" in sample.labels}
    assert served == {(name, reason) for name, reasons in metrics.REASONS.items() for reason in reasons}


class Sample(NamedTuple):
    explained: int
    bare: int


def test_described_reports_missing_and_obsolete_descriptions() -> None:
    with pytest.raises(OutOfStepError, match=r"add texts for \['bare'\], remove \['gone'\]"):
        json_keys.described(Sample, explained="A number.", gone="No field.")


def test_table_escapes_markdown_characters_in_cells() -> None:
    assert table(["a"], [["`0|1*` <b> *"]]).splitlines()[-1] == r"| `0\|1*` \<b> \* |"


@pytest.mark.parametrize(
    ("commands", "is_run"),
    [
        ("scapy-chitchat read pcaps/a.pcap | head -3", True),
        ("scapy-chitchat read \\\n  pcaps/a.pcap\n$ scapy-chitchat state pcaps/b.pcap.gz", True),
        ("scapy-chitchat read capture.pcap", False),
        ("scapy-chitchat replay --to NODE pcaps/a.pcap", False),
        ("scapy-chitchat read -w - pcaps/a.pcap | scapy-chitchat replay --to NODE -", False),
        ("scapy-chitchat read pcaps/a.pcap\n$ curl URL", False),
    ],
)
def test_examples_are_only_run_if_they_just_read_sample_captures(commands: str, is_run: bool) -> None:
    assert bool(examples.blocks(f"```console\n$ {commands}\noutput\n```\n")) == is_run
