# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes fuzzing.md: what fails a run, what a seed fixes, and the findings of the state checks."""

from __future__ import annotations

from collections.abc import Iterator

from scapy_chitchat.fuzz.crate import PANICS, is_of_crate
from scapy_chitchat.fuzz.titles import TITLES
from tools.reference.markdown import check_keys, paragraph, table

MEANINGS = {
    "a node's own keys are written from outside": (
        "poisoned",
        "The node accepts forged values for keys that only the node itself should write.",
    ),
    "a node's own version is put far ahead from outside": (
        "poisoned",
        "The node accepts a forged, very high number as its own max_version. The node's peers then ignore the node's "
        "key updates.",
    ),
    "a node's own last_gc_version is put far ahead from outside": (
        "poisoned",
        "The node accepts a forged, very high number as its own last_gc_version. The node's peers then discard their "
        "copies of the node's keys.",
    ),
    "a node drops its own keys when it is told to": (
        "amnesia",
        "After receiving a forged last_gc_version, the node discards its own keys.",
    ),
    "anybody writes another member's keys": (
        "poisoned, by design",
        "The node accepts values for a member's keys without checking who sent the values.",
    ),
    "anybody keeps a member alive that is silent itself": (
        "immortal, by design",
        "The node accepts forged heartbeats for a member that has stopped, so the stopped member appears to be "
        "running.",
    ),
    "a living member is dead for ever after one heartbeat far ahead of its own": (
        "stuck",
        "A running member appears to have stopped, because the member's real heartbeats are lower than a forged "
        "heartbeat.",
    ),
    "nothing that a member writes is taken after one version far ahead of its own": (
        "stuck",
        "The node treats a member's real key updates as outdated, because their versions are lower than a forged "
        "version.",
    ),
    "a member's last_gc_version far ahead of its own is kept for ever": (
        "stuck",
        "The node passes a member's forged last_gc_version on to other nodes. Those nodes then discard their copies "
        "of the member's keys.",
    ),
    "a member's next versions are not taken any more": (
        "stuck",
        "The node ignores a member's key updates, although the updates are newer than the node's copy of the keys.",
    ),
    "keys are dropped that their owner still has": (
        "amnesia",
        "Keys disappear from the node's copy of a member's state, although the member has not deleted those keys.",
    ),
    "anybody brings in members that never were": (
        "poisoned, by design",
        "The node adds every member that a message lists, even if no such member exists.",
    ),
    "anybody brings in a younger run of a living member": (
        "poisoned, by design",
        "A forged message makes a running member appear to have restarted. Applications then use the forged "
        "generation instead of the real generation.",
    ),
    "takes more than 64 MB of memory to read one message": (
        "growth",
        "A small message can use much memory, because the node decompresses the whole message before checking the "
        "contents.",
    ),
    "takes more than a gigabyte of memory to read one message": (
        "growth",
        "One datagram full of highly compressed data makes the node allocate more than 1 GB of memory.",
    ),
    "keeps more than 64 MB of memory that its state does not explain": (
        "growth",
        "One second after receiving the cases, the node still uses much more memory than the stored members and keys "
        "need.",
    ),
    "computes for half a second and more over a few messages": (
        "slow",
        "A few messages keep the node busy for half a second or more. During that time, the node cannot answer its "
        "peers.",
    ),
    "keeps computing after the last message": (
        "slow",
        "Seconds after the members of the strategy `keys` have joined, the application still keeps a core busy.",
    ),
    "answers a Syn with 500 times its size and more": (
        "amplification, by design",
        "An attacker can forge the source address of a small Syn, so that the large answer goes to a victim.",
    ),
    "answers a SynAck, of whichever cluster, with 500 times its size and more": (
        "amplification, by design",
        "An attacker sends a SynAck whose source address is the victim's address, and the node sends a large answer "
        "to the victim. The attacker need not know the cluster's name.",
    ),
    "ends, and something starts it again": (
        "exit",
        "The node answers, but the generation or heartbeat in the answer shows that the node's process was restarted.",
    ),
    "a message to one node rewrites the keys of another, there too": (
        "poisoned",
        "Forged values for a second node's keys spread through gossip. The second node then replaces its real values "
        "with the forged values.",
    ),
    "a message to one node puts the version of another far ahead, there too": (
        "poisoned",
        "A forged, very high max_version for a second node spreads through gossip. The second node then adopts the "
        "forged max_version.",
    ),
    "a message to one node puts the last_gc_version of another far ahead, there too": (
        "poisoned",
        "A forged, very high last_gc_version for a second node spreads through gossip. The second node then adopts "
        "the forged last_gc_version.",
    ),
    "a message to one node makes another drop its own keys": (
        "amnesia",
        "Forged data about a second node spreads through gossip. On receiving the data, the second node discards its "
        "own keys.",
    ),
    "one heartbeat far ahead makes a living member dead for all nodes": (
        "stuck",
        "A member's forged heartbeat spreads through gossip. The nodes then ignore the member's real heartbeats, "
        "which are lower.",
    ),
    "members that never were spread to nodes that got no case": (
        "poisoned, by design",
        "The tested node tells its peers about nonexistent members, and the peers add those members.",
    ),
    "a message to one node makes another panic that never got it": (
        "panic",
        "The tested node passes forged data on to a second node. The forged data makes the second node panic.",
    ),
}
"""Kind and meaning, by group."""

_NOT_OF_CHECKS = {"no longer answers a Syn", "panicked, and still answers", "panicked", "fails its check"}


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


def page() -> Iterator[str]:
    check_keys("fuzzing.py", MEANINGS, TITLES.keys() - _NOT_OF_CHECKS)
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
    yield "## How the time is divided"
    yield paragraph(
        """The strategy `keys`, which tests the application, runs first. With `--seconds`, it uses up to 4/5 of the
        time, and the rest too while it keeps finding bugs. When its planned tests are done, the strategies that
        test chitchat get the rest. With `--known crate`, `keys` instead uses its whole share, and continues with random
        values."""
    )
    yield paragraph(
        """`keys` first tests quickly, and then with 10 s after each step, for applications with a timer. With
        `--count`, it leaves out the slow tests, and gets at most half of the cases. Without either option, the fuzzer
        repeats the plan of a five-minute run until you stop it."""
    )
    yield paragraph(
        """Minimizing a new finding takes up to a third of the remaining time. `--seconds` counts from the end
        of the first start, and a quick test that has begun is finished. The report has the whole time."""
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
    yield "## Findings of the state checks"
    yield paragraph(
        """In the first column, "by design" marks what the protocol allows, and "crate" marks what `--known crate`
        accepts. To accept another finding, copy its title into the `--known` file. The last seven can occur only with
        `--nodes`."""
    )
    checks = (
        (kind + ", crate" * is_of_crate(group), TITLES[group], meaning) for group, (kind, meaning) in MEANINGS.items()
    )
    yield table(("Kind", "Title", "Meaning"), checks)
    yield "The checks have these blind spots:"
    yield "\n".join(f"- {spot}" for spot in BLIND_SPOTS)
