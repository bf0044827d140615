# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes fuzzing.md: what fails a run, what a seed fixes, and the ways in which a node fails."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from itertools import pairwise

from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.failures.crate_bugs import PANICS
from scapy_chitchat.fuzz.failures.failure import Failure
from tools.reference.markdown import paragraph, table

OUTCOMES = (
    (
        "A finding of your own",
        "yes",
        "`01-…`",
        "The node panicked, ended, gave no answer for `--timeout`, or kept failing its `--check`.",
    ),
    (
        "An unconfirmed finding",
        "yes",
        "`01-…`",
        "The case was not tried on a fresh node, for lack of time or of `--spawn`.",
    ),
    (
        "A known failure of the crate",
        "unless `--known crate`",
        "`crate-01-…`",
        "The sections below describe these failures.",
    ),
    ("A known finding", "no", "`known-01-…`", "`--known` lists it. It is counted, but not minimized."),
    ("Allowed by the protocol", "no", "`allowed-01-…`", "The attack works because chitchat has no authentication."),
    ("Not reproduced on a fresh node", "no", "none", "A state check failed, but not in every try on a fresh node."),
)

FIXED = (
    ("`fuzz generate`", "Every byte, on every machine."),
    (
        "`fuzz run --count`",
        """Each strategy's cases, but not their order, if the node has the same identity and keys as before. The cases
        of `liar` and `variation` differ anyway, because they build on the node's answers.""",
    ),
    (
        "`fuzz run --seconds`",
        "The sequence of each strategy's cases. How many of them are sent depends on the machine.",
    ),
)

BLIND_SPOTS = (
    "No message says which members a node considers live. The checks infer that from the node's stored heartbeats.",
    "A tombstone that is dropped too early goes unnoticed if its grace period ends before the next check.",
    "A forged update goes unnoticed if the node writes the same update at that moment.",
    "Memory and CPU time are measured for the whole process, so the checks cannot tell chitchat from the application.",
    "Except during `keys`, `--known crate` therefore also accepts the memory and CPU time of your application.",
    "During the strategy `keys`, only memory and CPU time are checked.",
)


def _failures() -> Iterator[tuple[str, str, str]]:
    """Yield the kind, the title and the meaning of each failure in the catalogue. Its docstring is the meaning."""
    statements = ast.parse(inspect.getsource(catalogue)).body
    for statement, docstring in pairwise(statements):
        failure = getattr(catalogue, statement.targets[0].id) if isinstance(statement, ast.Assign) else None
        if isinstance(failure, Failure):
            entry = catalogue.ENTRIES[failure.group]
            kind = failure.kind + ", by design" * failure.by_design + ", crate" * entry.of_crate
            yield kind, entry.title, ast.literal_eval(docstring.value).replace("\n", " ")


def page() -> Iterator[str]:
    yield "# The fuzzer's rules"
    yield paragraph("On this page, a finding is a failure of the tested node, and not a finding of the decoder.")
    yield "## What fails a run"
    yield table(("Outcome", "Fails the run", "Folder", "Meaning"), OUTCOMES)
    yield paragraph(
        """A panic fails the run even if it cannot be reproduced. Crashes with different reasons in the log, such as a
        stack overflow and a failed allocation, are different findings. To accept all of them, write the title without
        the reason into the `--known` file."""
    )
    yield paragraph(
        """Some failures name no line of the application, such as a panic in Rust's library. Such a failure is a
        separate finding for each key that causes it."""
    )
    yield "## When a member with the real keys is the cause"
    yield paragraph(
        """Many applications set some of their keys a few seconds after they start, so the first simulated members may
        be missing them. Before the fuzzer blames a member "with the same keys as a real one", it therefore watches an
        undisturbed node for 12 s, or for a third of the run if that is shorter. If a key appears or changes its shape,
        the fuzzer tests whether that explains the failure instead. If a key appears later still, the fuzzer withdraws
        the cause and repeats its tests."""
    )
    yield paragraph(
        """To keep traffic on this machine, the fuzzer replaces the hosts in real values with loopback addresses. If a
        member with those values makes the node fail, the cause lists the keys that were changed. Check whether your
        application rejects the replaced hosts."""
    )
    yield "## How the time is divided"
    yield paragraph(
        """The strategy `keys`, which tests the application, runs first. Of `--seconds 300`, it gets up to 180 s: 270 s
        once the application has failed, and 60 s if the node has no keys."""
    )
    yield paragraph(
        """Suppose that the node panics in the first test. For the first minute, the fuzzer holds the suspected keys
        back, and looks for further bugs with the others. From then on, finding causes comes first. Less likely
        deviations and longer waits come last. Values very like a cause are left until you have fixed it."""
    )
    yield paragraph(
        """A value is mutated again when its shape changes, as from `loading` to `ready`, for up to four shapes.
        The order of JSON fields is not part of the shape. Hex and base64 values are also sent as valid values of other
        lengths. A key counts as tested once a live member has shown a deviation of it for a whole wait."""
    )
    yield paragraph(
        """The strategies that test chitchat get the rest, each in turn at first. Minimizing one of their findings takes
        up to a third of the remaining time. With `--known crate`, `keys` uses its whole share, and continues with
        random values. With `--count`, it leaves out the slow tests, and gets at most half of the cases. Without either
        option, the fuzzer repeats the plan of a five-minute run until you stop it."""
    )
    yield paragraph(
        """`--seconds` counts from the end of the first start. A run may overrun it by one try, such as the `--timeout`
        for a node that has just fallen silent. The report has the whole time."""
    )
    yield "## What a seed fixes"
    yield table(("Command", "What the same `--seed` repeats"), FIXED)
    yield "## Panics of the published crate"
    releases = {place.removeprefix("chitchat-").partition("/")[0] for place in PANICS}
    first, *_, last = sorted(releases, key=lambda release: tuple(map(int, release.split("."))))
    yield paragraph(
        f"""The fuzzer knows the lines at which chitchat {first} to {last} can panic, and `--known crate` accepts only
        panics at those lines. A panic in a patched copy of the crate counts as your own finding. If your copy is from
        `cargo vendor` or Git, keep its `Cargo.toml` on this machine, because the fuzzer reads the release from that
        file."""
    )
    yield "## Ways in which a node fails"
    yield paragraph(
        """In the first column, "by design" marks what the protocol allows, and "crate" marks what `--known crate`
        accepts. To accept another finding, copy its title into the `--known` file. The last seven can occur only with
        `--nodes`."""
    )
    yield table(("Kind", "Title", "Meaning"), _failures())
    yield "The state checks have these blind spots:"
    yield "\n".join(f"- {spot}" for spot in BLIND_SPOTS)
