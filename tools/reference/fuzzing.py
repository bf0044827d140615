# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates docs/reference/fuzzing.md. Edit the text here, except for the failures in fuzz/failures/catalogue.py."""

import ast
import inspect
from collections.abc import Iterator
from itertools import pairwise

from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.failures.crate_bugs import PANICS
from scapy_chitchat.fuzz.failures.failure import Failure
from tests.support.releases import NEWEST
from tools.reference.markdown import paragraph, table

OUTCOMES = (
    (
        "A new finding",
        "yes",
        "`01-…`",
        "The node panicked, exited, didn't respond within `--timeout`, or kept failing its `--check`.",
    ),
    (
        "An unconfirmed finding",
        "yes",
        "`01-…`",
        "The case wasn't retried on a fresh node, or its idle control didn't finish, because time ran out or you "
        "didn't use `--spawn`.",
    ),
    ("A failure of the node's own", "yes", "`01-…`", "The node also fails [when left alone](#the-idle-control)."),
    (
        "A known bug in the crate",
        "unless `--known crate`",
        "`crate-01-…`",
        "See [known bugs in the crate](#known-bugs-in-the-crate).",
    ),
    ("A known finding", "no", "`known-01-…`", "It is listed in `--known`, so it is counted but not minimized."),
    ("Allowed by the protocol", "no", "`allowed-01-…`", "The attack works because chitchat has no authentication."),
    (
        "Not reproduced on a fresh node",
        "no",
        "none",
        "A state check failed, but not on every retry, or a supervisor also restarts the node when it is left alone.",
    ),
)

KNOWN_ENTRIES = (
    ("All the known bugs in the chitchat crate", "`crate`"),
    ("A finding's title", "`The node's check keeps failing`"),
    ("A finding's `group`, from its `finding.json`", "`fails its check`"),
    ("The location of a panic", "`src/main.rs:27`"),
    ("The message of a panic", "`panicked: invalid address*`"),
    ("The location and the message", "`src/main.rs:* panicked: invalid address*`"),
)

REPEATABILITY = (
    ("`fuzz generate`", "Every byte, on every machine with the same version of scapy-chitchat."),
    (
        "`fuzz run --count`",
        """Each strategy's cases, but not their order, as long as the node has the same identity and keys. The
        `liar` and `variation` cases still vary, because they build on the node's responses.""",
    ),
    (
        "`fuzz run --seconds`",
        "The sequence of each strategy's cases. How many of them are sent depends on the machine.",
    ),
)

BLIND_SPOTS = (
    "Nodes don't report which members they consider live, so the checks can only infer that.",
    "A tombstone that is dropped too early goes unnoticed if its grace period ends before the next check.",
    "A forged update goes unnoticed if the node writes the same update at that moment.",
    "Memory and CPU time are measured for the whole process, so the checks cannot tell chitchat from the application.",
    "As a result, `--known crate` also accepts excessive memory or CPU use by your application, except during `keys`.",
    "During the `keys` strategy, only memory and CPU time are checked.",
)

HOST_REPLACEMENTS = (
    ("An IP address", "`10.42.3.12`, `2001:db8::7`", "`127.66.3.12`, `::1`"),
    ("A name in a URL or gRPC target", "`https://example.org/a`, `dns:///indexer:7281`", "`localhost` as the name"),
    ("A name with a likely port", "`db-0.prod:5432`, `ldap.prod.example:636`", "`localhost` as the name"),
    (
        "A name under a key or field that suggests a host",
        '`"host": "db"`, `brokers=a.prod.example,b.prod.example`',
        "`localhost` for each name",
    ),
)

QUICKWIT_NODE = r"""```sh
rm -rf qwdata && mkdir qwdata && echo 'version: 0.8' > node.yaml
export QW_DATA_DIR=qwdata QW_LISTEN_ADDRESS=127.0.0.1 QW_REST_LISTEN_PORT=${1##*:} QW_DISABLE_TELEMETRY=1
exec quickwit run --config node.yaml
```"""

QUICKWIT_CHECK = r"""```sh
api() { path=$1; shift; curl -sf -m 30 "http://$node/api/v1/$path" "$@"; }
node=$1
curl -sf -m 3 "http://$node/health/readyz" || exit 1
if ! api indexes/logs; then
    api indexes --json '{"version": "0.8", "index_id": "logs", "doc_mapping": {}}'
    api 'logs/ingest?commit=force' -d '{"n": 1}'
fi
api 'logs/search?query=*' | grep '"num_hits": *[1-9]'
```"""

QUICKWIT_RUN = r"""```sh
scapy-chitchat fuzz run --to 127.0.0.1:7290 --seconds 300 --known crate \
    --spawn "sh node.sh {listen}" --check "sh check.sh {listen}"
```"""

CLUSTER_EXAMPLE = rf"""```sh
scapy-chitchat fuzz run --to 127.0.0.1:7290 --seconds 10 --nodes 3 \
    --spawn "tests/peer/target/release/chitchat-peer node \
    --version {NEWEST} --cluster-id test --listen {{listen}} --node-id {{node_id}} --seed {{seed}}"
```"""

COVERAGE_EXAMPLE = rf"""```sh
LLVM_PROFILE_FILE=/dev/null RUSTFLAGS="-C instrument-coverage -C llvm-args=-runtime-counter-relocation" \
    cargo build --release --manifest-path tests/peer/Cargo.toml --target-dir build/coverage
NODE="build/coverage/release/chitchat-peer node --version {NEWEST} --node-id n --cluster-id test --listen {{listen}}"
scapy-chitchat fuzz run --to 127.0.0.1:7290 --seconds 600 --coverage --corpus cases/ --spawn "$NODE"
scapy-chitchat fuzz corpus cases/ --to 127.0.0.1:7290 --spawn "$NODE"
```"""


def _failure_rows() -> Iterator[tuple[str, str, str]]:
    """Yield the kind, title and docstring of each failure. Python discards those docstrings, so parse the source."""
    statements = ast.parse(inspect.getsource(catalogue)).body
    for statement, docstring in pairwise(statements):
        failure = getattr(catalogue, statement.targets[0].id) if isinstance(statement, ast.Assign) else None
        if isinstance(failure, Failure):
            entry = catalogue.ENTRIES[failure.group]
            kind = failure.kind
            if failure.by_design:
                kind += ", by design"
            if entry.of_crate:
                kind += ", crate"
            yield kind, entry.title, ast.literal_eval(docstring.value).replace("\n", " ")


def page() -> Iterator[str]:
    yield "# Fuzzer reference"
    yield paragraph(
        """Use this page to look up what makes a fuzzing run fail, how to set up your node, and what each finding
        means. If you haven't used the fuzzer before, start with the [fuzzing guide](../fuzzing.md). On this page, a
        finding is always a failure of the node under test."""
    )
    yield from _sections_on_results()
    yield from _sections_on_running()
    yield from _sections_on_setups()
    yield from _sections_on_checks()


def _sections_on_results() -> Iterator[str]:
    yield "## What fails a run"
    yield table(("Outcome", "Fails the run", "Folder", "Meaning"), OUTCOMES)
    yield paragraph(
        """A panic fails the run even if it can't be reproduced. A failure that doesn't point to a line in your
        application can give several findings, one for each reason in the log or each key that causes it."""
    )
    yield "## The idle control"
    yield paragraph(
        """A node can fail for reasons of its own, for example when a background thread panics. So before a case counts
        as reproduced, the fuzzer leaves a fresh node alone for longer than the failure took. If that node fails too,
        the fuzzer says so, shows its log, and blames no message. `fuzz reproduce`, `fuzz minimize` and
        `assert_survives` then fail without changing the saved finding."""
    )
    yield "The control needs `--spawn` or a supervisor, and it can miss a failure that comes at random."
    yield "## The --known file"
    yield paragraph(
        """A `--known` file lists the findings that shouldn't fail the run, one per line. Lines that start with `#` are
        comments, but a `#` later in a line is part of the entry. Each entry takes one of these forms:"""
    )
    yield table(("Entry", "Example"), KNOWN_ENTRIES)
    yield paragraph(
        """The wildcards `*` and `?` work everywhere except in the first word of a title. The report lists the entries
        that matched nothing, so that you can remove those for bugs you have fixed."""
    )
    yield paragraph(
        """You can paste a title just as it appears in any of the reports. If it ends with a key or a kind of member,
        such as `(key "role")`, the same failure still fails the run when something else turns out to cause it. A
        finding marked `(cause unknown)` is accepted, because it may be the one you listed. To accept a failure whatever
        its cause, leave out the part in parentheses, which you also have to do to use wildcards. To accept a crash
        whatever its reason, also leave out the colon and the reason after it."""
    )
    yield "## JUnit and SARIF reports"
    yield paragraph(
        """The JUnit report has one test per finding, plus a passing test for each strategy that found nothing. The
        SARIF report points to the source line of each panic in your repository, and uses the path `no-source-file`
        for findings without one. A finding that doesn't fail the run appears as a skipped test in JUnit and as a
        note in SARIF. GitHub shows notes as alerts until you dismiss them."""
    )
    yield "## Reproducing and minimizing"
    yield paragraph(
        """`fuzz reproduce` never overwrites `stderr.txt`, so you always have the original log, but `fuzz minimize`
        replaces the saved case. A finding's `case.pcapng` doesn't include the heartbeats that keep the simulated
        members live during pauses."""
    )
    yield paragraph(
        """If the cause is a member "with the same keys as a real one", your application fails even when nothing is
        wrong with the keys. If the cause says that the fuzzer [replaced hosts](#which-hosts-are-replaced) in some keys,
        check whether your application rejects loopback addresses there."""
    )


def _sections_on_running() -> Iterator[str]:
    yield "## Starting and stopping the node"
    yield paragraph(
        """If your node listens on `0.0.0.0`, use `--to 127.0.0.1:PORT`. It may advertise any address of this machine.
        The fuzzer recognizes panics logged by Rust's default hook, tracing-panic, log-panics and color-eyre. A panic
        that isn't logged to standard output or standard error is only noticed if the node exits or stops gossiping."""
    )
    yield paragraph(
        """To test a node that is already running, or any node on Windows, use `--to` without `--spawn`. The fuzzer
        then can't read panics or minimize cases, and it stops when the node does."""
    )
    yield paragraph(
        """A wrapper such as a script or `docker run` has 5 s to clean up after SIGTERM before its processes are killed.
        On Linux, the next node only starts once they have all exited, or after another 5 s.
        Run Docker with `--init --rm --network host`; without `--init`, the node ignores SIGTERM. The node is stopped
        even if the fuzzer is killed, unless you kill every Python process at once."""
    )
    yield paragraph(
        """If your application gossips for a while before it reads any keys, give it a `--check`, so that the fuzzer
        knows when it's ready. You don't get a finding if the check only fails because your node routes requests to the
        simulated members, where nothing is listening."""
    )
    yield "## Which hosts are replaced"
    yield paragraph(
        """To keep traffic on your machine, the fuzzer replaces the hosts in the values it has learned. The table shows
        what the simulated members get. In mutated messages from a capture, each host gets an address of its own
        instead, as with `replay --to-loopback`."""
    )
    yield table(("Value", "Examples", "What the node gets"), HOST_REPLACEMENTS)
    yield paragraph(
        """Other host names look like ordinary words, and reach the node unchanged. That can include a short name such
        as `db` under a key like `seeds`, or a bare word in one of your own cases, such as `api_addr=garbage`. To be
        sure that nothing leaves your machine, use a
        [network namespace](../fuzzing.md#keep-the-traffic-on-your-machine)."""
    )
    yield paragraph(
        """If a finding from an earlier release has hosts that only this one recognizes, they're replaced when you
        reproduce it. That might hide the bug, so a pass only counts if the node has the same values itself."""
    )
    yield "## How long to run"
    yield paragraph(
        """The `keys` strategy, which tests your application, runs first, and the strategies that test chitchat share
        the remaining time. If the run was too short, the report suggests a value for `--seconds`, and `--json` lists
        everything that was and wasn't tested."""
    )
    yield paragraph(
        """Use `--seconds` rather than `--count` for a thorough test. Your application may only read a key when a timer
        fires, so the fuzzer waits for timers of up to 10 s. With `--count`, it skips those slow tests and the
        tests for leaders."""
    )
    yield paragraph(
        """Run the fuzzer again after you fix a bug. Once it knows the cause of a failure, it skips similar values, and
        those may trigger other bugs."""
    )
    yield paragraph(
        """`--seconds` counts from when the node has first started. A run can go over by one attempt, for example
        while it waits out `--timeout` for a node that has just stopped responding."""
    )
    yield "## Repeating a run"
    yield "The same `--seed` produces the same cases, but a run also depends on timing and on the node's responses:"
    yield table(("Command", "What stays the same"), REPEATABILITY)
    yield "## The pytest fixture"
    yield paragraph(
        """Set the node's command with `--chitchat-node`, the `chitchat_node` ini option or
        `@pytest.mark.chitchat_node(COMMAND)`. `--chitchat-check` and `--chitchat-start-timeout` work like the
        fuzzer's `--check` and `--start-timeout`. The fixture is a
        [`NodeUnderTest`](python.md#nodeundertest), whose entry describes its methods and how to write your own cases.
        Its `context.cluster_id` is the cluster ID to put in your own Syns."""
    )
    yield paragraph(
        """A finding loaded with `read_finding` is tested as in `fuzz reproduce`, but with your commands instead of
        the stored ones. If you want to edit the case, pass the `CASE` list from its `case.py` instead. That list
        isn't adapted to the new node's address and IDs, and it needs `state=True` to detect corrupt state, so make
        sure the test fails before you fix the bug."""
    )


def _sections_on_setups() -> Iterator[str]:
    yield "## Fuzzing Quickwit"
    yield paragraph(
        """Quickwit needs an empty data directory each time it starts, so you need a small wrapper script. The script
        gets the node's address as its argument, and passes the port on to Quickwit. Save this as `node.sh`:"""
    )
    yield QUICKWIT_NODE
    yield paragraph(
        """The health check runs a search. It first creates an index with one document, which also makes the node
        publish the keys for a shard. Save this as `check.sh`:"""
    )
    yield QUICKWIT_CHECK
    yield "Quickwit takes about 9 seconds to restart after each failure, so allow at least five minutes:"
    yield QUICKWIT_RUN
    yield "## Testing chitchat itself"
    yield paragraph(
        """Every strategy except `keys` tests the chitchat crate rather than your application. `fuzz list` describes
        them, and `--strategy` chooses among them."""
    )
    yield paragraph(
        """To see whether [corrupt state](#state-checks) spreads from one node to others, start a cluster with
        `--nodes`. Only the first node receives the cases. The others join it through `{seed}`, which stands for the
        address of a seed node and has nothing to do with the fuzzer's random seed."""
    )
    yield CLUSTER_EXAMPLE
    yield "## Coverage-guided fuzzing"
    yield paragraph(
        """With `--coverage`, the fuzzer keeps each case that reaches a new line of chitchat's code, and mutates it
        further. This needs an instrumented, unstripped build for 64-bit Linux, made with stable Rust 1.82 to 1.100.
        Give your node short grace periods, so that the code that removes keys and members gets to run."""
    )
    yield COVERAGE_EXAMPLE
    yield paragraph(
        """The cases are saved in the `--corpus` folder, one capture each, and the next run starts from them. A
        corpus works with any node, and you can merge two by copying the files into one folder.
        [`fuzz corpus`](options.md#fuzz-corpus) shrinks it. Pass production captures with `--capture`, which moves them
        to loopback. In a corpus, they are left out with a warning."""
    )


def _sections_on_checks() -> Iterator[str]:
    yield "## Known bugs in the crate"
    releases = {location.removeprefix("chitchat-").partition("/")[0] for location in PANICS}
    first, *_, last = sorted(releases, key=lambda release: tuple(map(int, release.split("."))))
    yield paragraph(
        f"""The fuzzer knows the lines where chitchat {first} to {last} can panic, and `--known crate` only accepts
        panics on those lines. A panic in a patched copy of the crate counts as a new finding. If your copy comes
        from `cargo vendor` or Git, keep its `Cargo.toml` on this machine, because the fuzzer reads the version from
        it."""
    )
    yield "## State checks"
    yield paragraph(
        """The fuzzer checks that the node still has its own keys and versions, hasn't added the members that the cases
        made up, and has a correct copy of `witness`, a well-behaved simulated member. It also looks for responses that
        are much larger than the request, since they allow amplification attacks. On Linux, with `--spawn` and outside a
        container, it checks memory use and CPU time as well."""
    )
    yield paragraph(
        """Some corruption only shows when a key changes, so have your node update one during the test. The checks
        have these blind spots:"""
    )
    yield "\n".join(f"- {spot}" for spot in BLIND_SPOTS)
    yield "## List of failures"
    yield paragraph(
        """Panics and exits are identified by their source line or exit code. This table lists the other failures that
        the fuzzer can report. In the first column, "by design" marks what the protocol allows, and "crate" marks
        what `--known crate` accepts. To accept any other finding, copy its title into the `--known` file. The last
        seven can only occur with `--nodes`."""
    )
    yield table(("Kind", "Title", "Meaning"), _failure_rows())
