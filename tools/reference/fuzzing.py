# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes fuzzing.md: what fails a run, what a seed fixes, and the findings of the state checks."""

from __future__ import annotations

from collections.abc import Iterator

from scapy_chitchat.fuzz.crate import PANICS, is_of_crate
from scapy_chitchat.fuzz.titles import TITLES
from tools.reference.markdown import check_keys, code, paragraph, table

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
        "The node panicked, ended, was silent for `--timeout`, or kept failing its `--check`.",
    ),
    (
        "One that is *unconfirmed*",
        "yes",
        "`01-…`",
        "It was not tried on a fresh node, for lack of time or of `--spawn`.",
    ),
    ("A known failure of the crate", "unless `--known crate`", "`crate-01-…`", "The tables below list them."),
    ("A known finding", "no", "`known-01-…`", "`--known` lists it. It is counted, but not minimized."),
    ("Allowed by the protocol", "no", "`allowed-01-…`", "The attack works because chitchat has no authentication."),
    ("Not reproduced on a fresh node", "no", "none", "A state check failed, but not in every try on a fresh node."),
)

FIXED = (
    ("`fuzz generate`", "Every byte, on every machine."),
    (
        "`fuzz run --count`",
        """The number of cases of each strategy, and their contents apart from the node's own identity. Their order is
        not fixed, nor are the cases of `liar` and `variation`, which build on what the node holds. The cases of `keys`
        follow from the node's keys; if these differ, the other strategies may get more or fewer cases.""",
    ),
    ("`fuzz run --seconds`", "The sequence of each strategy's cases. How far each gets depends on the machine."),
)


def page() -> Iterator[str]:
    check_keys("fuzzing.py", MEANINGS, TITLES.keys() - _NOT_OF_CHECKS)
    yield "# The fuzzer's rules"
    yield "## What fails a run"
    yield table(("Outcome", "Fails the run", "Folder", "Meaning"), OUTCOMES)
    yield paragraph(
        """A panic counts even if it cannot be reproduced. Crashes with different reasons in the log, such as a stack
        overflow and a failed allocation, are different findings; a line in `--known` without the reason accepts all.
        A failure without a line of the application's own, such as a panic in Rust's library, is one finding for each
        key that causes it."""
    )
    yield "## How the time is divided"
    yield paragraph(
        """The application comes first, with the strategy `keys`, and gets up to four fifths of the time. It leaves the
        rest to chitchat once its planned tests are done, unless `--known crate` is given: then it goes on with random
        values. A new finding gets up to a third of the time that is left, to be minimized."""
    )
    yield paragraph(
        """A run without an end repeats this plan every five minutes. With `--count`, the application gets up to half
        of the cases, and the fuzzer does not wait for an application that polls its members on a timer. A test that
        has begun is finished, so a run may take some seconds longer than `--seconds`."""
    )
    yield "## What a seed fixes"
    yield table(("Command", "What the same `--seed` repeats"), FIXED)
    yield "## Panics of the published crate"
    yield paragraph(
        """A panic is the crate's only at one of these lines. A patched copy of the crate counts as yours. For a copy
        from `cargo vendor` or Git, the release is read from its `Cargo.toml`, which must be on this machine."""
    )
    places = sorted(place.removeprefix("chitchat-").split("/src/") for place in PANICS)
    releases = sorted(
        {release for release, _ in places}, key=lambda release: int(release.split(".")[1]) + int(release[-1]) / 10
    )
    rows = ((release, code(*(line for each, line in places if each == release))) for release in releases)
    yield table(("Release", "Lines"), rows)
    yield "## Findings of the state checks"
    yield paragraph(
        """People read the title, and the group identifies the finding in JSON and SARIF. "By design" marks what the
        protocol allows, and "crate" what `--known crate` accepts. The last seven can occur only with `--nodes`."""
    )
    checks = (
        (kind + ", crate" * is_of_crate(group), TITLES[group], code(group), meaning)
        for group, (kind, meaning) in MEANINGS.items()
    )
    yield table(("Kind", "Title", "Group", "Meaning"), checks)
    yield paragraph(
        """The checks have blind spots. No message says whom a node considers live, so such findings rest on its stored
        heartbeats. A tombstone that is dropped too early goes unnoticed if its grace period ends before the next check,
        and so does a forged update if the node happens to write the same one at that moment. Memory and CPU time are
        those of the whole process, so for the other strategies, `--known crate` also accepts what your application
        spends. The strategy `keys` has no state checks, apart from memory and CPU time."""
    )
