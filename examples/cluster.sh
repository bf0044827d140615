#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# The cluster of docs/guide.md: three real chitchat nodes on the loopback interface, in the background.
#
#     examples/cluster.sh start       starts alice, bob and carol, or starts them afresh
#     examples/cluster.sh stop carol  ends one node
#     examples/cluster.sh stop        ends all nodes
#
# A node reads its commands from a FIFO (tests/peer/README.md), so no process is ever ended by its name or number.
set -eu
cd "$(dirname "$0")/.."
peer=${CHITCHAT_PEER:-tests/peer/target/release/chitchat-peer}
folder=build/cluster

fail() {
    echo "cluster.sh: $*" >&2
    exit 1
}

# Only chitchat 0.13, without optimization. The links give the programs the paths of the full build, which replaces them.
build() {
    command -v cargo >/dev/null ||
        fail "real nodes need Rust 1.91 or later (rustup.rs); for a simulated one, see 'Without Rust' in docs/guide.md."
    echo "Building the nodes, only this once." >&2
    cargo build --no-default-features --manifest-path tests/peer/Cargo.toml --target-dir tests/peer/target
    mkdir -p tests/peer/target/release
    for program in chitchat-peer job-runner; do
        [ -x tests/peer/target/release/$program ] || ln -sf ../debug/$program tests/peer/target/release/
    done
}

# Opened for reading, too, a FIFO takes the command even if the node has ended.
tell() { [ -p "$folder/$1" ] && echo "$2" 1<>"$folder/$1"; }

stop() {
    tell "$1" '{"op":"quit"}' || return 1
    for _ in $(seq 100); do
        [ -p "$folder/$1" ] && sleep 0.05
    done
    rm -f "$folder/$1"
    echo "$1 has ended"
}

# On macOS, the loopback interface has only 127.0.0.1.
give_up() {
    for node in alice bob carol; do stop $node >/dev/null || true; done
    advice=
    if [ "$(uname)" = Darwin ] && ! ifconfig lo0 2>/dev/null | grep -q "inet ${2%:*} "; then
        advice="
Add the addresses until the next reboot: sudo sh -c 'ifconfig lo0 alias 127.0.0.2 && ifconfig lo0 alias 127.0.0.3'"
    fi
    fail "$1 could not start at $2: $(cat "$folder/$1.log")$advice"
}

start() {
    mkfifo "$folder/$1"
    : >"$folder/$1.log"
    (
        trap '' HUP
        "$peer" node --version 0.13 --cluster-id demo --node-id "$1" --listen "$2" --seed 127.0.0.1:7280 \
            --key "role=$3" 0<>"$folder/$1" || true
        rm -f "$folder/$1"
    ) >>"$folder/$1.log" 2>&1 &
    until grep -q '"ready"' "$folder/$1.log"; do
        [ -p "$folder/$1" ] || give_up "$1" "$2"
        sleep 0.05
    done
    echo "$1 listens on $2"
}

# Nodes send a key only when it changes, so bob counts his jobs.
work() {
    jobs=0
    while sleep 1 && [ "$(cat "$folder/started")" = $$ ]; do
        jobs=$((jobs + 1))
        tell bob "{\"op\":\"set\",\"key\":\"jobs\",\"value\":\"$jobs\"}" || break
    done
}

case ${1:-}/${2:-} in
start/)
    [ -x "$peer" ] || build
    mkdir -p $folder
    echo $$ >$folder/started
    for node in alice bob carol; do stop $node >/dev/null || true; done
    start alice 127.0.0.1:7280 leader
    start bob 127.0.0.2:7280 worker
    start carol 127.0.0.3:7280 worker
    work </dev/null >/dev/null 2>&1 &
    sleep 3 # until all know each other
    ;;
stop/)
    for node in alice bob carol; do stop $node || true; done
    ;;
stop/alice | stop/bob | stop/carol)
    stop "$2" || fail "$2 is not running."
    ;;
*)
    fail "say 'start', 'stop', or 'stop' with one of alice, bob and carol."
    ;;
esac
