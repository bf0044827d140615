# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the generated pages in docs/reference are up to date, and document everything that the program offers."""

import json
import re
from typing import get_args

import pytest

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.cli.commands.fuzz.options import TOOL_FAILED
from scapy_chitchat.cli.common import INTERRUPTED, NO_TARGET
from scapy_chitchat.cluster.base.events import Kind
from scapy_chitchat.metrics.tally import Tally
from scapy_chitchat.records.checks import CODES
from tests.support import ROOT
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.printed_json import printed_keys
from tests.support.programs import needs_library
from tools import reference
from tools.reference import exit_codes, json_keys, json_samples, metrics, options
lazy from scapy_chitchat.metrics.families import families


def read_page(name):
    return (reference.FOLDER / name).read_text("utf-8")


def first_column(markdown):
    """Return the names that the rows of the tables in some Markdown begin with."""
    return set(re.findall(r"(?m)^\| `([^`]+)`", markdown))


MARKS = {
    "python-advanced.md": [needs_library("pyarrow"), needs_library("prometheus_client")],
    "alerts.md": [needs_library("yaml")],
}


@pytest.mark.parametrize("name", [pytest.param(name, marks=MARKS.get(name, [])) for name in reference.PAGES])
def test_generated_page_is_up_to_date(name, monkeypatch):
    # A page must not depend on the terminal, the user or the location of the clone.
    monkeypatch.setenv("COLUMNS", "37")
    monkeypatch.setenv("HOME", "/nowhere")
    generated = reference.text_of(name)
    assert str(ROOT) not in generated
    assert read_page(name) == generated, "run python -m tools.regenerate"


def test_no_other_page_claims_to_be_generated():
    marked = {page.name for page in reference.FOLDER.iterdir() if reference.FIRST_LINE in read_page(page.name)}
    assert marked == set(reference.PAGES)


# --- JSON ---


def documented_keys(command):
    list_keys, _introduction = json_keys.COMMANDS["read" if command == "replay" else command]
    return set(list_keys())


@pytest.mark.parametrize("command", [*json_keys.COMMANDS, "replay"])
def test_every_printed_json_key_is_documented(command):
    # These suffixes stand for the items of a list and the values of a map, which aren't documented separately.
    keys = {key for key in printed_keys()[command] if not key.endswith(("[]", "*"))}
    assert keys <= documented_keys(command)


@pytest.mark.parametrize("command", ["probe", "follow", "fuzz generate"])
def test_documented_keys_of_handwritten_json_are_really_printed(command):
    """The keys of the other commands come from their classes, so they can't be out of date."""
    assert documented_keys(command) <= printed_keys()[command]


def test_recorded_probe_sample_has_the_current_keys():
    sample = json.loads(json_samples.PROBED.read_text("utf-8"))
    sample_keys = {*sample, *(f"members[].{key}" for key in sample["members"][0])}
    assert sample_keys == {key for key in json_keys.probe() if key.count(".") < 2}


def test_samples_on_the_json_page_are_valid_json():
    samples = [json.loads(block) for block in re.findall(r"(?s)```json\n(.*?)```", read_page("json.md"))]
    assert len(samples) == len(json_samples.ARGUMENTS) + 1  # and the recorded sample of probe


def test_every_optional_event_key_is_documented_under_some_event_kind():
    common = {"time", "frame", "event", "cluster_id", "node_id", "generation_id", "observer", "observer_generation_id"}
    listed_under_a_kind = {key for kind in json_keys.EVENTS.values() for key in kind.keys.split()}
    assert listed_under_a_kind == set(json_keys.timeline()) - common - {"file"}


# --- options ---


def test_each_option_is_listed_with_its_command_or_in_a_linked_group():
    sections = dict(re.findall(r"(?ms)^##+ ([^\n]+)\n(.*?)(?=^##|\Z)", read_page("options.md")))
    for name, command in options.commands():
        section = sections[name or "scapy-chitchat"]
        linked_groups = [sections[group] for group in options.SHARED if f"[{group}]" in " ".join(section.split())]
        cells = re.findall(r"(?m)^\| (`.+?`) \|", "".join([section, *linked_groups]))
        listed = set(re.findall(r"-[\w-]+", " ".join(cells)))

        spellings = {word for parameter in command.params if not parameter.hidden for word in parameter.opts}
        assert {word for word in spellings if word.startswith("-")} <= listed, name


def test_shared_option_is_only_listed_once():
    assert read_page("options.md").count("| `--stream-limit") == 1


# --- codes and names ---


@pytest.mark.parametrize(("names", "page"), [(CODES, "findings.md"), (get_args(Kind), "json.md")])
def test_every_finding_code_and_event_kind_is_documented(names, page):
    assert names
    assert set(names) <= first_column(read_page(page))


def test_every_dissector_field_and_preference_is_documented():
    dissector = (ROOT / "lua" / "chitchat.lua").read_text("utf-8")
    fields = re.findall(r'ProtoField\.\w+\("chitchat\.([\w.]+)"', dissector)
    findings = [code.replace("-", "_") for code in re.findall(r'(?m)^ +{ code = "([\w-]+)"', dissector)]
    preferences = re.findall(r"PREFS\.(\w+) = Pref\.", dissector)
    documented = {
        cell for cell in first_column(read_page("wireshark-fields.md")) if re.fullmatch(r"chitchat\.\S+", cell)
    }
    assert documented == {f"chitchat.{name}" for name in (*fields, *findings, *preferences)}


def test_every_exit_code_is_documented():
    documented = {code for codes in (exit_codes.COMMON, *exit_codes.OWN.values()) for code in codes}
    common = {run("read", argument).returncode for argument in (THREE_NODES_PCAP, "missing.pcap", "--no-such-option")}
    assert documented == common | {NO_TARGET, TOOL_FAILED, INTERRUPTED}


@needs_library("prometheus_client")
def test_every_reason_label_of_the_metrics_is_documented():
    samples = [sample for family in families(Tally(), Counters(), dropped=0, now=0) for sample in family.samples]
    exported = {(sample.name, sample.labels["reason"]) for sample in samples if "reason" in sample.labels}
    assert exported == {(metric, reason) for metric, reasons in metrics.REASONS.items() for reason in reasons}
